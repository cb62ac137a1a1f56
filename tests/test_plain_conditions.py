"""The package writes a condition as `if`, not as a multiplication by a boolean."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

PACKAGE = Path(__file__).resolve().parents[1] / "happysim"
# Without types, only these operands are evidently booleans.
NAMED = r"(?:bool|any|all|isinstance)\(|\(not |(?:\w+\.)*_?(?:is|has|can|may)_\w"
TERM = r"(?:(?! if )[^()]|\([^()]*\))+"
COMPARED = rf"\({TERM} (?:[=!<>]=|<|>|in|is) {TERM}\)"
BY_BOOLEAN = re.compile(rf" \*=? (?:{NAMED}|{COMPARED})")


@pytest.mark.parametrize(
    ("line", "is_by_boolean"),
    [
        ("notes += [note] * bool(notes)", True),
        ("text = 's' * (len(runs) != 1)", True),
        ("runs *= self.is_default or other", True),
        ("work = cost * (not seen)", True),
        ("work = cost * (2 if kind in slow else 1)", False),
        ("work = cost * (runs >> 1)", False),
    ],
)
def test_the_pattern(line: str, is_by_boolean: bool) -> None:
    assert bool(BY_BOOLEAN.search(line)) == is_by_boolean


def test_nothing_is_multiplied_by_a_boolean() -> None:
    found = [
        f"{path.relative_to(PACKAGE)}:{number}: {line.strip()}"
        for path in sorted(PACKAGE.rglob("*.py"))
        for number, line in enumerate(path.read_text(encoding="utf-8").splitlines(), 1)
        if " *" in line and BY_BOOLEAN.search(line)
    ]
    assert not found, "use `if` or a conditional expression in:\n" + "\n".join(found)
