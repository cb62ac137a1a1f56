"""A property that passes because `is_up` is false of an ended program gets a warning."""

import asyncio

import pytest

from happysim import World, always, bfs, check, program, quiescent, uniform
from happysim.model.adoption import unique_ids


class Counter:
    count = 0

    async def run(self):
        await asyncio.sleep(1)
        self.count = 1


def counters(names="ab"):
    return World.of(*(program(name, Counter()) for name in names))


def has_counted(p):
    return not p.is_up or p.app.count == 1


def is_warned(decorator, function, by=None, **arguments):
    verdict = check(decorator(counters, **arguments)(function), by=by or bfs())
    assert not verdict.broken
    warnings = [note for note in verdict.notes if "is false of a program that has ended" in note]
    assert len(warnings) < 2
    return bool(warnings)


@pytest.mark.parametrize(
    ("decorator", "function"),
    [
        (quiescent, lambda w: not w["a"].is_up or w["a"].app.count == 1),
        (quiescent, lambda w: all(p.app.count == 7 for p in w.nodes() if p.is_up)),
        (quiescent, lambda w: has_counted(w["b"])),
        (always, lambda w: not (w["a"].is_up and w["a"].is_done) or w["a"].app.count == 1),
        (always, lambda w: not w["a"].is_up or w["a"].app.count == 0),
    ],
)
def test_a_check_that_is_skipped_for_an_ended_program_gets_a_warning(decorator, function):
    assert is_warned(decorator, function)


def test_the_warning_stays_after_a_program_has_drawn_an_id(monkeypatch):
    monkeypatch.setattr(unique_ids, "are_drawn", lambda: True)
    assert is_warned(quiescent, lambda w: has_counted(w["a"]))


def test_random_runs_give_the_warning_too():
    assert is_warned(quiescent, lambda w: has_counted(w["a"]), by=uniform(1, 3))


@pytest.mark.parametrize(
    ("decorator", "function"),
    [
        (quiescent, lambda w: not (w["a"].is_up or w["a"].is_done) or w["a"].app.count == 1),
        (always, lambda w: not w["a"].is_up or w["a"].app.count <= 1),
        (always, lambda w: not (w["a"].is_up and not w["a"].is_done) or w["a"].app.count == 0),
    ],
)
def test_a_check_that_runs_gets_none(decorator, function):
    assert not is_warned(decorator, function)


def test_a_single_program_stays_up_and_so_gets_none():
    assert not is_warned(quiescent, lambda w: has_counted(w["a"]), names="a")
