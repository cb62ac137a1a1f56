"""Handles a replay that diverges from its trace.

`nearby` searches around the saved schedule, which `similarity` matches with today's choices. The
other modules say what has changed, or reject a file that no run can have written.
"""
