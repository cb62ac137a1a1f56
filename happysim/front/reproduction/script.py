"""Assembles the script for a run, and checks that it ends in the same state without happysim."""

from __future__ import annotations

import ast
import inspect
import json
import os
import subprocess
import sys
from pathlib import Path
from types import ModuleType

from happysim.content.plain_text import plain
from happysim.front.reproduction import helpers
from happysim.front.reproduction.recording import CLOCKS, DATES, Recorder
from happysim.front.reproduction.statements import Statements
from happysim.front.reproduction.syntax import cannot_express, names_in
from happysim.sandbox.virtual_system import WALL_START_NS
from happysim.search.schedule import Run
from happysim.spec.scenario import Scenario
from happysim.trace.render.tracebacks import outcome_of

_HEADER = '"""Repeats one run with plain calls, and prints the changes of each step."""'
# The script must not depend on the order of a set, so it is tried with several hash seeds.
_HASH_SEEDS = ("1", "2", "3")
_SECONDS_MAX = 120
_RUNNER = """
import io, json, sys, types
source, out, sys.stdout, raised = sys.stdin.buffer.read(), sys.stdout, io.StringIO(), ["", ""]
sys.modules["happysim"] = None
main = sys.modules["__main__"] = types.ModuleType("__main__")
try:
    exec(compile(source, "script", "exec"), vars(main))
except BaseException as error:
    raised = [type(error).__name__, str(error)]
out.write("\\n" + json.dumps([raised, main.states()]))
"""


def python_script(run: Run, scenario: Scenario, *, title: str, ending: str = "broken") -> str:
    """Return a script that repeats the calls of `run` on its adopted objects, without happysim.

    `run` starts in an initial state of `scenario`. `ending` is "broken", or "reached" for a
    witness. Raises `TraceError` if no script reaches the last state of `run`.
    """
    recorder = Recorder()
    recorder.record(run, scenario)
    definitions = _helper_definitions()
    recorded = ": ".join(filter(None, outcome_of(run, ending) or ()))
    outcome = f"The last state, recorded as {recorded}" if recorded else "The last state"
    for reuses_results in (True, False):
        written = Statements(run, recorder, definitions, reuses_results)
        script = _assembled(written, definitions, title, outcome)
        differences = (_difference(script, written, seed) for seed in _HASH_SEEDS)
        if not (difference := next(filter(None, differences), "")):
            return script
    raise cannot_express(
        f"without happysim, {plain(difference)}. The object may depend on the order of a set, on "
        "an address, or on a change that a handler made to one of its parts directly; sort the "
        "set, or make the change with adopt.call(object, function)"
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


def _assembled(written: Statements, definitions: dict[str, str], title: str, outcome: str) -> str:
    patches = [f"replay_clock({WALL_START_NS:_})"] * bool(written.intercepted & CLOCKS)
    patches += ["replay_dates()"] * bool(written.intercepted & DATES)
    if drawn := sorted(written.intercepted - CLOCKS):
        drawn += ["random._urandom"] * ("os.urandom" in drawn)
        patches.append(f"replay_draws({', '.join(map(repr, drawn))})")
    imports = [
        line if line.endswith(f" {name}") else f"{line} as {name}"
        for line, name in sorted(written.expressions.imports.items())
    ]
    body = [
        f"print({plain(title)!r})",
        f"watched = {list(written.variables.values())!r}",
        *(line for statement in written.statements for line in statement.lines()),
        f"\nend({plain(outcome)!r})",
    ]
    # The clock and the draws are replaced first, because a library may bind them on import.
    parts = ["\n".join(patches), "\n".join(imports), *written.expressions.definitions()]
    own = "\n\n\n".join(filter(None, [*parts, "\n".join(body)]))
    used, waiting = set[str](), [own]
    while waiting:
        names = definitions.keys() & set(names_in(ast.parse(waiting.pop()))) - used
        used |= names
        waiting += [definitions[name] for name in names]
    prelude = "\n".join(source for name, source in definitions.items() if name in used)
    return f"{_HEADER}\n\n{prelude}\n\n\n{own}"


def _difference(script: str, written: Statements, hash_seed: str) -> str:
    """Run `script` without happysim, and return how its end differs from the run's, or ""."""
    folders = [*map(_root_of, written.expressions.modules), *sys.path]
    path = os.pathsep.join(filter(None, folders))
    try:
        done = subprocess.run(
            [sys.executable, "-c", _RUNNER],
            input=script.encode(),
            capture_output=True,
            check=False,
            env={**os.environ, "PYTHONPATH": path, "PYTHONHASHSEED": hash_seed},
            timeout=_SECONDS_MAX,
        )
    except subprocess.TimeoutExpired:
        return f"the script does not end within {_SECONDS_MAX} seconds"
    if done.returncode:
        return f"the script fails: {done.stderr.decode(errors='replace').strip()[-200:]}"
    (raised, message), states = json.loads(done.stdout.splitlines()[-1])
    expected = "" if written.raised is None else type(written.raised).__name__
    if raised != expected:
        return (
            f"the script raises {raised}: {message:.200}"
            if raised
            else f"no call raises {expected}"
        )
    for name, text in () if written.has_raised else written.expected.items():
        if states.get(name) != text:
            return f"{name} ends as {states.get(name, 'unset'):.80}, and not as {text:.80}"
    return ""


def _root_of(module: ModuleType) -> str:
    """Return the folder from which `module` is imported, or "" if it is built in."""
    file = Path(getattr(module, "__file__", None) or "")
    depth = module.__name__.count(".") + (file.stem == "__init__")
    is_own = file.name and module.__name__.partition(".")[0] not in sys.stdlib_module_names
    return str(file.parents[depth]) if is_own and depth < len(file.parents) else ""
