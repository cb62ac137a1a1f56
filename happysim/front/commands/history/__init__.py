"""`happysim history check`: linearizability, weaker consistency and transaction isolation."""
