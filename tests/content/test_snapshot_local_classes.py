"""A class that an object's methods define is part of its state, unless code could notice a copy."""

import abc
import collections
import dataclasses
import functools
import types

import pytest

from happysim import DeterminismError, World, always, check, explore
from happysim.content.snapshots.snapshot import Snapshot
from happysim.sans_io import connect


class Cancellable(abc.ABC):
    @abc.abstractmethod
    def cancel(self): ...


class Scheduler:
    def __init__(self):
        self.cancelled = []

    def schedule(self, delay):
        class Handle(Cancellable):
            __slots__ = ("uses",)
            kind = "timer"

            def __init__(handle):
                super().__init__()
                handle.uses = 0

            def cancel(handle):
                handle.uses += 1
                self.cancelled.append(delay)

            @property
            def due(handle):
                return delay

            @classmethod
            def rename(cls, kind):
                cls.kind = kind

        return Handle()


class Server:
    def __init__(self, name="a"):
        # The handle comes before the object whose method defines its class.
        self.timer = None
        self.scheduler = Scheduler()
        self.timer = self.scheduler.schedule(1)

    def on_timeout(self):
        self.timer.cancel()
        del self.scheduler.cancelled[:-2]
        self.timer = self.scheduler.schedule(self.timer.due % 3 + 1)


def snapshot(value):
    return Snapshot.of(value, is_own=True)


def test_objects_are_equal_although_each_has_made_its_own_class():
    assert snapshot(Server()) == snapshot(Server()) == snapshot(snapshot(Server()).copy())


def test_the_methods_of_a_copy_close_over_the_copy():
    original = Server()
    copy = snapshot(original).copy()
    copy.timer.cancel()
    assert (copy.scheduler.cancelled, copy.timer.uses) == ([1], 1)
    assert (original.scheduler.cancelled, original.timer.uses) == ([], 0)
    assert isinstance(copy.timer, Cancellable)


def test_closures_and_class_attributes_are_state():
    later, renamed = Server(), Server()
    later.timer = later.scheduler.schedule(2)
    renamed.timer.rename("alarm")
    assert len({snapshot(Server()), snapshot(later), snapshot(renamed)}) == 3
    assert snapshot(renamed).copy().timer.kind == "alarm"


def test_instances_share_a_class_in_a_copy_only_if_they_did_before():
    server = Server()
    server.twin = type(server.timer)()
    server.other = server.scheduler.schedule(1)
    copy = snapshot(server).copy()
    assert type(copy.twin) is type(copy.timer) is not type(copy.other)


def test_a_scheduler_that_is_passed_in_later_is_found_too():
    class Client:
        def __init__(self, scheduler):
            self.timer = scheduler.schedule(1)
            self.scheduler = scheduler

    assert snapshot(Client(Scheduler())) == snapshot(Client(Scheduler()))


@functools.cache
def class_for(name):
    class Kind: ...

    return Kind


class Typed:
    def __init__(self, name):
        self.value = class_for(name)()


def test_a_class_that_leaves_its_function_keeps_its_identity():
    assert type(snapshot(Typed("a")).copy().value) is class_for("a")
    assert snapshot(Typed("a")) != snapshot(Typed("b"))


def test_a_class_that_the_object_has_not_defined_keeps_its_identity():
    class Entry: ...

    server = Server()
    server.entry = Entry()
    assert type(snapshot(server).copy().entry) is type(server.entry)


@functools.cache
def missing():
    class Missing: ...

    return Missing()


class Maker:
    """Each method but `plain` makes an instance of a class that a copy would not preserve."""

    def plain(self):
        class Made:
            """A text."""

        return Made()

    def renamed(self):
        made = self.plain()
        type(made).__name__ = "Vote"
        return made

    def annotated(self):
        class Made:
            count: int = 0

        return Made()

    def with_registry(self):
        class Made(Cancellable):
            def cancel(self): ...

        Made.register(int)
        return Made()

    def as_dataclass(self):
        @dataclasses.dataclass(eq=False)
        class Made: ...

        return Made()

    def cached(self):
        return missing()

    def like_a_global(self):
        return type(UNSET)()


UNSET = Maker().plain()
BY_NAME = {"unset": [Maker().plain()]}
KIND = type(Maker().plain())
ELSEWHERE = types.ModuleType("elsewhere")
ELSEWHERE.UNSET = Maker().plain()


@functools.cache
def cached_default():
    return Maker().plain()


@pytest.mark.parametrize(
    "method", ["renamed", "annotated", "with_registry", "as_dataclass", "cached", "like_a_global"]
)
def test_a_class_is_not_copied_if_the_copy_would_differ(method):
    maker = Maker()
    maker.made = getattr(maker, method)()
    assert type(snapshot(maker).copy().made) is type(maker.made)


@pytest.mark.parametrize(
    "kind",
    [
        pytest.param(lambda: type(BY_NAME["unset"][0]), id="container"),
        pytest.param(lambda: type(ELSEWHERE.UNSET), id="module"),
        pytest.param(lambda: type(cached_default()), id="cache"),
        pytest.param(lambda: KIND, id="class"),
    ],
)
def test_a_class_is_not_copied_if_a_global_leads_to_it(kind):
    class Holder(Maker): ...

    holder = Holder()
    holder.made = kind()()
    assert type(snapshot(holder).copy().made) is kind()


def test_what_code_does_to_a_copied_class_is_kept():
    maker = Maker()
    maker.made = maker.plain()
    copy = snapshot(maker).copy()
    assert type(copy.made) is not type(maker.made)
    assert copy.made.__doc__ == "A text."

    type(copy.made).__doc__ = "Another text."
    assert snapshot(copy).copy().made.__doc__ == "Another text."
    type(copy.made).__name__ = "Vote"
    assert type(snapshot(copy).copy().made).__name__ == "Vote"


class Flags:
    def __init__(self):
        class Flag:
            is_set = False

        self.flag = Flag()
        self.flag.count = 1


def test_a_class_without_closures_is_written_as_its_name():
    assert repr(snapshot(Flags())) == "Flags(flag=Flag(count=1))"


def world_of(kind):
    return lambda: World.of(connect(kind, timeouts=["on_timeout"])("a"))


def test_a_search_merges_the_states_of_such_an_object():
    # `cancelled` is [], [1], and then [1, 2], [2, 3] and [3, 1] in a cycle.
    assert explore(world_of(Server)).worlds == 5

    @always(world_of(Server))
    def third_is_never_cancelled(world):
        return 3 not in world["a"].impl.scheduler.cancelled

    assert check(third_is_never_cancelled).broken


def as_dataclass():
    @dataclasses.dataclass
    class Handle:
        due: int

    return Handle(1)


def as_dataclass_without_eq():
    @dataclasses.dataclass(eq=False)
    class Handle:
        due: int

    return Handle(1)


def as_named_tuple():
    return collections.namedtuple("Handle", "due")(1)


@pytest.mark.parametrize("make", [as_dataclass, as_dataclass_without_eq, as_named_tuple])
def test_the_error_names_a_class_that_is_not_copied(make):
    class Holder:
        def __init__(self, name):
            self.timer = None

        def on_timeout(self):
            self.timer = make()

    with pytest.raises(DeterminismError, match="makes a new class `Handle` inside a function"):
        check(always(world_of(Holder))(lambda world: True))
