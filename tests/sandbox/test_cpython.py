"""Everything that walks over objects reads them in the same way, through `sandbox/cpython.py`."""

from __future__ import annotations

import array
import random

import pytest

from happysim import DeterminismError, Node, World, action, always, check
from happysim.content.snapshots.snapshot import Snapshot
from happysim.programs.heap.fingerprint import Walk, digest
from happysim.programs.heap.places import Slots
from happysim.sandbox import intercept
from happysim.sandbox.cpython import (
    attributes_of,
    base_in_c,
    closure_of,
    locals_of,
    suspended_state,
)


class OneString:
    __slots__ = "count"  # noqa: PLC0205 - a single string is a valid declaration

    def add(self):
        self.count = getattr(self, "count", 0) + 1


class Private:
    __slots__ = ("__count",)

    def add(self):
        self.__count = getattr(self, "_Private__count", 0) + 1


class Shadowed(OneString):
    """A property hides the slot of the base class."""

    __slots__ = ()
    count = property(lambda self: 0)

    def add(self):
        OneString.count.__set__(self, 1)


class Lazy:
    """Fills an unset slot on first use, as SQLAlchemy's objects do."""

    __slots__ = ("count", "other")

    def __getattr__(self, name):
        raise RuntimeError(f"__getattr__({name!r}) ran")

    def add(self):
        self.count = 1


def fingerprint_in_python(value):
    walk = Walk({})
    walk.add(value)
    return walk.digest()


READERS = {
    "attributes": attributes_of,
    "snapshot": Snapshot.of,
    "fingerprint": lambda value: digest(value)[0],
    "fingerprint in Python": fingerprint_in_python,
    "isolation": lambda value: Slots.of("value", value).read(),
}
SLOTTED = [OneString, Private, Shadowed, Lazy]


@pytest.mark.parametrize("kind", SLOTTED)
@pytest.mark.parametrize("reader", READERS)
def test_every_reader_sees_a_changed_slot(reader, kind) -> None:
    read, value = READERS[reader], kind()
    before = read(value)
    assert read(kind()) == before
    value.add()
    assert read(value) != before


@pytest.mark.parametrize("kind", SLOTTED)
def test_the_hidden_state_check_sees_a_changed_slot(kind) -> None:
    shared = kind()

    class Worker(Node):
        done: bool = False

        @action(when=lambda self: not self.done)
        def work(self, host):
            self.done = True
            shared.add()

    with pytest.raises(DeterminismError, match="Worker changes `shared`"):
        check(always(World.of(Worker("a")))(lambda world: True))


@pytest.mark.parametrize("base", [array.array, dict, random.Random, object, Shadowed])
def test_a_base_class_with_data_in_c_is_recognised_though_it_is_a_heap_type(base) -> None:
    derived = type("Derived", (base,), {})
    assert (base_in_c(derived) is object) == (base in (object, Shadowed))


def test_a_suspended_frame_shows_its_variables_and_its_stack() -> None:
    def steps(bound):
        for each in bound:
            yield -each
        unbound = None
        yield unbound

    generator = steps({7: 0, 8: 0})
    next(generator)
    names, held = suspended_state(generator, generator.gi_frame)
    assert names == ["bound", "each"]
    assert type(iter({})) in map(type, held)
    assert locals_of(generator.gi_frame) == {"bound": {7: 0, 8: 0}, "each": 7}
    assert list(generator) == [-8, None]


def test_a_closure_is_read_as_it_is_now() -> None:
    def read():
        return count

    assert closure_of(read) == {}
    count = 1
    assert closure_of(read) == {"count": 1}


def test_the_audit_hook_outlives_the_globals_of_its_module(monkeypatch) -> None:
    with monkeypatch.context() as shutdown:
        shutdown.setattr(intercept, "EVENTS", None)
        shutdown.setattr(intercept, "LISTENERS", None)
        assert intercept._audit_hook("cpython.PyInterpreterState_Clear", ()) is None
