//! Live load balancing: sampling, load reports, the leader loop and the decision log.
