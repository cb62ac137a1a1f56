"""Two calls of one helper that asserts are two failures."""

from dataclasses import replace

import pytest

from happysim import Node, World, always, check
from happysim.spec.failure_kinds import kind_of_verdict
from happysim.trace.file.record import trace_of
from happysim.trace.saved_failure import is_saved_failure

pytestmark = pytest.mark.usefixtures("only_new_modules")


class Queue(Node):
    lost: int = 0
    duplicates: int = 0


def assert_none(count):
    assert not count


def intact(world):
    assert_none(world["q"].lost)
    assert_none(world["q"].duplicates)


def moved(world):
    assert_none(world["q"].duplicates)
    assert_none(
        world["q"].lost,
    )


def only_lost(world):
    assert_none(world["q"].lost)


def failure(function, **fields):
    return check(always(lambda: World.of(Queue("q", **fields)))(function))


def test_the_call_is_part_of_the_kind():
    kind = kind_of_verdict(failure(intact, lost=1))
    assert kind == kind_of_verdict(failure(moved, lost=2))
    assert kind != kind_of_verdict(failure(intact, duplicates=1))


def test_a_single_call_is_not_named():
    assert failure(only_lost, lost=1).reason == "assert not count, where count = 1"


def lossy():
    return World.of(Queue("q", lost=1))


@pytest.mark.parametrize("is_older", [False, True])
def test_a_trace_keeps_its_failure(is_older):
    trace = trace_of(check(always(lossy)(intact)))
    if is_older:
        trace = replace(trace, reason="assert not 1, where 1 = count", setup={})

    def is_saved(verdict):
        return is_saved_failure(trace, verdict.of, verdict.reason, as_recorded=False)

    assert is_saved(failure(moved, lost=2))
    assert is_saved(failure(only_lost, lost=2))
    assert is_saved(failure(intact, duplicates=1)) == is_older
