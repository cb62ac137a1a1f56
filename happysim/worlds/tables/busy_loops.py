"""Finds Zeno runs: timers without a delay that set each other forever, so that no time passes."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from graphlib import CycleError, TopologicalSorter

from happysim.model.note import Note, doubt, unexplored
from happysim.step.local_step import Event
from happysim.worlds.tables.rows import Effect

# A local state, and a timer that fires in it.
_Firing = tuple[int, str]
# Returns the least and the most nanoseconds of a timer, given the range of seconds it was set to.
_Delay = Callable[[str, float, float], tuple[int, float]]


def busy_loop_doubts(
    name: str, steps: Mapping[tuple[int, Event], list[Effect]], delay: _Delay
) -> Iterator[Note]:
    """Yield a doubt if the computed `steps` of the node `name` have such a loop."""
    following: dict[_Firing, list[_Firing]] = {}
    for (state, event), effects in steps.items():
        # A loop that may also end does not stop the time.
        free = [effect for effect in effects if not effect.cost]
        if event.kind == "fire" and len(free) == 1:
            (effect,) = free
            at_once = [
                timer for timer, low, high in effect.delays if not delay(timer, low, high)[1]
            ]
            following[state, str(event.what)] = [(effect.state, timer) for timer in at_once]
    try:
        TopologicalSorter(following).prepare()
    except CycleError as error:
        timer = min(timer for _, timer in error.args[1])
        text = (
            f"{name} can fire `{timer}` forever without a delay, so no later time was checked in "
            "those runs"
        )
        note = unexplored(text, f"a loop of {name} stops the time")
        yield doubt(note, "give that loop a delay, or wait with host.until")
