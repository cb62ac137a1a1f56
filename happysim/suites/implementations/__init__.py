"""Suites for any implementation of a kind of protocol: nodes of any kind, or programs.

`suites.py` specifies each kind, and `scenarios.py` has the table of scenarios. The suites see the
servers only through accessors and through the calls of their own clients.
"""
