"""A trace from which lines were deleted by hand does not look like a fixed bug."""

from __future__ import annotations

from itertools import combinations
from pathlib import Path
from typing import Any

import pytest

from happysim import Host, Node, World, always, check, message, on
from happysim.spec.property import Property
from happysim.trace.bug_search import Effort
from happysim.trace.file.record import trace_of
from happysim.trace.file.storage import read, save
from happysim.trace.replay import replay

ROOT = Path(__file__).parents[3]


@message
class Add:
    number: int


class Sum(Node):
    total: int = 0

    @on(Add)
    def add(self, host: Host, sender: str, added: Add) -> None:
        self.total += added.number


class Giver(Node):
    def on_start(self, host: Host) -> None:
        for number in (1, 2, 3):
            host.send("sum", Add(number))


def three_numbers() -> World:
    return World.of(Sum("sum"), Giver("giver"))


LIMIT = [6]


@always(three_numbers)
def the_sum_is_small(world: World) -> bool:
    return world["sum"].total < LIMIT[0]


@pytest.fixture
def lines(tmp_path: Path) -> tuple[Path, list[str]]:
    """Return the path and the lines of a trace with three choices, each with one change."""
    prop: Property = the_sum_is_small
    verdict: Any = check(prop)
    path = save(trace_of(verdict), tmp_path)
    return path, path.read_text(encoding="utf-8").splitlines(keepends=True)


EVERY = [gone for count in (1, 2, 3) for gone in combinations(range(3), count)]


@pytest.mark.parametrize("gone", EVERY, ids=str)
def test_choices_that_were_taken_out_are_found_again(
    lines: tuple[Path, list[str]], gone: tuple[int, ...]
) -> None:
    path, text = lines
    first = next(at for at, line in enumerate(text) if line.startswith("deliver"))
    cut = {first + 2 * each + more for each in gone for more in (0, 1)}
    path.write_text("".join(line for at, line in enumerate(text) if at not in cut))
    replayed = replay(read(path), ROOT, Effort.FULL)
    assert replayed.broken
    assert not replayed.as_recorded
    assert replayed.run.world["sum"].total == 6


def test_a_fixed_property_passes_although_the_file_was_edited(
    lines: tuple[Path, list[str]], monkeypatch: pytest.MonkeyPatch
) -> None:
    path, text = lines
    monkeypatch.setattr("tests.trace.file.test_deleted_lines.LIMIT", [7])
    path.write_text("".join([*text[:1], "# a comment\n", *text[1:]]))
    for name in (path, path.with_name("renamed.trace")):
        path = path.rename(name)
        assert not replay(read(path), ROOT, Effort.FULL).broken
