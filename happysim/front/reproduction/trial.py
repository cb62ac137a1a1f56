"""Runs a script without happysim, and says how its end differs from that of the recorded run."""

from __future__ import annotations

import ast
import json
import os
import subprocess
import sys
import traceback
from pathlib import Path
from types import ModuleType
from typing import NamedTuple

from happysim.content.value_diff import common_length
from happysim.front.reproduction import recording, syntax
from happysim.front.reproduction.statements import Statements
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.sandbox.source_files import Function

_SECONDS_MAX = 120
# The characters that are shown before the first difference between two values.
_CONTEXT = 30
_SCRIPT = "script"
_RUNNER = """
import io, json, sys, traceback, types
source, out, sys.stdout, raised = sys.stdin.buffer.read(), sys.stdout, io.StringIO(), ["", "", []]
sys.modules["happysim"] = None
main = sys.modules["__main__"] = types.ModuleType("__main__")
try:
    exec(compile(source, "script", "exec"), vars(main))
except BaseException as error:
    frames = traceback.extract_tb(error.__traceback__)[1:]
    frames = [(it.filename, it.lineno, it.colno, it.name) for it in frames]
    raised = [type(error).__name__, str(error), frames]
out.write("\\n" + json.dumps([raised, main.states()]))
"""


class _Frame(NamedTuple):
    file: str
    line: int
    column: int | None
    function: str

    def __str__(self) -> str:
        line = f", line {self.line}" if self.file != _SCRIPT else ""
        return f"{Path(self.file).name}{line}, in {self.function}"


class Script(NamedTuple):
    """The `source` of a script, whose helpers take the first `helper_lines`, and its statements."""

    source: str
    helper_lines: int
    written: Statements

    def difference(self, hash_seed: str) -> str:
        """Run the script with `hash_seed`. Return how its end differs from the run's, or ""."""
        written = self.written
        folders = [*map(_root_of, written.expressions.modules), *sys.path]
        path = os.pathsep.join(filter(None, folders))
        try:
            done = subprocess.run(
                [sys.executable, "-c", _RUNNER],
                input=self.source.encode(),
                capture_output=True,
                check=False,
                env={**os.environ, "PYTHONPATH": path, "PYTHONHASHSEED": hash_seed},
                timeout=_SECONDS_MAX,
            )
        except subprocess.TimeoutExpired:
            return f"the script does not end within {_SECONDS_MAX} seconds"
        if done.returncode:
            return f"the script fails: {done.stderr.decode(errors='replace').strip()[-200:]}"
        (raised, message, frames), states = json.loads(done.stdout.splitlines()[-1])
        if raised:
            return self._other_exception(raised, message, [_Frame(*each) for each in frames])
        if written.raised is not None:
            return f"no call raises {type(written.raised).__name__}"
        if written.has_raised:
            return ""
        for name, text in written.expected.items():
            if (found := states.get(name, "unset")) != text:
                start = max(common_length(found, text) - _CONTEXT, 0)
                found, wanted = (f"...{each[start:]}" if start else each for each in (found, text))
                return f"{name} ends as {found:.80}, and not as {wanted:.80}"
        return ""

    def _other_exception(self, kind: str, message: str, frames: list[_Frame]) -> str:
        """Describe the script's exception, unless the run's has the same class, step and stack."""
        is_step = [each.startswith("step(") for each in self.source.split("\n")]
        step = sum(is_step[: frames[0].line]) if frames else 0
        when = f"at step {step}" if step else "before its first step"
        own = [it for it in frames if it.file != _SCRIPT or it.line > self.helper_lines]
        own = _compared(own)
        text = f"{when} the script raises {kind}: {message:.200}" + (f" ({own[-1]})" if own else "")
        error = self.written.raised
        if error is None:
            return text
        recorded = _compared(_frames_in_call(error))
        if (kind, step) != (type(error).__name__, sum(is_step)):
            return f"{text}, but the run raised {type(error).__name__} at step {sum(is_step)}"
        if isinstance(error, RecursionError):  # Where it is raised depends on the callers.
            return ""
        for mine, theirs in zip([*own, None], [*recorded, None], strict=False):
            if not self._is_same(mine, theirs):
                here, there = (f"through ({it})" if it else "no further" for it in (mine, theirs))
                return f"{text}, for another cause: its traceback goes {here}, the run's {there}"
        return ""

    def _is_same(self, mine: _Frame | None, theirs: _Frame | None) -> bool:
        if mine is None or theirs is None:
            return mine is theirs
        if mine.file != _SCRIPT:
            return (Path(mine.file).name, mine[1:]) == (Path(theirs.file).name, theirs[1:])
        return _position(ast.parse(self.source), mine) == _position(
            syntax.tree_of(theirs.file), theirs
        )


def _frames_in_call(error: BaseException) -> list[_Frame]:
    """Return the frames of `error` inside the recorded call, and not those of its handler."""
    found: list[_Frame] = []
    for each in traceback.extract_tb(error.__traceback__):
        frame = _Frame(each.filename, each.lineno or 0, each.colno, each.name)
        found = [] if each.filename == recording.__file__ and each.name == "ended" else found
        found.append(frame)
    return found


def _compared(frames: list[_Frame]) -> list[_Frame]:
    """Return the `frames` that both sides have. A script inlines lambdas, and replaces clocks."""
    skipped = Owner.ENGINE, Owner.PYTHON, Owner.GENERATED
    return [it for it in frames if it.function[0] != "<" and owner_of_file(it.file) not in skipped]


def _position(tree: ast.Module, frame: _Frame) -> int:
    """Return the index of the statement of `frame` in its function, which a copy preserves."""
    place = frame.line, sys.maxsize if frame.column is None else frame.column

    def holds(node: ast.AST) -> bool:
        return isinstance(node, ast.stmt) and syntax.holds(node, place)

    functions = [it for it in ast.walk(tree) if isinstance(it, Function) and holds(it)]
    statements = [e for it in functions[-1:] for e in ast.walk(it) if isinstance(e, ast.stmt)]
    return max((at for at, each in enumerate(statements) if holds(each)), default=-1)


def _root_of(module: ModuleType) -> str:
    """Return the folder from which `module` is imported, or "" if it is built in."""
    file = Path(getattr(module, "__file__", None) or "")
    depth = module.__name__.count(".") + (file.stem == "__init__")
    is_own = file.name and module.__name__.partition(".")[0] not in sys.stdlib_module_names
    return str(file.parents[depth]) if is_own and depth < len(file.parents) else ""
