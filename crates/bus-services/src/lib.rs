//! Services built on the bus facade: command brokering, event queries, the catalogue and consumer operations.
