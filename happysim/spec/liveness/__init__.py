"""Liveness properties, their fairness assumptions, and the abstraction of unbounded counters."""
