"""Random histories, written in each format and read back, keep their values, types and verdict."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from decimal import Decimal
from random import Random
from typing import Any

import pytest

from benchmarks.models import written
from benchmarks.models.written import Op
from happysim import Cas, CasRegister, History, Read, Write, linearize
from happysim.content.freeze import freeze
from happysim.histories.fields.edn_types import (
    Character,
    Keyword,
    MapValue,
    SetValue,
    Symbol,
    Tagged,
)
from happysim.histories.files import FileHistory, contents_of
from happysim.histories.formats.detect import table_of
from happysim.histories.formats.entry_reader import EntryReader
from happysim.histories.recording import FileError, Reading
from happysim.spec.linearizability.limits import Limits
from properties.support.sizes import sized
from tests.support.tables import slow_case

# Values that a careless reader confuses with each other, or with an outcome.
CELLS = [0, 4, -4, 2.5, "a", "failed", "ok", "timeout", "x,y", (4, 5), ()]
JSON = [
    *CELLS, "4", "4.0", 4.0, "", "nil", True, False, 1, 2**70, 1e-7, 'é😀\n"\\;}',
    ("4", 5), ((4,), 5),
    MapValue.of(["a", "b"], [1, 2]), MapValue.of(["a", "b"], [2, 1]), (("a", 1), ("b", 2)),
]  # fmt: skip
EDN = [
    *JSON, Keyword("a"), Symbol("a"), Character("a"), Keyword("a#b"), Keyword("a#c"),
    Decimal("1.000000000000000001"), Decimal("1.000000000000000002"), SetValue.of([4, 5]),
    SetValue.of([1, 1.0, True]), MapValue.of([Keyword("a"), "a"], [1, 2]), Tagged("my/tag", "a"),
    MapValue.of([MapValue.of([1], [2])], [3]), (Keyword("a"), Keyword("a")),
]  # fmt: skip
Writer = Callable[[Sequence[Op]], str]
FORMATS: dict[Writer, list[Any]] = {
    written.edn: EDN,
    written.edn_vector: EDN,
    written.log: EDN,
    written.json_lines: JSON,
    written.json_array: JSON,
    written.json_calls: JSON,
    written.csv_calls: CELLS,
}


@pytest.fixture(autouse=True)
def small_blocks(monkeypatch: pytest.MonkeyPatch) -> None:
    """Shrink the parser's blocks, so that short files exercise the fast path."""
    for name in ("entry_reader.BLOCK", "entry_reader.SAMPLE", "encoding.BLOCK"):
        monkeypatch.setattr(f"happysim.histories.formats.{name}", 200)
    monkeypatch.setattr("happysim.histories.formats.delimited._ROWS", 4)


def drawn(random: Random, pool: Sequence[Any]) -> list[Op]:
    """Return calls on a register. In half of the histories, one read is replaced."""
    values, state = random.sample(pool, 4), None
    calls = [Op(0, "write", value, at * 10 - 50, at * 10 - 45) for at, value in enumerate(values)]
    state = values[-1]
    for at in range(1, 16):
        f = random.choice(["read", "read", "write", "cas"])
        outcome, new = random.choice(["ok"] * 6 + ["fail", "info"]), random.choice(values)
        is_pair = f == "cas" and pool is not CELLS
        f = "write" if f == "cas" and not is_pair else f
        value = None if f == "read" else (state, new) if is_pair else new
        result = state if f == "read" and outcome == "ok" else None
        calls.append(
            Op(at, f, value, at * 10, at * 10 + random.choice([5, 13, 27]), result, outcome)
        )
        if f != "read" and (outcome == "ok" or (outcome == "info" and random.random() < 0.5)):
            state = new
    if random.random() < 0.5:
        calls.append(Op(99, "read", None, 500, 501, random.choice(values)))
    return [each._replace(start=each.start + 100, end=each.end + 100) for each in calls]


def expected(calls: Sequence[Op]) -> History:
    made = []
    for each in calls:
        operation = Read() if each.f == "read" else Write(each.value)
        operation = Cas(*each.value) if each.f == "cas" else operation
        end = each.end if each.outcome == "ok" else None
        if each.outcome != "fail":
            made.append(
                (str(each.client), operation, each.start, end, each.f == "cas" or each.result)
            )
    return History.timed(made)


@pytest.mark.parametrize("write", FORMATS)
def test_a_history_is_read_back_as_it_was_written(write: Writer) -> None:
    verdicts = set()
    for seed in range(sized(12, 70)):
        calls = drawn(Random(seed), FORMATS[write])
        found = contents_of(table_of(write(calls), (), Limits()), Reading(), Limits()).recording
        assert freeze(tuple(found.values)) == freeze(tuple(each.value for each in calls)), seed
        history = FileHistory.of(found).history
        assert history == expected(calls), seed
        verdict = linearize(history, CasRegister()).holds
        assert verdict == linearize(expected(calls), CasRegister()).holds
        verdicts.add(verdict)
    assert verdicts == {True, False}


@pytest.mark.parametrize(
    "write", [slow_case(written.edn), written.json_lines, slow_case(written.json_array)]
)
def test_the_fast_path_agrees_with_the_general_parser_on_damaged_files(
    write: Writer, monkeypatch: pytest.MonkeyPatch
) -> None:
    def outcome(text: str) -> Any:
        try:
            table = table_of(text, (), Limits())
        except FileError as error:
            return str(error)
        return table.lines, {name: freeze(tuple(each)) for name, each in table.columns.items()}

    fast, taken = EntryReader._add_block, list[bool]()
    for seed in range(sized(12, 70)):
        random = Random(seed)
        text = write(drawn(random, [1, 22, 2.5, None, "a", (1, (2,)), "]"]))
        at = random.randrange(len(text))
        noise = random.choice([*'"[]{};\\\n 0-.', "", "#_", "\n#_\n", "nil", "null"])
        text = text[:at] + noise + text[at + random.randrange(2) :]
        monkeypatch.setattr(EntryReader, "_add_block", lambda *_: False)
        general = outcome(text)
        monkeypatch.setattr(
            EntryReader, "_add_block", lambda *x: taken.append(fast(*x)) or taken[-1]
        )
        assert outcome(text) == general, seed
    assert sum(taken) > len(taken) / 2
