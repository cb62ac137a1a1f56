"""Shims that replace clocks, randomness, files, SQLite, logging and library internals in a program.

`stand_in` installs a shim. Outside a program the real function still runs.
"""
