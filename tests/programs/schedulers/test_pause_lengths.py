"""A pause without `pause_max` is bounded by the pending deadlines, and the verdict says so."""

import asyncio

from happysim import Faults, World, always, explore, program
from happysim.model.unexplored import Unexplored


async def naps(*lengths):
    for each in lengths:
        await asyncio.sleep(each)


def notes_with(faults):
    def scenario():
        return World.of(program("a", naps, 0.05), program("b", naps, 0.1, 2), faults=faults)

    report = explore(scenario, always(scenario)(lambda world: True))
    return [note for note in report.held_fixed if note.startswith("pauses")]


def test_the_note_gives_the_bound_that_was_tried_everywhere() -> None:
    (note,) = notes_with(Faults(pauses=1))
    assert isinstance(note, Unexplored)
    assert "in some states only up to 1.2 s" in note  # twice the pending 0.1 s, and one


def test_a_given_bound_is_tried_everywhere() -> None:
    (note,) = notes_with(Faults(pauses=1, pause_max=3))
    assert (note, type(note)) == ("pauses lasted up to 3 s", str)
