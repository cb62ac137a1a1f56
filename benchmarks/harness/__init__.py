"""Code that the benchmarks, `make verify` and `make mutate` share."""
