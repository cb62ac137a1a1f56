"""A damaged trace is rejected in few words and little memory."""

from __future__ import annotations

import os
import tracemalloc
from collections.abc import Callable
from pathlib import Path

import pytest

from happysim.trace.divergence.impossible_steps import misspelling
from happysim.trace.file.format import TraceError
from happysim.trace.file.parser import loads
from happysim.trace.file.storage import read

TEXT = """happysim trace 2
property: lock:unfenced
scenario: lock:two_clients
found: shortest

world 2d94d988
deliver c1 -> lock Acquire(key='a') @ 8ad9da06
    lock.token = 1
end
"""
LONG_STRING, LONG_LIST = repr("x" * 300_000), repr([1] * 100_000)


def peak_mib(function: Callable[[], object]) -> float:
    tracemalloc.start()
    try:
        function()
        return tracemalloc.get_traced_memory()[1] / 2**20
    finally:
        tracemalloc.stop()


def rejection(path: Path) -> str:
    with pytest.raises(TraceError) as raised:
        read(path)
    return str(raised.value)


@pytest.mark.parametrize(
    ("part", "line"), [(TEXT, 1), ("found: shortest\n", 4), ("    lock.token = 1\n", 8)]
)
@pytest.mark.parametrize("base", ["", "||||||| base\n"])
def test_a_merge_conflict_is_named(part: str, line: int, base: str) -> None:
    conflict = f"<<<<<<< HEAD\n{part}{base}=======\n{part}>>>>>>> topic\n"
    with pytest.raises(TraceError, match=f"line {line}: .* merge conflict"):
        loads(TEXT.replace(part, conflict))


def test_a_misspelled_header_gets_one_suggestion() -> None:
    with pytest.raises(TraceError, match=r"line 4: .* did you mean `found: \.\.\.`\?$"):
        loads(TEXT.replace("found:", "fuond:"))


@pytest.mark.slow
@pytest.mark.parametrize("value", [LONG_STRING, LONG_LIST], ids=["string", "list"])
def test_a_long_step_takes_little_memory(value: str) -> None:
    text = TEXT.replace("'a'", value)
    assert peak_mib(lambda: misspelling(loads(text).steps[0].choice)) < 10


def test_a_huge_argument_is_rejected_without_being_parsed(tmp_path: Path) -> None:
    path = tmp_path / "a.trace"
    path.write_text(TEXT.replace("found: shortest", f"argument: sizes = {LONG_LIST}"))
    assert peak_mib(lambda: rejection(path)) < 10


def test_an_error_keeps_its_place_and_its_remedy() -> None:
    message = str(TraceError(f"a.trace, line 7: {LONG_STRING}; correct the line"))
    assert len(message) < 1000
    assert message.startswith("a.trace, line 7: ")
    assert message.endswith("; correct the line")


@pytest.mark.parametrize(("start", "said"), [(TEXT[:90], "zero bytes"), ("", "not a trace")])
def test_a_huge_file_is_not_loaded(tmp_path: Path, start: str, said: str) -> None:
    path = tmp_path / "a.trace"
    path.write_text(start)
    os.truncate(path, 64 << 20)
    assert peak_mib(lambda: rejection(path)) < 10
    assert said in rejection(path)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
def test_a_large_file_is_read_unless_it_is_truncated(tmp_path: Path, encoding: str) -> None:
    path, text = tmp_path / "a.trace", TEXT.replace("= 1", f"= {LONG_STRING * 4}")
    path.write_text(text, encoding=encoding)
    assert len(read(path).steps) == 1
    path.write_text(text[:-100], encoding=encoding)
    assert "truncated" in rejection(path)
