"""The exception by which any part of the search over sets of local states gives up."""


class Declined(Exception):
    """The search cannot cover the scenario. The message says why."""
