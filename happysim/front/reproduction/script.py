"""Assembles the script for a run, and checks that it ends in the same state without happysim."""

from __future__ import annotations

import ast
import inspect
from collections.abc import Sequence
from itertools import product

from happysim.content.plain_text import plain
from happysim.content.reachability import reachable_from
from happysim.front.reproduction import helpers
from happysim.front.reproduction.patches import Patches, preamble
from happysim.front.reproduction.recording import CLOCKS, DATES, Recorder
from happysim.front.reproduction.statements import Statements
from happysim.front.reproduction.syntax import cannot_express, names_in
from happysim.front.reproduction.trial import Script
from happysim.sandbox.virtual_system import UPTIME_NS, WALL_START_NS
from happysim.search.schedule import Run
from happysim.spec.scenario import Scenario
from happysim.trace.render.tracebacks import outcome_of

_HEADER = '"""Repeats one run with plain calls, and prints the changes of each step."""'
# The script must not depend on the order of a set, so it is tried with several hash seeds.
_HASH_SEEDS = ("1", "2", "3")
# If it fails, these show whether that order is the reason.
_MORE_HASH_SEEDS = (*_HASH_SEEDS, "4", "5", "6")
_MOVE_SETUP = "move that to a module that does not import happysim, and import it first"


def python_script(
    run: Run, scenario: Scenario, *, title: str, ending: str = "broken", homes: Sequence[str] = ()
) -> str:
    """Return a script that repeats the calls of `run` on its adopted objects, without happysim.

    `run` starts in an initial state of `scenario`. `ending` is "broken", or "reached" for a
    witness. `homes` names the modules that declare the property, whose patches of libraries are
    copied. Raises `TraceError` if no script reaches the last state of `run`.
    """
    recorder = Recorder()
    recorder.record(run, scenario)
    definitions = _helper_definitions()
    recorded = ": ".join(filter(None, outcome_of(run, ending) or ()))
    outcome = f"The last state, recorded as {recorded}" if recorded else "The last state"
    patches = Patches([*homes, scenario.function.__module__])
    # A statement that only looks like a patch may fail in a script, which may not need it.
    choices = [patches, Patches(())] if patches.found else [patches]
    problem = ""
    for kept, reuses_results in product(choices, (True, False)):
        written = Statements(run, recorder, definitions, kept, reuses_results)
        script = _assembled(written, definitions, kept, title, outcome, scenario)
        differences = (script.difference(seed) for seed in _HASH_SEEDS)
        if not (difference := next(filter(None, differences), "")):
            return script.source
        if kept is patches and not reuses_results:
            problem = f"without happysim, {plain(difference)}. {_advice(script, patches)}"
    raise cannot_express(problem)


def _advice(script: Script, patches: Patches) -> str:
    """Return what may explain that `script` ends differently, and what to do about it."""
    if patches.left_out:
        places = "; ".join(map(str, patches.left_out))
        return f"It lacks a statement that cannot be copied ({places}); {_MOVE_SETUP}"
    if not all(script.difference(seed) for seed in _MORE_HASH_SEEDS):
        return "With another hash seed it ends as recorded; sort the set that the object iterates"
    return (
        f"If the library needs a set-up that the script lacks, {_MOVE_SETUP}. If a handler changes "
        "a part of the object directly, use adopt.call(object, function)"
    )


def _helper_definitions() -> dict[str, str]:
    """Return the source of each import, variable and function of `helpers`, by its name."""
    source, found = inspect.getsource(helpers), dict[str, str]()
    for node in ast.parse(source).body:
        if isinstance(node, ast.Import | ast.ImportFrom):
            start = f"from {node.module} " if isinstance(node, ast.ImportFrom) else ""
            found |= {each.name: f"{start}import {each.name}" for each in node.names}
        elif isinstance(node, ast.FunctionDef):
            found[node.name] = f"\n\n{ast.unparse(_without_annotations(node))}"
        elif isinstance(node, ast.AnnAssign):
            found[ast.unparse(node.target)] = ast.unparse(
                ast.Assign([node.target], node.value, lineno=0)  # type: ignore[arg-type]
            )
    return found


def _without_annotations(function: ast.FunctionDef) -> ast.FunctionDef:
    for node in ast.walk(function):
        if isinstance(node, ast.arg):
            node.annotation = None
        elif isinstance(node, ast.FunctionDef):
            node.returns = None
    return function


def _assembled(
    written: Statements,
    definitions: dict[str, str],
    kept: Patches,
    title: str,
    outcome: str,
    scenario: Scenario,
) -> Script:
    monotonic = WALL_START_NS if scenario.has_old_clocks else UPTIME_NS
    clock = f"replay_clock({WALL_START_NS:_}, {monotonic:_})"
    patches = [clock] if written.intercepted & CLOCKS else []
    if written.intercepted & DATES:
        patches.append("replay_dates()")
    if drawn := sorted(written.intercepted - CLOCKS):
        if "os.urandom" in drawn:
            drawn.append("random._urandom")
        patches.append(f"replay_draws({', '.join(map(repr, drawn))})")
    body = [
        f"print({plain(title)!r})",
        f"watched = {list(written.variables.values())!r}",
        *(line for statement in written.statements for line in statement.lines()),
        f"\nend({plain(outcome)!r})",
    ]
    # The clock and the draws are replaced first, because a library may bind them on import.
    parts = ["\n".join(patches), *preamble(written.expressions, written.patches, kept.imported)]
    own = "\n\n\n".join(filter(None, [*parts, "\n".join(body)]))
    reads = {name: names_in(ast.parse(source)) for name, source in definitions.items()}
    used = reachable_from(names_in(ast.parse(own)), reads)
    prelude = "\n".join(source for name, source in definitions.items() if name in used)
    start = f"{_HEADER}\n\n{prelude}\n\n\n"
    return Script(start + own, start.count("\n"), written)
