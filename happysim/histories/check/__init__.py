"""Checks a history file for linearizability, and minimizes a failure to the calls that prove it."""
