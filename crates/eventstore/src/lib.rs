//! Aggregate event streams and locks, embedded or on PostgreSQL.
