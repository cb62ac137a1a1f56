"""Programs with planted race conditions, for benchmarks/races.py."""
