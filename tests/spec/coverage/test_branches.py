"""Branch coverage from traced lines."""

from __future__ import annotations

import textwrap
from typing import Any

import pytest

from happysim.spec.coverage.branches import branches, tracing

IF = "if x:\n    y = 1"
LONG = "if (\n    x\n    and all(n for n in [1])\n):\n    y = 1\ny = 2"
MATCH = "match x:\n    case 0:\n        y = 1\n    case _:\n        y = 2"
TRY = "try:\n    1 / x\nexcept ZeroDivisionError:\n    y = 1"


@pytest.mark.parametrize(
    ("body", "values", "missed"),
    [
        (IF, [0], ["2 is never true"]),
        (IF, [1], ["2 is never false"]),
        (IF, [0, 1], []),
        (IF, [], []),
        (LONG, [1], ["2 is never false"]),
        (LONG, [0, 1], []),
        ("if x > 1:\n    pass\nelif x:\n    pass", [2, 0], ["4 is never true"]),
        ("for n in x:\n    if n:\n        continue", [[1, 1]], ["3 is never false"]),
        ("for n in x:\n    if n:\n        continue", [[1, 0]], []),
        ("while x:\n    x -= 1", [0], ["2 is never true"]),
        (MATCH, [0], ["5 never matches"]),
        (TRY, [1], ["4 never catches anything"]),
        (TRY, [0], []),
        ("if x:\n    raise ValueError", [0], []),
        ("if x: y = 1", [0], []),
    ],
)
def test_exactly_these_branches_are_missed(body: str, values: list[Any], missed: list[str]) -> None:
    source, names = f"def f(x):\n{textwrap.indent(body, '    ')}", dict[str, Any]()
    exec(compile(source, "f.py", "exec"), names)
    with tracing("f.py".__eq__) as traced:
        for value in values:
            names["f"](value)
    found = branches(source, traced.get("f.py", {}))
    assert [f"{each.line} {each.never}" for each in found if not each.is_taken] == missed
