"""A pause outlasts deadlines that are set meanwhile. If it is cut short, the verdict says so."""

import asyncio
import threading
import time

import pytest

from happysim import Faults, World, always, check, explore, program, quiescent
from tests.support.tables import slow_case


def overtakes(naps):
    """Return whether a thread that sleeps briefly can come after all `naps` of the main one."""
    order = []
    slow = threading.Thread(target=lambda: time.sleep(0.05) or order.append("slow"))
    slow.start()
    for each in naps:
        time.sleep(each)
    order.append("main")
    slow.join()
    return order == ["main", "slow"]


@pytest.mark.parametrize(
    ("naps", "faults", "is_found"),
    [
        ((0.1, 2), Faults(pauses=1), True),
        slow_case((0.1, 60, 60, 60), Faults(pauses=1), True),
        slow_case((0.1, 4000), Faults(pauses=1), False),
        slow_case((0.1, 4000), Faults(pauses=1, pause_max=5000), True),
        slow_case((0.1, 2), Faults(pauses=1, pause_max=1), False),
    ],
)
def test_a_pause_outlasts_later_timers_up_to_its_limit(naps, faults, is_found):
    def scenario():
        return World.of(program("a", overtakes, naps, latency=0), faults=faults)

    verdict = check(quiescent(scenario)(lambda world: not world["a"].result))
    assert (verdict.broken, verdict.holds) == (is_found, not is_found)


async def naps():
    await asyncio.sleep(0.05)
    await asyncio.sleep(2)


def polls():
    slow = threading.Thread(target=time.sleep, args=[0.05])
    slow.start()
    while slow.is_alive():
        time.sleep(0.5)


def notes_with(faults, *programs):
    def scenario():
        return World.of(*(program(f"p{at}", e) for at, e in enumerate(programs)), faults=faults)

    prop = always(scenario)(lambda world: True)
    report = explore(scenario, prop, max_worlds=5000)
    verdict = report[prop]
    if not verdict.holds:
        assert verdict.is_sampled
        return [verdict.reason]
    return [note for note in report.held_fixed if "pause" in note]


@pytest.mark.parametrize(("longest", "shown"), [slow_case(None, 3600), (3, 3)])
def test_the_note_gives_the_longest_pause(longest, shown):
    (note,) = notes_with(Faults(pauses=1, pause_max=longest), naps, naps)
    assert (note, note.kind.value) == (f"pauses lasted up to {shown} s", "assumption")


@pytest.mark.slow
@pytest.mark.parametrize("pauses", [1, 2])
def test_a_pause_is_cut_short_if_another_thread_polls_for_its_end(pauses):
    notes = notes_with(Faults(pauses=pauses), polls)
    assert ["pause_max" in each for each in notes] == [True]
    assert notes_with(Faults(pauses=1, pause_max=3), polls) == ["pauses lasted up to 3 s"]
