"""Timed steps and the checker of timed runs allow what an enumeration of integer times allows."""

from __future__ import annotations

from dataclasses import replace
from random import Random

import pytest

from happysim import reachable
from happysim.model.choice import Choice, Kind
from happysim.search.timing.by_hand import next_steps
from happysim.search.timing.plans import Follower
from happysim.search.timing.steps import EXACT
from happysim.search.timing.validation import forbidden_by_timing
from happysim.spec.run_rules import TIMED
from properties.support.sizes import sized
from tests.oracles.test_zones_agree import FAULTS, Enumeration, Moment, drawn_world
from tests.support.kernels import one_kernel

pytestmark = one_kernel
# No bound of a drawn model is longer, in nanoseconds.
LONGEST = 6
STEPS = 9
# Each kind of fault on each of the three networks.
SEEDS = range(3 * len(FAULTS) * sized(1, 4))
WAITING = Kind.DELIVER, Kind.FIRE


def possible_steps(plain: Enumeration, moments: set[Moment]) -> dict[tuple[str, int], set[Moment]]:
    """Return the moments after each step, by its text and by the time that passes before it."""
    found: dict[tuple[str, int], set[Moment]] = {}
    for wait in range(LONGEST + 1):
        for moment in moments:
            for step, after in plain.after(moment):
                found.setdefault((step, wait), set()).add(after)
        moments = found.pop(("", wait), set())
    return found


@pytest.mark.parametrize("seed", SEEDS)
def test_steps_are_offered_and_accepted_at_the_times_of_the_enumeration(seed: int) -> None:
    never = reachable(drawn_world, seed=seed, attempt=0)(lambda world: False)
    [first] = never.scenario.given_worlds.values()
    plain, follower, draw = Enumeration(first), Follower(first, never, TIMED), Random(seed)
    moment = follower.steps.first((EXACT,) * len(first.cells))
    moments = {plain.start()}
    schedule: list[Choice] = []
    for _ in range(STEPS):
        possible = possible_steps(plain, moments)
        offered = next_steps(follower, moment)
        waits = {(str(choice), at - moment.now) for choice, at in offered}
        assert {(step, min(wait, LONGEST)) for step, wait in waits} <= possible.keys(), schedule
        # With several moments, the enumeration has not decided which of equal messages is meant.
        # On a duplicating network it lets one delivery stand for several, where `Steps` takes each.
        messages = [flight.number for flight in moment.flights]
        has_copies = follower.steps.is_duplicating and len(set(messages)) < len(messages)
        if len(moments) == 1 and not has_copies:
            earliest = dict(sorted(possible, reverse=True))
            assert set(earliest.items()) <= waits, schedule

        too_early = [
            replace(choice, at=at - 1)
            for choice, at in offered
            if at > moment.now and (str(choice), at - moment.now - 1) not in possible
        ]
        # The checker allows a timer one more nanosecond, for the rounding of a clock.
        too_late = [
            replace(choice, at=at + 2)
            for choice, at in offered
            if choice.kind in WAITING and at - moment.now + 2 <= LONGEST
            if not any((str(choice), at - moment.now + more) in possible for more in (1, 2))
        ]
        if too_early or too_late:
            wrong = draw.choice(too_early + too_late)
            forbidden = forbidden_by_timing(first, [*schedule, wrong])
            assert forbidden is not None, (schedule, wrong, wrong.at)
            assert forbidden.number == len(schedule) + 1

        if not offered:
            break
        choice, at = draw.choice(list(offered))
        moments = possible[str(choice), at - moment.now]
        moment = offered[choice, at]
        schedule.append(replace(choice, at=at))
        assert moment.pauses == first.tables.faults.pauses - min(moments).pauses
    assert forbidden_by_timing(first, schedule) is None
    assert [*follower.steps.schedule_of(moment)] == schedule
