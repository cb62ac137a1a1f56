"""Each kind of change is found, by the native library and without it."""

from collections import OrderedDict, deque
from types import SimpleNamespace

import pytest

from happysim.programs.heap import changes
from happysim.programs.heap.places import (
    Attributes,
    Bases,
    Cell,
    Defaults,
    Entries,
    Items,
    OfClass,
    Slots,
)

CHANGES = [
    ("table", "table['a'] = 3"),
    ("table", "table['c'] = table.pop('b')"),
    ("table", "table['a'] = table.pop('a')"),
    ("table", "table.clear()"),
    ("ordered", "ordered.move_to_end('a')"),
    ("items", "items.append(None)"),
    ("items", "items.pop()"),
    ("items", "items.reverse()"),
    ("queue", "queue.rotate()"),
    ("group", "group.add(7)"),
    ("thing", "thing.y = 1"),
    ("thing", "thing.__dict__ = {'x': 2}"),
    ("slotted", "slotted.x = 2"),
    ("slotted", "del slotted.x"),
    ("half", "half.y = half.x; del half.x"),
    ("half", "half.y = 2"),
    ("half", "half.x = 2"),
    ("cell", "cell.cell_contents = 2"),
    ("cell", "del cell.cell_contents"),
    ("empty", "empty['a'] = 1"),
    ("thing", "for n in range(99): thing.x = n"),
    ("function", "function.calls = 1"),
    ("function", "function.__dict__ = {'calls': 1}"),
    ("defaults", "function.__defaults__ = (2,)"),
    ("Kind", "Kind.x = 2"),
    ("bases", "Kind.__bases__ = (type('Other', (), {}),)"),
]


@pytest.mark.parametrize("is_native", [True, False])
def test_exactly_the_changed_place_is_found(is_native, monkeypatch):
    if not is_native:
        monkeypatch.setattr(changes, "_Watcher", None)
    for name, statement in CHANGES:
        value = 1
        kind = type("Kind", (type("Base", (), {}),), {"x": 1})
        held = SimpleNamespace(
            table={"a": 1, "b": 2},
            ordered=OrderedDict(a=1, b=2),
            items=[1, 2],
            queue=deque([1, 2]),
            group={1},
            thing=type("Thing", (), {})(),
            slotted=type("Slotted", (), {"__slots__": ("x",)})(),
            half=type("Half", (), {"__slots__": ("x", "y")})(),
            cell=(lambda: value).__closure__[0],  # noqa: B023
            Kind=kind,
            empty={},
            function=lambda given=1: given,
        )
        held.thing.x = held.slotted.x = held.half.x = 1
        places = [Entries(each, getattr(held, each)) for each in ("table", "ordered", "empty")]
        places += [Items(each, getattr(held, each)) for each in ("items", "queue", "group")]
        places += Attributes("thing", held.thing), Slots.of("slotted", held.slotted)
        places += Cell("cell", held.cell), OfClass("Kind", kind), Bases("bases", kind)
        places += [Slots.of("half", held.half)]
        places += Attributes("function", held.function), Defaults("defaults", held.function)
        scanner = changes.Scanner(places)
        for _ in range(2):
            assert not scanner.changed()
            exec(statement, {}, vars(held))
            (place,) = scanner.changed()
            assert place.name == name, statement
            place.write(place.first)
