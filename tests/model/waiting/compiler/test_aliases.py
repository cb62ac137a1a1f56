"""A local that shares an object with a field still does after an await, or else it is rejected."""

from collections import defaultdict, deque
from dataclasses import dataclass

import pytest

from happysim import Node, ProtocolError, World, action, adopt, always, bfs, check, simulated
from happysim.specifications import UnorderedDict
from tests.support.compiled_handlers import final

ROW = [0]
GRID = [ROW, ROW]


class Bag:
    def __init__(self, items):
        self.items = items


class SortedBag(Bag):
    def __freeze__(self):
        return sorted(self.items)

    @classmethod
    def __thaw__(cls, items):
        return cls(items)


@dataclass(frozen=True)
class Holder:
    items: list


class Appender(Node):
    table: object
    has_appended: bool = False

    @action(when=lambda self: not self.has_appended)
    async def append(self, host):
        items = self.table[0]
        await host.sleep(1)
        items.append(1)
        self.has_appended = True


TABLES = [[[]], ([],), {0: []}, deque([[]]), defaultdict(list), UnorderedDict({0: []})]


@pytest.mark.slow
@pytest.mark.parametrize("by", [None, bfs(), simulated(runs=2, until=50)], ids=str)
@pytest.mark.parametrize("table", TABLES, ids=lambda table: type(table).__name__)
def test_a_write_through_a_local_reaches_the_field(table, by):
    @always(lambda: World.of(Appender("n", table)))
    def never_appended(world):
        node = world["n"]
        assert not node.has_appended or node.table[0] == [1]
        return not node.has_appended or "appended"

    assert "appended" in str(check(never_appended, by=by, workers=1))


def test_locals_of_several_tasks_share_objects_and_may_be_cyclic():
    class Sharer(Node):
        seen: tuple = ()

        async def add(self, host, holder):
            await host.sleep(1)
            holder.items.append(1)

        async def on_start(self, host):
            items = []
            items.append(items)
            host.start(self.add(host, Holder(items)))
            await host.until(lambda: len(items) == 2)
            self.seen = items[0] is items, items[1]

    assert final(Sharer("n"))["n"].seen == (True, 1)


def test_a_global_constant_is_not_changed():
    class Reader(Node):
        async def on_start(self, host):
            for _ in GRID:
                await host.sleep(1)

    final(Reader("n"))
    assert GRID[0] is GRID[1] is ROW


class Keeper(Node):
    bag: object
    copies: bool = False

    async def on_start(self, host):
        items = list(self.bag.items) if self.copies else self.bag.items
        bag = self.bag
        await host.sleep(1)
        items.append(2)
        bag.items.append(3)


@pytest.mark.parametrize("bag", [SortedBag([1]), adopt(Bag([1]))], ids=["hooks", "adopted"])
def test_an_alias_into_an_opaque_object_is_rejected(bag):
    with pytest.raises(ProtocolError, match=r"`items` .* a (Sorted)?Bag.*test_aliases\.py, line"):
        final(Keeper("n", bag))
    assert final(Keeper("n", bag, copies=True))["n"].bag.items == [1, 3]


def test_an_opaque_local_that_holds_a_field_is_rejected():
    class Wrapper(Node):
        items: list = []

        async def on_start(self, host):
            bag = SortedBag(self.items)
            await host.sleep(1)
            bag.items.append(1)

    with pytest.raises(ProtocolError, match=r"`bag` .* a SortedBag"):
        final(Wrapper("n"))


class Book:
    def __init__(self, pages):
        self.pages = pages

    def __freeze__(self):
        return self.pages

    @classmethod
    def __thaw__(cls, pages):
        return cls(pages)


class Leafer(Node):
    book: Book
    writes: bool = False
    seen: str = ""

    async def on_start(self, host):
        for number, page in enumerate(self.book.pages):
            await host.sleep(1)
            self.seen += f"{number}{page}"
            if self.writes:
                self.book.pages["c"] = 0


def test_a_loop_over_a_part_of_an_opaque_object_works_while_that_stays_the_same():
    assert final(Leafer("n", Book({"a": 0, "b": 0})))["n"].seen == "0a1b"
    with pytest.raises(ProtocolError, match="a Book that it reads has changed"):
        final(Leafer("n", Book({"a": 0, "b": 0}), writes=True))
