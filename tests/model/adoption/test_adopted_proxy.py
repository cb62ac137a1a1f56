"""The proxy of an adopted object answers as the object itself does, or raises a clear error."""

import copy
import dataclasses
import enum
import hashlib
import operator
import time
from collections import abc, deque
from fractions import Fraction
from typing import Any

import pytest

from happysim import Node, ProtocolError, World, action, adopt, always, check, simulated
from happysim.content.freeze import freeze, thaw


class Color(enum.Enum):
    RED = 1


@dataclasses.dataclass(order=True)
class Ballot:
    round: int = 1
    seen: list = dataclasses.field(default_factory=list)
    color: Color = Color.RED


class Role:
    def __repr__(self):
        return "role"


class Leader(Role):
    depth = 0

    def __str__(self):
        return "leader"

    def __format__(self, how):
        return f"leader/{how}"

    def __enter__(self):
        self.depth += 1
        return self

    def __exit__(self, *error):
        self.depth += 10


class Indexed(Role):
    def __getitem__(self, at):
        return [4, 5][at]


def matched(value):
    match value:
        case Ballot(number, color=Color.RED):
            return "ballot", number
        case Leader():
            return "leader"
        case [first, *rest]:
            return first, rest
        case {"a": found}:
            return found
    return None


def entered(value):
    with value as inner:
        return inner is value, inner.depth


def grown(value):
    same = operator.iadd(value, [3])
    return same is value, repr(same)


KINDS = abc.Iterable, abc.Iterator, abc.Sized, abc.Container, abc.Hashable, abc.Callable
USES = [
    lambda it: [isinstance(it, each) for each in (Role, Leader, Ballot, list, dict, *KINDS)],
    *(matched, entered, grown, callable, bool, len, list, str, repr, int, float, abs, round),
    *(dataclasses.is_dataclass, dataclasses.asdict, dataclasses.astuple, vars, operator.neg),
    lambda it: dataclasses.replace(it, round=2),
    lambda it: it.color is Color.RED,
    lambda it: f"{it:>3}",
    lambda it: (4 in it, list(reversed(it))),
    lambda it: it < Ballot(2),
    lambda it: sorted([Ballot(0), it, Ballot(3)]).index(it),
    lambda it: it >= copy.deepcopy(it),
    lambda it: (it == [1, 2], operator.ne([1, 2], it), it == Ballot(), Ballot() == it),
    lambda it: (it + 1, 1 - it, it * it, divmod(7, it)),
    lambda it: [0] + it,  # noqa: RUF005
    lambda it: it | {"b": 2},
]


def outcome(use, value):
    try:
        return use(value)
    except (TypeError, AttributeError, KeyError, ValueError):
        return "raised"


@pytest.mark.parametrize(
    "make",
    [
        *(Ballot, Leader, Indexed, list, lambda: [1, 2], lambda: {"a": 1}),
        *(lambda: deque([4]), lambda: Fraction(3, 2)),
    ],
)
def test_each_use_gives_what_the_object_itself_gives(make):
    found = [outcome(use, thaw(freeze(adopt(make)))) for use in USES]
    assert found == [outcome(use, make()) for use in USES]


def test_values_that_are_compared_by_identity_stay_themselves():
    assert adopt(Color.RED) is adopt(Color, 1) is Color.RED
    assert adopt(lambda: None) is None
    assert adopt.call(adopt(Color.RED), lambda it: it.value) == 1


def test_a_hash_is_an_error_that_says_what_to_do():
    with pytest.raises(ProtocolError, match=r"adopted Leader cannot be hashed.*attributes"):
        hash(adopt(Leader))


class Server(Node):
    role: Any = None
    answers: tuple = ()

    @action(when=lambda self: not self.answers)
    def look(self, host):
        self.role = adopt(Leader)
        self.answers = isinstance(self.role, Role), type(self.role) is Leader, matched(self.role)


@pytest.mark.parametrize("by", [simulated(until=2, runs=1), None], ids=["simulation", "search"])
def test_handlers_and_properties_see_the_class(by):
    @always(lambda: World.of(Server("a")))
    def never_seen(world):
        role = world["a"].role
        is_leader = isinstance(role, Leader) and type(role) is Leader
        return not (is_leader and world["a"].answers == (True, True, "leader"))

    assert check(never_seen, by=by).broken


def test_each_node_gets_its_own_copy_of_an_adopted_default():
    class Holder(Node):
        role: Leader = adopt(Leader)

    Holder("a").role.depth = 5
    assert Holder("b").role.depth == 0


class Parser:
    def __init__(self):
        self.waiting = [1, 2, 3, 4]

    def events(self):
        while self.waiting:
            yield self.waiting.pop(0), time.monotonic() > 0

    __iter__ = events


class HashingParser(Parser):
    def __init__(self):
        super().__init__()
        self.hasher = hashlib.sha256()


class StreamingParser(Parser):
    def __init__(self):
        super().__init__()
        self.stream = super().events()

    def events(self):
        return self.stream

    def __iter__(self):
        yield next(self.stream)


@pytest.mark.parametrize("kind", [Parser, HashingParser, StreamingParser])
def test_a_generator_method_runs_as_far_as_it_is_consumed(kind):
    class Reader(Node):
        parser: Any = adopt(kind)
        got: list = []

        @action(when=lambda self: len(self.got) < 4)
        def read(self, host):
            for event in self.parser.events() if len(self.got) % 2 else self.parser:
                self.got.append(event[0])
                break

    @always(lambda: World.of(Reader("a"), allows=["time"]))
    def in_order(world):
        return world["a"].got + world["a"].parser.waiting == [1, 2, 3, 4]

    verdict = check(in_order)
    assert verdict.holds, verdict


class Tally:
    def __init__(self, count=0):
        self.count = count

    def add(self):
        self.count += 1

    def now(self):
        return time.monotonic()


def test_objects_without_their_own_equality_are_compared_by_value():
    one, other = adopt(Tally, 1), adopt(Tally(1))
    assert (one == other, one == Tally(1), one == Tally(2), one == Role()) == (
        True,
        True,
        False,
        False,
    )
    other.add()
    assert (one == other, other == Tally(2)) == (False, True)


def test_adopting_a_proxy_copies_its_state_and_its_clock():
    original = adopt(Tally, 1)
    start = original.now()
    adopt.advance(original, 1.5)
    adopt.advance(original, 0)
    twin = adopt(original)
    twin.add()
    assert (original.count, twin.count, twin.now() - start) == (1, 2, 1.5)
    assert {"count", "add"} <= set(dir(twin))


@pytest.mark.parametrize(
    ("misuse", "error"),
    [
        (lambda: adopt(Tally(), 1), r"an existing Tally takes no arguments; .* adopt\(Tally, "),
        (lambda: adopt(Tally(), count=1), "an existing Tally takes no arguments"),
        (lambda: adopt.call(Tally(), len), r"adopt.call: expected the result of adopt.* a Tally"),
        (lambda: adopt.advance(adopt(Tally), -1), "give seconds, 0 or more"),
        (lambda: adopt.advance(adopt(Tally), float("inf")), "give seconds, 0 or more"),
        (lambda: adopt.advance(adopt(Tally), "1"), "give seconds, 0 or more"),
    ],
)
def test_a_wrong_use_of_adopt_says_what_to_write(misuse, error):
    with pytest.raises(ProtocolError, match=error):
        misuse()
