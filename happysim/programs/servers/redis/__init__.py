"""Runs a real Redis or Valkey server as a process of a world. Start with `engine.py`."""
