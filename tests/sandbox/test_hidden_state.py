"""State that handlers keep outside their fields is found at the end of a search, and named."""

from __future__ import annotations

import collections
import contextvars
import decimal
import enum
import functools
import importlib
import itertools
import logging
import pathlib
import random
import re
from collections.abc import Callable, Iterator
from pkgutil import walk_packages
from typing import Any

import pytest

from happysim import (
    DeterminismError,
    Host,
    Node,
    Script,
    World,
    action,
    always,
    check,
    induction,
    message,
    on,
    protocols,
    prove,
    simulated,
    smt,
    swarm,
    uniform,
)
from happysim.clients import choose
from happysim.sandbox.named_places import walk_of
from happysim.sandbox.ownership import Ownership
from happysim.spec.policy import Policy
from tests.support.tables import slow_case


@message
class Go: ...


class Sender(Node):
    left: int = 4

    @action(when=lambda self: self.left > 0)
    def go(self, host: Host) -> None:
        self.left -= 1
        host.send("a", Go())


total = 0
armed: list[int] = []
numbers = itertools.count()
HOLDERS = {list, dict, set, collections.deque, itertools.count, random.Random}
draws = random.Random(7)


class Registry:
    made = 0


class InItsClass(Node):
    seen = 0

    @on(Go)
    def go(self, host: Host, sender: str, message: Go) -> None:
        type(self).seen += 1


class InANewAttribute(Node):
    @on(Go)
    def go(self, host: Host, sender: str, message: Go) -> None:
        type(self).fresh = 1  # type: ignore[attr-defined]


class InADefault(Node):
    @on(Go)
    def go(self, host: Host, sender: str, message: Go, seen: list[int] = []) -> None:  # noqa: B006
        seen.append(1)


class InAGlobal(Node):
    @on(Go)
    def go(self, host: Host, sender: str, message: Go) -> None:
        armed.append(1)


class InAReboundGlobal(Node):
    @on(Go)
    def go(self, host: Host, sender: str, message: Go) -> None:
        global total  # noqa: PLW0603 - what this is about
        total += 1


class InACounter(Node):
    @on(Go)
    def go(self, host: Host, sender: str, message: Go) -> None:
        next(numbers)


class InAGenerator(Node):
    @on(Go)
    def go(self, host: Host, sender: str, message: Go) -> None:
        draws.getstate()
        draws.setstate(random.Random(len(armed)).getstate())


class InAnotherClass(Node):
    @on(Go)
    def go(self, host: Host, sender: str, message: Go) -> None:
        self.register()

    def register(self) -> None:
        Registry.made += 1


def _around() -> type[Node]:
    seen: dict[str, int] = {}

    class InAClosure(Node):
        @on(Go)
        def go(self, host: Host, sender: str, message: Go) -> None:
            seen["go"] = 1

    return InAClosure


@pytest.mark.parametrize(
    ("kind", "place"),
    [
        (InItsClass, "InItsClass.seen"),
        slow_case(InANewAttribute, "the attributes of InANewAttribute"),
        (InADefault, "a default argument of InADefault.go"),
        (InAGlobal, "the global `armed` of"),
        slow_case(InAReboundGlobal, "the global `total` of"),
        slow_case(InACounter, "the global `numbers` of"),
        (InAGenerator, "the global `draws` of"),
        slow_case(InAnotherClass, "Registry.made"),
        (_around(), "`seen` in the closure of"),
    ],
)
def test_hidden_state_is_named_in_each_check(kind: Callable[[str], Node], place: str) -> None:
    prop = always(lambda: World.of(kind("a"), Sender("s")))(lambda world: True)
    for _ in range(2):
        with pytest.raises(DeterminismError, match="verdicts could be wrong") as refused:
            check(prop)
        assert place in str(refused.value)


class Slotted:
    __slots__ = ("count",)

    def __init__(self) -> None:
        self.count = 0


def counting() -> Iterator[int]:
    number = 0
    while True:
        number += 1
        yield number


@pytest.mark.parametrize(
    ("held", "change"),
    [
        (Slotted(), lambda held: setattr(held, "count", held.count + 1)),
        (counting(), next),
        (bytearray(b"a"), lambda held: held.append(1)),
        (collections.deque([1]), lambda held: held.append(1)),
        (contextvars.ContextVar("held", default=0), lambda held: held.set(held.get() + 1)),
        ({"deep": [{"er": [0]}]}, lambda held: held["deep"][0]["er"].append(1)),
    ],
    ids=lambda value: type(value).__name__,
)
def test_objects_that_hold_state_are_inspected(held: Any, change: Callable[[Any], Any]) -> None:
    class Holds(Node):
        @on(Go)
        def go(self, host: Host, sender: str, message: Go) -> None:
            change(held)

    with pytest.raises(DeterminismError, match="Holds changes `held` in the closure of"):
        check(always(lambda: World.of(Holds("a"), Sender("s")))(lambda world: True))


@functools.cache
def squared(number: int) -> int:
    return number * number


known: dict[int, int] = {}


class Remembers(Node):
    value: int = 1

    @on(Go)
    def go(self, host: Host, sender: str, message: Go) -> None:
        self.value = squared(3)


class RemembersByHand(Node):
    value: int = 1

    @on(Go)
    def go(self, host: Host, sender: str, message: Go) -> None:
        known[3] = 9
        self.value = known[3]


def test_a_functools_cache_or_a_declared_cache_is_allowed() -> None:
    assert check(always(lambda: World.of(Remembers("a"), Sender("s")))(lambda world: True)).holds

    def allowed() -> World:
        return World.of(RemembersByHand("a"), Sender("s"), allows=["state"])

    verdict: Any = check(always(allowed)(lambda world: True))
    assert verdict.notes == ("assuming that no handler depends on state",)


@functools.cache
def registry() -> list[int]:
    return []


@functools.lru_cache(maxsize=8)
def members(of: str) -> dict[str, int]:
    return {of: 0}


class InACachedList(Node):
    @on(Go)
    def go(self, host: Host, sender: str, message: Go) -> None:
        registry().append(1)


class InACachedDict(Node):
    @on(Go)
    def go(self, host: Host, sender: str, message: Go) -> None:
        members("a")["a"] += 1


class ReadsACachedDict(Node):
    value: int = 0

    @on(Go)
    def go(self, host: Host, sender: str, message: Go) -> None:
        self.value = members("b")["b"]


def test_mutating_a_cached_result_is_rejected() -> None:
    for kind, place in ((InACachedList, "registry"), (InACachedDict, "members")):
        prop = always(lambda kind=kind: World.of(kind("a"), Sender("s")))(lambda world: True)
        for _ in range(2):
            with pytest.raises(DeterminismError, match=f"the cache of `{place}`"):
                check(prop)
    reads = always(lambda: World.of(ReadsACachedDict("a"), Sender("s")))(lambda world: True)
    members.cache_clear()
    assert check(reads).holds


def test_a_change_between_two_searches_is_not_hidden_state() -> None:
    prop = always(lambda: World.of(InItsClass("a"), allows=["no-steps"]))(lambda world: True)
    for number in range(2):
        InItsClass.seen = number
        assert check(prop).holds


def test_a_change_that_the_same_call_undoes_is_no_state() -> None:
    class PutsBack(Node):
        late: bool = False

        @on(Go)
        def go(self, host: Host, sender: str, message: Go) -> None:
            armed.append(1)
            self.late = len(armed) > 99
            armed.pop()

    assert check(always(lambda: World.of(PutsBack("a"), Sender("s")))(lambda world: True)).holds


def test_our_protocols_keep_nothing_that_changes() -> None:
    """The check skips their functions, because that would take longer than a small search."""
    names = [each.name for each in walk_packages(protocols.__path__, "happysim.protocols.")]
    spaces = [importlib.import_module(name) for name in names]
    spaces += [each for space in spaces for each in vars(space).values() if isinstance(each, type)]
    kept = {
        f"{space.__name__}.{name}"
        for space in spaces
        if str(getattr(space, "__module__", space.__name__)).startswith("happysim.protocols")
        for name, value in vars(space).items()
        if not name.startswith("_" if isinstance(space, type) else "__") and type(value) in HOLDERS
    }
    assert len(names) > 40
    # Tables that are only read.
    tables = {"_FIELDS", "_TAGS", "_ATOMS", "_CONTAINERS"}
    assert kept == {f"happysim.protocols.crdt.codec.{name}" for name in tables}


@pytest.mark.parametrize(
    "by", [slow_case(simulated(runs=6, workers=2)), swarm(seed=1, runs=2), smt()]
)
def test_simulations_and_proofs_look_for_it_too(by: Policy) -> None:
    for kind in (InItsClass, InAGlobal):
        prop = always(lambda kind=kind: World.of(kind("a"), Sender("s")))(lambda world: True)
        with pytest.raises(DeterminismError, match="verdicts could be wrong"):
            check(prop, by=by)


@pytest.mark.parametrize(
    "by", [None, uniform(1), slow_case(simulated(runs=6, workers=2)), smt(), slow_case(induction())]
)
def test_each_verdict_says_what_it_assumes_of_handlers(by: Policy | None) -> None:
    def allowed() -> World:
        return World.of(RemembersByHand("a"), Sender("s"), allows=["state", "time"])

    prop = always(allowed)(lambda world: True)
    assumed = "assuming that no handler depends on state or time"
    assert assumed in check(prop, by=by).notes
    assert assumed in prove(prop).notes


def test_the_context_of_decimal_is_hidden_state() -> None:
    class Till(Node):
        @action
        def configure(self, host):
            decimal.getcontext().rounding = decimal.ROUND_HALF_UP

    with decimal.localcontext(), pytest.raises(DeterminismError, match="context of `decimal`"):
        check(always(World.of(Till("t")))(lambda world: True))


def test_a_world_without_nodes_has_no_hidden_state() -> None:
    def chooses() -> Iterator[Any]:
        yield choose([1, 2])

    prop = always(lambda: World.of(Script("c", chooses)))(lambda world: True)
    assert check(prop).holds


def test_the_constructor_that_happysim_gives_a_node_is_not_watched() -> None:
    class Plain(Node):
        count: int = 0

    places = walk_of(Plain, Ownership.of(Plain)).places
    assert [place.text for place in places] == ["Plain.count", "the attributes of Plain"]


def test_inverting_a_flag_changes_no_hidden_state() -> None:
    class Access(enum.Flag):
        READ = 1
        WRITE = 2

    class Guard(Node):
        may_write: bool = False

        @action
        def flip(self, host: Host) -> None:
            self.may_write = Access.WRITE in ~Access.READ

    assert check(always(lambda: World.of(Guard("a")))(lambda world: True)).holds


def check_handler(handler: Callable[[], object], allows: tuple[str, ...] = ()) -> Any:
    class Calls(Node):
        @on(Go)
        def go(self, host: Host, sender: str, message: Go) -> None:
            handler()

    def world() -> World:
        return World.of(Calls("a"), Sender("s"), allows=allows)

    return check(always(world)(lambda world: True))


class CountingLogger(logging.Logger):
    def __init__(self, name: str) -> None:
        super().__init__(name, logging.ERROR)
        self.traced = 0

    def trace(self, text: str) -> None:
        self.traced += 1


def test_the_caches_of_a_standard_base_are_not_hidden_state() -> None:
    class Folder(pathlib.PurePosixPath): ...

    log = CountingLogger("server")
    folder = Folder("a", "b")
    assert check_handler(lambda: log.info("%s %s", str(folder), hash(folder))).holds


def test_what_a_subclass_adds_to_a_logger_is_hidden_state() -> None:
    log = CountingLogger("server")
    with pytest.raises(DeterminismError, match="changes `log`"):
        check_handler(lambda: log.trace("a step"))


def test_the_level_and_the_handlers_of_such_a_logger_are_hidden_state() -> None:
    class Counting(logging.Handler):
        count = 0

        def emit(self, record: logging.LogRecord) -> None:
            self.count += 1

    log = CountingLogger("server")
    log.addHandler(Counting())
    with pytest.raises(DeterminismError, match="changes `log`"):
        check_handler(lambda: log.error("a step"))
    with pytest.raises(DeterminismError, match="changes `log`"):
        check_handler(lambda: log.setLevel(log.level + 1))


def test_a_name_that_two_variables_have_allows_neither() -> None:
    def cache() -> Callable[[], None]:
        seen: list[int] = []
        return lambda: seen.append(1)

    def counter() -> Callable[[], None]:
        seen: list[int] = []
        return lambda: seen.append(2)

    first = cache()
    second = counter()
    with pytest.raises(DeterminismError, match=re.escape('["state:cache.seen"]')):
        check_handler(lambda: (first(), second), ("state:seen",))
    assert check_handler(lambda: (first(), second), ("state:cache.seen",)).holds
    with pytest.raises(DeterminismError, match=re.escape('["state:counter.seen"]')):
        check_handler(lambda: (first(), second()), ("state:cache.seen",))


def test_an_allowed_new_attribute_of_a_class_allows_no_other() -> None:
    def adding(*names: str) -> Callable[[], object]:
        class Lazy: ...

        return lambda: [setattr(Lazy, name, 1) for name in names]

    with pytest.raises(DeterminismError, match=re.escape('["state:Lazy.cache"]')):
        check_handler(adding("cache"))
    assert check_handler(adding("cache"), ("state:Lazy.cache",)).holds
    with pytest.raises(DeterminismError, match=re.escape('["state:Lazy.issued"]')):
        check_handler(adding("cache", "issued"), ("state:Lazy.cache",))


def test_the_advice_allows_one_variable_and_keeps_the_others_guarded() -> None:
    hits: list[int] = []
    votes: list[int] = []
    with pytest.raises(DeterminismError, match=re.escape('allows=["state:hits"]')):
        check_handler(lambda: hits.append(1))

    verdict = check_handler(lambda: hits.append(1), ("state:hits",))
    assert verdict.holds
    assert verdict.notes == ("assuming that no handler depends on state:hits",)

    with pytest.raises(DeterminismError, match="changes `votes`"):
        check_handler(lambda: (hits.append(1), votes.append(1)), ("state:hits",))
