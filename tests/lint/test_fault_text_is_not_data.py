"""Only `model/fault_text.py` takes a fault's text apart. Other code reads `Choice.fault`."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator

import pytest

from happysim.sim.replay.guided import GuidedSimulation
from happysim.sim.replay.replayer import Replayer
from happysim.sim.scripted import ScriptedSimulation
from tests.lint.sources import parse_parts_with
from tests.lint.test_text_is_not_data import MATCHING, PACKAGE

STEP_TEXT = re.compile(r"(.*\.)?(what|crashing)|str\((.*\.)?(what|choice)\)")
# Whatever its variable is called, a text that is searched for one of these is that of a fault.
FAULT_WORDS = re.compile(
    r"""["'](?: \| | -> |,? but for |losing | tearing | ?is (slow|quick|recorded)| ?comes again"""
    r"""|wiped|has room|wall by|at sync)"""
)
WORDS = re.compile(
    rf"what(?:[.,)\[]| [=!]=| in | not in |:?\n)|\.crashing|choice\)\.|{FAULT_WORDS.pattern}"
)
CLIENT_TIMERS = {"sleep", "timeout"}
REGEX_METHODS = {"match", "fullmatch", "search", "findall", "finditer", "sub"}
# These functions read the text of other steps: of a message, a call, a timer or an action.
OF_OTHER_STEPS = {
    "conformance/check.py:_guard_text",
    "conformance/matching.py:_names_of",
    "model/choice.py:_parts_of",
    "model/choice.py:_text",
    "search/liveness/hot_runs.py:only_suspected",
    "search/liveness/renamed_calls.py:of_step",
    "search/timing/plans.py:_timer",
    "sim/replay/guide.py:call_number",
    "suites/implementations/planned_picker.py:_calls_to",
    "trace/divergence/plan_edits.py:_counterparts",
    "trace/divergence/plan_edits.py:other_roles",
    "trace/divergence/similarity.py:action_of",
    "trace/divergence/stale_names.py:_processes",
    "trace/divergence/stale_names.py:stale_name",
    "trace/file/spelling.py:canonical_choice",
    "trace/timed/order_edits.py:operations",
    # These treat the text of any step alike, and give it no meaning.
    "trace/file/spelling.py:_plain",
    "trace/render/dependencies.py:frequencies",
    "trace/render/dependencies.py:turning_points",
    "worlds/omitted_wakes.py:_has_step",
    "worlds/step_lookup.py:_starts_with",
}


def takes_text_apart(node: ast.AST) -> bool:
    match node:
        case ast.Call(func=ast.Attribute(value=text, attr=method)) if method in MATCHING:
            texts, sought = [text], node.args
        case ast.Call(func=ast.Attribute(attr=method)) if method in REGEX_METHODS:
            texts, sought = node.args, node.args
        case ast.Subscript(value=text, slice=ast.Slice()):
            texts, sought = [text], []
        case ast.Compare():
            texts = [node.left, *node.comparators]
            parts = (part for side in texts for part in getattr(side, "elts", [side]))
            sought = [part for part in parts if isinstance(part, ast.Constant) and part.value]
            if all(part.value in CLIENT_TIMERS for part in sought):
                return False
            if isinstance(node.left, ast.Name):  # Many other variables are called `what`.
                texts = node.comparators
        case _:
            return False
    if any(STEP_TEXT.fullmatch(ast.unparse(text)) for text in texts):
        return True
    return any(FAULT_WORDS.match(ast.unparse(part)) for part in sought)


def parsers_in(source: str) -> Iterator[str]:
    """Yield the name of each function in `source` that takes the text of a step apart."""
    marked = {source.count("\n", 0, found.start()) + 1 for found in WORDS.finditer(source)}
    waiting = [("", node) for node in parse_parts_with(WORDS, source).body] if marked else []
    while waiting:
        function, node = waiting.pop()
        if hasattr(node, "lineno") and marked.isdisjoint(range(node.lineno, node.end_lineno + 1)):
            continue
        if isinstance(node, ast.FunctionDef):
            function = node.name
        if takes_text_apart(node):
            yield function
        waiting += [(function, child) for child in ast.iter_child_nodes(node)]


def test_only_the_parser_takes_the_text_of_a_fault_apart():
    found = {
        f"{name}:{function}"
        for path in PACKAGE.rglob("*.py")
        if (name := path.relative_to(PACKAGE).as_posix()) != "model/fault_text.py"
        for function in parsers_in(path.read_text(encoding="utf-8"))
    }
    assert not found - OF_OTHER_STEPS, "read `Choice.fault`, or list a reader of other steps above"


@pytest.mark.parametrize(
    "expression",
    [
        'choice.what == "full"',
        'choice.what in ("stale", "lies")',
        'choice.what.removesuffix(" s")',
        '"sync" in choice.crashing',
        "PATTERN.findall(step.choice.what)",
        "choice.what[3:]",
        'text.split(" | ")',
    ],
)
def test_the_scan_finds_such_a_parser(expression):
    assert list(parsers_in(f"def read(): return {expression}\n")) == ["read"]


def test_both_replays_share_one_apply():
    assert ScriptedSimulation.apply is GuidedSimulation.apply is Replayer.apply
