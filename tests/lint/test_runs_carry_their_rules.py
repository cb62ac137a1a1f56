"""Only the loaders of traces and of users' schedules infer the kind of a run from its steps."""

from __future__ import annotations

import ast
import re

from tests.lint.test_text_is_not_data import PACKAGE

LOADERS = {
    # Traces.
    "trace/file/format.py",
    "trace/file/rules.py",
    "trace/saved_steps.py",
    # Schedules, runs and verdicts that a user has written.
    "front/hypothesis_strategies.py",
    "front/web/explorer_model.py",
    "search/schedule.py",
    "search/strategies/replay.py",
    "smt/realise.py",
    "spec/run_rules.py",
    "spec/verdict.py",
}
INFERENCE = re.compile(
    r"\bkind_of_given\("
    r"|from happysim\.search\.schedule import .*\bfollow\b"
    r"|\]\.at is (not )?None"
    r"|\b(any|all)\(\w+\.at is (not )?None.* in [\w.]*(schedule|steps|given)"
)


def sources():
    for path in sorted(PACKAGE.rglob("*.py")):
        yield path.relative_to(PACKAGE).as_posix(), path.read_text(encoding="utf-8")


def lacks_kind(call, has_runs):
    """Return whether `call` makes a run, or a verdict with one, and does not state its kind."""
    name = getattr(call.func, "id", "")
    keywords = {keyword.arg for keyword in call.keywords}
    if name == "Run":
        return has_runs and "kind" not in keywords
    has_schedule = len(call.args) > 2 or keywords & {"schedule", "start"}
    return name in ("Broken", "Holds") and has_schedule and "run_kind" not in keywords


def test_only_loaders_infer_the_kind_of_a_run():
    assert {name for name, source in sources() if INFERENCE.search(source)} == LOADERS


def test_the_package_states_the_kind_of_each_run_that_it_makes():
    lacking = []
    for name, source in sources():
        if re.search(r"\b(Run|Broken|Holds)\(", source):
            has_runs = re.search(r"happysim\.search\.schedule import .*\bRun\b", source)
            calls = [node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.Call)]
            lacking += [name for call in calls if lacks_kind(call, has_runs)]
    # The debugger repeats a step that the user has passed to `World.step`.
    assert lacking == ["front/plugin/debugging.py"]
