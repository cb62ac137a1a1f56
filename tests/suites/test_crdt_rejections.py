"""Each exception with which a CRDT's update is skipped is shown."""

from __future__ import annotations

import pytest

from happysim import HappysimError, check, suites
from happysim.model.note import SET_ASIDE
from happysim.suites.crdts.rejections import Origin
from happysim.suites.crdts.strategy import CrdtSearch


class Full(Exception):
    pass


def counter(most, **options):
    class Counter:
        def __init__(self, name):
            self.value = 0

        def add(self):
            if self.value == most:
                raise Full("no room")
            return self.apply(1)

        def double(self):
            if self.value == 0:
                raise ValueError("nothing to double")
            if self.value > 5:
                raise ValueError("too large")
            return self.apply(self.value)

        def apply(self, amount):
            self.value += amount
            return amount

    updates = [Counter.add] if most else [Counter.add, Counter.double]
    return suites.op_crdt(Counter, updates=updates, replicas=2, **options)


def notes_of(suite):
    first, *_ = suite
    verdict = check(first, by=CrdtSearch(runs=50, workers=1))
    assert verdict.holds
    return [note for note in verdict.notes if note.detail == SET_ASIDE]


@pytest.mark.slow
def test_an_exception_that_first_appears_in_the_sample_is_a_doubt_with_its_run():
    first, *_ = counter(most=5)
    (doubt,) = check(first, by=CrdtSearch(runs=50, workers=1)).doubts
    assert "Full: no room" in doubt
    assert "It ends a run of 6 steps: " in doubt
    assert doubt.answer.endswith("pass rejects=Full")


@pytest.mark.parametrize("most", [1, 5])
def test_a_declared_exception_is_only_a_note(most):
    (note,) = notes_of(counter(most, rejects=Full))
    assert not note.is_caveat
    assert "Full: no room" in note


def test_each_line_that_raises_the_class_of_a_precondition_is_shown():
    empty, large = notes_of(counter(most=None))
    assert "nothing to double" in empty
    assert "too large" in large
    assert not empty.is_caveat
    assert not large.is_caveat


def test_rejects_takes_classes():
    with pytest.raises(HappysimError, match="give a class of exceptions"):
        counter(5, rejects="Full")


@pytest.mark.slow
def test_a_violation_by_an_updates_exception_mentions_rejects():
    first, *_ = counter(most=1)
    verdict = check(first, by=CrdtSearch(runs=1, workers=1))
    assert verdict.broken
    assert any("rejects=" in note for note in verdict.notes)


class Stock:
    def __init__(self, name):
        self.value = 0

    def apply(self, amount=1):
        self.value += amount
        return amount

    def take(self):
        if not self.value:
            raise ValueError("empty")
        return {}["taken"]


def test_an_update_that_never_works_shows_each_of_its_exceptions():
    with pytest.raises(HappysimError, match=r"ValueError: empty \(.*KeyError: 'taken' \("):
        notes_of(suites.op_crdt(Stock, updates=[Stock.apply, Stock.take], replicas=2))


def test_the_place_of_a_librarys_exception_starts_with_the_users_line():
    with pytest.raises(ValueError, match="no") as raised:
        exec(compile("raise ValueError('no')", "/site-packages/errors.py", "exec"))
    place = Origin.of(0, raised.value).place
    assert place.startswith("test_crdt_rejections.py, line ")
    assert place.endswith("errors.py, line 1")
