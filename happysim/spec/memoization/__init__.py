"""Checks that memoizing a property (`remember.py`) is sound: it is stateless and symmetric."""
