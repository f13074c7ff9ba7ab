//! An async client for the server bus.
