"""Handles a replay that diverges from its trace.

`nearby_search` searches around the saved schedule, whose steps `similarity` matches with the
choices that are enabled now. The other modules say what has changed, or reject a file that no run
can have written.
"""
