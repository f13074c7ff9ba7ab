//! The server bus: sessions, routing and exactly-once request/reply between services.
