"""Shims: functions that replace parts of the standard library while a program runs.

They cover clocks, randomness, threads, sockets, files, SQLite and logging. `install.py` installs
one, and `table.py` lists most. Outside a program the real function still runs. Shims for
third-party code are in `libraries/`.
"""
