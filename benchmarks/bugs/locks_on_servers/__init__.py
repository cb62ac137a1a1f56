"""Inputs of `server_locks.py`. Each module has the suites `CORRECT` and `BUGS`, by name."""
