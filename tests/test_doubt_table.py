"""The table of docs/doubts.md has a row for each doubt, with the line that answers it."""

from __future__ import annotations

import ast
import re
from collections import Counter
from pathlib import Path

from happysim.model.waivers import DOUBTS, accepts_a_doubt

ROOT = Path(__file__).resolve().parents[1]
PACKAGE = ROOT / "happysim"

# These words permit a side effect, and so also accept the doubts about it.
SIDE_EFFECTS = {"state", "time"}

# For each call of `doubt` without a `waiver`, a part of the answer in its row.
FIXES = {
    "front/reporting/replay_text.py": ["`happysim shrink --update TRACE`"],
    "model/adoption/connected_clock.py": ["`time.time()` in its constructor"],
    "model/alterations.py": ["return a value, or None"],
    "programs/schedulers/search/nontermination.py": ["`daemon=True`"],
    "search/stages/beyond_bound.py": ["a wider `within`"],
    "search/stages/fault_limits.py": ["`Faults(start_crashes=False)`"],
    "search/stages/finer_search.py": ["`preemptions=0`"],
    "search/stages/users_may_stop.py": ['`unfair("write")`'],
    "search/vacuity/notes.py": ["Run without it"],
    "search/vacuity/unheard_broadcasts.py": ["`to=`"],
    "search/vacuity/unused_methods.py": ["`class User(Node, client=True)`"],
    "sim/run_series.py": ["a sleep before each retry"],
    "spec/evidence_rule.py": ["if the suite has `allows=`"],
    "spec/missed_calls.py": ["`client=True` or `client=False`"],
    "suites/crdts/laws.py": ["an accessor that returns plain data"],
    "suites/crdts/strategy.py": ["`rejects=`", "arguments that take effect"],
    "worlds/tables/busy_loops.py": ["a delay, or `host.until`"],
}


def rows() -> list[tuple[str, str]]:
    """Return each doubt of the table with its answer."""
    page = (ROOT / "docs" / "doubts.md").read_text(encoding="utf-8")
    _, table = page.split("|---|---|\n")
    cells = re.findall(r"(?m)^\| (.*?) \|(.*)\|$", table)
    return [(doubt, answer.strip()) for doubt, answer in cells if not doubt.startswith("**")]


def listed_words() -> set[str]:
    return {word for _, answer in rows() for word in re.findall(r'`"(.*?)"`', answer)}


def kind_of(word: str) -> str:
    return word.partition(":")[0]


def count_doubts_without_a_word(source: str) -> int:
    if "doubt(" not in source:
        return 0
    count = 0
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Call(func=ast.Name(id="doubt"), keywords=keywords):
                count += all(keyword.arg != "waiver" for keyword in keywords)
    return count


def test_each_row_has_an_answer() -> None:
    assert [doubt for doubt, answer in rows() if not answer] == []


def test_each_word_that_accepts_a_doubt_has_a_row() -> None:
    listed = {kind_of(word) for word in listed_words()}
    assert [word for word in DOUBTS if kind_of(word) not in listed] == []


def test_each_listed_word_accepts_a_doubt() -> None:
    others = {kind_of(word) for word in listed_words() if not accepts_a_doubt(word)}
    assert others == SIDE_EFFECTS


def test_each_doubt_without_a_word_has_a_row() -> None:
    found: Counter[str] = Counter()
    for path in PACKAGE.rglob("*.py"):
        source = path.read_text(encoding="utf-8")
        found[path.relative_to(PACKAGE).as_posix()] = count_doubts_without_a_word(source)
    expected = Counter({module: len(fixes) for module, fixes in FIXES.items()})
    assert +found == expected, "give each doubt a row in docs/doubts.md, and list it in FIXES"

    answers = "\n".join(answer for _, answer in rows())
    assert [fix for fixes in FIXES.values() for fix in fixes if fix not in answers] == []
