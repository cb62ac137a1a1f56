"""Makes a run outlast its timers if the user gave no duration, and finds those that it has not."""

from __future__ import annotations

from happysim.model.timer import name_of
from happysim.sim.runtime.event_queue import NS
from happysim.sim.simulation import Simulation

# A run lasts this many times its longest timer, so that faults can come before and after a firing.
ROUNDS = 4
# It is not extended beyond this many events, or this often: a backoff may grow without end.
_EVENTS_MAX, _EXTENSIONS_MAX = 20_000, 4
# A step of a program counts as this many.
PROGRAM_STEP = 25


class DefaultUntil(float):
    """The seconds of a run that the user did not choose."""

    __slots__ = ()


def outlast_timers(simulation: Simulation) -> int:
    """Continue `simulation` until each timer that it has set has had time to fire.

    Return the time up to which it has run, or would have without a violation.
    """
    left = _EVENTS_MAX // (PROGRAM_STEP if simulation.initial_world.tables.has_programs else 1)
    for _ in range(_EXTENSIONS_MAX):
        timers = [each for live in simulation.nodes for each in live.host.first_set.values()]
        end = max((max(ROUNDS * delay, at + delay) for at, delay in timers), default=0)
        if end <= simulation.now:
            break
        while (due := simulation.event_queue.next_at) is not None and due <= end:
            if not simulation.step():
                return end
            if (left := left - 1) <= 0:
                end = simulation.now
                break
        simulation.run((end - simulation.now) / NS)
        if left <= 0 or simulation.broken:
            return end
    return simulation.now


def timers_outlasted(simulation: Simulation) -> dict[tuple[str, int], bool]:
    """Return whether the run has lasted long enough for each timer, by its name and its delay.

    A timer that was cancelled before that time is left out.
    """
    found: dict[tuple[str, int], bool] = {}
    for live in simulation.nodes:
        pending = set(map(name_of, live.timers.deadlines))
        for name, (at, delay) in live.host.first_set.items():
            if (is_over := at + delay <= simulation.now) or name in pending:
                found[name, delay] = is_over or found.get((name, delay), False)
    return found


def too_short(outlasted: dict[tuple[str, int], bool]) -> str:
    """Describe the longest timer that no run has `outlasted`, or return ""."""
    longest = {name: delay for (name, delay), is_over in sorted(outlasted.items()) if is_over}
    left = [(delay, name) for name, delay in outlasted if delay > 2 * longest.get(name, 0)]
    if not left:
        return ""
    delay, name = max(left)
    return (
        f"every run ended before the timer {name!r} of {delay / NS:g} s could fire; to check what "
        "follows it, give a longer until="
    )
