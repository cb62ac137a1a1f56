"""The reasons for which any part of the search over sets of local states gives up."""


class Alarm(str):
    """The reason after a failed check in a lowering without real runs. A finer one may pass."""

    __slots__ = ()


class Declined(Exception):
    """The search cannot cover the scenario, for this `reason`."""

    def __init__(self, reason: str) -> None:
        super().__init__(reason)
        self.reason = reason
