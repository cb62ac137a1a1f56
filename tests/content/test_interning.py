"""States that differ only in which copy of an immutable value they hold are one state."""

import dataclasses
import datetime
import decimal
import fractions
import itertools
import pathlib
import typing
import uuid

import pytest

from happysim.content.snapshots import tree_builder
from happysim.content.snapshots.snapshot import Snapshot


@dataclasses.dataclass(frozen=True)
class Site:
    name: object


@dataclasses.dataclass(frozen=True, slots=True)
class Dot:
    site: Site
    counter: float


@dataclasses.dataclass(frozen=True, eq=False)
class Token:
    name: str


@dataclasses.dataclass
class Mutable:
    name: str


class Pair(typing.NamedTuple):
    site: Site
    counter: int


class Plain:
    def __init__(self, *items):
        self.items = list(items)

    def is_missing(self, item):
        return item is None or item is dataclasses.MISSING


class Removing(Plain):
    def remove(self, unwanted):
        self.items = [item for item in self.items if item is not unwanted]


class Marking(Plain):
    def mark(self):
        object.__setattr__(self.items[0], "name", "removed")


def with_attrs():
    return _frozen_attrs("a")


def with_pydantic():
    return _frozen_model(name="a")


_frozen_attrs = pytest.importorskip("attr").make_class("Frozen", ["name"], frozen=True)
_frozen_model = pytest.importorskip("pydantic").create_model(
    "Model", __config__={"frozen": True}, name=(str, ...)
)
VALUES = {
    "dataclass": lambda: Site("a"),
    "nested": lambda: Dot(Site("a"), float("0.5")),
    "named tuple": lambda: Pair(Site("a"), 1),
    "frozenset": lambda: Site(frozenset({Site("a"), Site(("b", Site("c")))})),
    "attrs": with_attrs,
    "pydantic": with_pydantic,
    "uuid": lambda: uuid.UUID(int=1 << 100),
    "datetime": lambda: datetime.datetime.fromisoformat("2020-01-02T03:04+05:00"),
    "decimal": lambda: decimal.Decimal("1.5"),
    "fraction": lambda: fractions.Fraction(1, 3),
    "path": lambda: pathlib.PurePosixPath("a/b"),
}


def sharings(make, holder=Plain):
    """Return the snapshots of three references to three copies, in every combination."""
    copies = [make(), make(), make()]
    return [Snapshot.of(holder(*chosen)) for chosen in itertools.product(copies, repeat=3)]


@pytest.mark.parametrize("name", VALUES)
def test_it_does_not_matter_which_copy_of_a_value_is_held(name, monkeypatch):
    [snapshot] = set(sharings(VALUES[name]))
    assert snapshot.copy().items == [VALUES[name]()] * 3
    assert Snapshot.of(snapshot.copy()) == snapshot
    monkeypatch.setattr(tree_builder, "_TAKER", None)
    assert set(sharings(VALUES[name])) == {snapshot}


def test_the_order_of_a_set_does_not_depend_on_which_copy_it_holds():
    site = Site("b")
    one, other = (Plain(site, {Site("a"), held}) for held in (site, Site("b")))
    assert Snapshot.of(one) == Snapshot.of(other)


def test_values_that_are_only_equal_stay_apart():
    names = [1, True, 1.0, 0.0, -0.0, decimal.Decimal("1.0"), decimal.Decimal("1.00"), (1,)]
    copied = Snapshot.of([Site(name) for name in names * 2]).copy()
    assert [repr(site.name) for site in copied] == [*map(repr, names * 2)]


@pytest.mark.parametrize(
    ("make", "holder"),
    [
        (list, Plain),
        (lambda: Mutable("a"), Plain),
        (lambda: Token("a"), Plain),
        (lambda: Site([]), Plain),
        (lambda: Site("a"), Removing),
        (lambda: Site("a"), Marking),
    ],
)
def test_if_identity_matters_each_way_of_sharing_has_its_own_snapshot_and_text(make, holder):
    snapshots = set(sharings(make, holder))
    # A set of three has five partitions.
    assert len(snapshots) == len(set(map(repr, snapshots))) == 5


def test_a_graph_of_values_keeps_its_size():
    def diamonds():
        top = Site(None)
        for _ in range(25):
            top = Site((top, top))
        return top

    one, other = Snapshot.of([diamonds(), diamonds()]).copy()
    assert id(one) == id(other)
