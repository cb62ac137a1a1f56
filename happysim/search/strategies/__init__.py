"""The search strategies that `by=` accepts, one module each."""
