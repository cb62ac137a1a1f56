"""Hypothesis strategies: runs of a protocol as values that Hypothesis draws and shrinks.

A search judges the properties of a scenario. A test with `@given` can ask more of a run than one
property says, draw the scenario's arguments too, and hold the run against a model of its own.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any
from zlib import crc32

from happysim.errors import HandlerRaised, ScenarioError
from happysim.model.choice import Choice
from happysim.search.schedule import Run
from happysim.spec.scenario import scenario_of
from happysim.worlds.world import World

if TYPE_CHECKING:
    from hypothesis.strategies import DrawFn, SearchStrategy

# Of these, one a choice: enough for each of many choices to come first by some of them.
_PICKS = 1 << 10


def runs(scenario: Any, *, steps: int = 50, **arguments: Any) -> SearchStrategy[Run]:
    """Runs of at most so many choices, from a world that a scenario returns: `@given(runs(...))`.

    A run may end anywhere, and ends where nothing is left to happen. Shorter ones are simpler.
    Arguments are passed to the scenario; one that is a strategy is drawn first. A handler that
    raises fails the test with `HandlerRaised`, which names the run. Raises `ScenarioError` where
    `steps` is no whole number of at least 0.
    """
    from hypothesis import strategies as st  # noqa: PLC0415 - slow to load, and seldom needed

    if not isinstance(steps, int) or steps < 0:
        raise ScenarioError(f"runs(steps={steps!r}): steps is a whole number, 0 or more")
    # A world remembers what its handlers did, so equal arguments are to lead to the same world.
    known: dict[str, list[World]] = {}

    @st.composite
    def drawn(draw: DrawFn) -> Run:
        given = {
            name: draw(each) if isinstance(each, st.SearchStrategy) else each
            for name, each in arguments.items()
        }
        starts = known.get(repr(given))
        if starts is None:
            starts = known[repr(given)] = list(scenario_of(scenario, given).worlds.values())
        # Left to itself a list is short. Its elements can be taken out one by one all the same.
        least = draw(st.integers(0, steps))
        picks = st.lists(st.integers(0, _PICKS - 1), min_size=least, max_size=steps)
        return _run_of(draw(st.sampled_from(starts)), draw(picks))

    return drawn()


def _run_of(world: World, picks: list[int]) -> Run:
    """The run in which each number picks one of the enabled choices, as long as there are any."""
    schedule: list[Choice] = []
    worlds = [world]
    for pick in picks:
        enabled = list(worlds[-1].enabled())
        if not enabled:
            break
        # By content and not by place: it picks the same choice still where an earlier one is left
        # out and others are enabled, so that a run can be shrunk.
        found = min(enabled, key=lambda each, pick=pick: crc32(f"{each[0]} {pick}".encode()))  # type: ignore[misc]
        schedule.append(found[0])
        try:
            worlds.append(worlds[-1].take(*found))
        except HandlerRaised as error:
            error.add_note(f"at the end of {Run(tuple(schedule), tuple(worlds))}")
            raise
    return Run(tuple(schedule), tuple(worlds))
