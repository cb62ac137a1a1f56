"""Shims that replace clocks, randomness, files, SQLite, logging and library internals in a program.

`install_shim` installs a shim. Outside a program the real function still runs.
"""
