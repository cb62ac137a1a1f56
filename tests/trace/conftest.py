"""Fixtures that the tests of traces share with those of the commands."""

from tests.support.cheap_traces import only_new_modules, short_replays

__all__ = ["only_new_modules", "short_replays"]
