"""A note on a verdict that has to be part of its text."""


class Unexplored(str):
    """Says that a search has left out behaviour which the code can have."""
