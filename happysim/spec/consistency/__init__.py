"""Consistency models weaker than linearizability: sequential consistency and session guarantees."""
