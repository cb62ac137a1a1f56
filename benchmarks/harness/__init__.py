"""Code shared by `make verify` and `make mutate`, and the mutants of a source file."""
