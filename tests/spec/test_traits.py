"""What the engines ask of a property: what violates it, and where it can be checked."""

from __future__ import annotations

import pytest

from happysim import always, eventually, monitor, no_deadlock, quiescent
from happysim.model.raised import Raised
from happysim.spec.property import no_handler_raises
from tests.support.nodes import chain

INVARIANT = always(chain)(lambda world: True)
EXCEPTION = Raised("n.up", "KeyError: 1", "model.py:1")
DEADLOCK = Raised("app", "a lock", "app.py:1", is_deadlock=True)


@pytest.mark.parametrize(
    ("prop", "by_exception", "by_deadlock"),
    [
        (INVARIANT, False, False),
        (quiescent(chain)(lambda world: True), False, False),
        (no_deadlock(chain), False, True),
        (no_handler_raises(INVARIANT.scenario), True, True),
    ],
)
def test_an_exception_or_a_deadlock_violates_only_its_own_property(prop, by_exception, by_deadlock):
    assert prop.is_broken_by(EXCEPTION) == by_exception
    assert prop.is_broken_by(DEADLOCK) == by_deadlock


class Watcher:
    def __call__(self, world, name):
        return True


class HotWatcher(Watcher):
    def is_hot(self):
        return False


def test_a_monitor_is_of_liveness_only_if_it_can_be_hot():
    goal = eventually(chain)(lambda world: True)
    properties = INVARIANT, monitor(chain)(Watcher), monitor(chain)(HotWatcher), goal
    assert [prop.is_of_liveness for prop in properties] == [False, False, True, True]


def test_a_quiescent_property_applies_only_where_nothing_is_left_to_do():
    prop, first = quiescent(chain)(lambda world: True), chain(limit=1)
    assert not prop.applies_to(first)
    assert prop.applies_to(first.step("act n up"))
    assert not prop.has_diverged(first)
