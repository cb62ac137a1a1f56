"""Finds out which check in a property's code has failed. Start at `observation.py`."""
