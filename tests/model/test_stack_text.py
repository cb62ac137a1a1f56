"""The text of a stack starts in the user's code, and loses only the middle of long stretches."""

from __future__ import annotations

import sysconfig
from pathlib import Path

import pytest

from happysim.model.raised import Line, Stack
from happysim.model.stack_text import stack_lines

LIBRARY = "/venv/site-packages/pool/core.py"


def test_a_stack_has_its_own_source_lines_its_ending_and_its_causes(tmp_path, monkeypatch):
    (tmp_path / "shop.py").write_text("def buy():\n    pay()\n")
    monkeypatch.chdir(tmp_path)
    own = Line(str(Path.cwd() / "shop.py"), 2, "buy", is_own=True)
    library = Line(LIBRARY, 1, "run", is_own=False)
    standard = Line(f"{sysconfig.get_path('stdlib')}/json/decoder.py", 1, "decode", is_own=False)
    cause = Stack("caused by", (library, Line("/other/x.py", 7, "f", is_own=False)), "KeyError")
    stack = Stack("it raised", (library, own, own, standard), "1\n2\n3\n4\n5", (cause,))
    assert stack_lines([stack, Stack("idle", ()), stack]) == [
        "it raised (2 times):",
        "  shop.py:2, in buy (2 times)",
        "      pay()",
        "  json/decoder.py:1, in decode",
        "  1",
        "  2",
        "  3",
        "  4",
        "  caused by:",
        "    pool/core.py:1, in run",
        "    /other/x.py:7, in f",
        "    KeyError",
        "idle:",
    ]


@pytest.mark.parametrize(
    ("is_own", "is_blocked", "half"), [(False, False, 4), (False, True, 15), (True, False, 15)]
)
def test_a_stretch_loses_its_middle_once_that_saves_a_line(is_own, is_blocked, half):
    def shown(count):
        lines = tuple(Line(LIBRARY, number, "f", is_own) for number in range(count))
        return stack_lines([Stack("task", lines, is_blocked=is_blocked)])[1:]

    texts = [f"  pool/core.py:{number}, in f" for number in range(2 * half + 2)]
    assert shown(2 * half + 1) == texts[:-1]
    assert shown(2 * half + 2) == [*texts[:half], "  ... 2 more frames", *texts[-half:]]


def test_twelve_stacks_are_shown_and_the_others_counted():
    stacks = [Stack(f"task {number}", ()) for number in range(14)]
    titles = [f"task {number}:" for number in range(12)]
    assert stack_lines(stacks[:12]) == titles
    assert stack_lines(stacks) == [*titles, "and 2 more"]
