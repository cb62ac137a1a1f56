"""Loads a mutant in place of its file, with probes that record which statements run.

Probes, unlike `sys.settrace`, also work in the threads of programs, which have a trace function of
their own. The source file is never written, and no bytecode of a mutant is kept.
"""

from __future__ import annotations

import ast
import builtins
import zlib
from array import array
from collections import Counter
from dataclasses import dataclass
from importlib.machinery import SourceFileLoader
from pathlib import Path
from types import CodeType

from happysim.front.commands.mutate.syntax import Function
from happysim.sandbox.loaded_sources import SUBSTITUTED_TREES

_PROBE = "__happysim_ran__"
_LINES_PER_CHECKSUM = 256
# The line of each statement that has run since the last `take_path`.
_RAN = array("I")


@dataclass(frozen=True)
class CodePath:
    """The statements that ran in a search.

    Attributes:
        counts: By line, how often its statement ran.
        checksums: Of each full block of the sequence of lines, so that two paths can be compared
            even if a time limit has cut them at different points.
    """

    counts: Counter[int]
    checksums: tuple[int, ...]

    def begins_like(self, other: CodePath) -> bool:
        """Return whether this path and `other` are equal for as long as both go on."""
        length = min(len(self.checksums), len(other.checksums))
        return length > 0 and self.checksums[:length] == other.checksums[:length]


def take_path() -> CodePath:
    """Return the statements that have run since the last call."""
    ends = range(_LINES_PER_CHECKSUM, len(_RAN) + 1, _LINES_PER_CHECKSUM)
    checksums = tuple(zlib.crc32(_RAN[end - _LINES_PER_CHECKSUM : end]) for end in ends)
    path = CodePath(Counter(_RAN), checksums)
    del _RAN[:]
    return path


def substitute(file: Path, source: str, *, probes: bool = False) -> list[str]:
    """Make later imports of `file` load `source` instead, with `probes` for `take_path`.

    Returns a list that collects the module name of each such import.
    """
    usual, imported = SourceFileLoader.get_code, []

    def get_code(loader: SourceFileLoader, name: str) -> CodeType | None:
        if Path(loader.path).resolve() != file.resolve():
            return usual(loader, name)
        imported.append(name)
        tree = ast.parse(source, str(file))
        if probes:
            _add_probes(tree, is_in_function=False)
        SUBSTITUTED_TREES[str(file)] = tree
        return compile(tree, str(file), "exec", dont_inherit=True)

    if probes:
        # As a builtin, it is no part of the state of the module or of a program.
        setattr(builtins, _PROBE, _RAN.append)
    SourceFileLoader.get_code = get_code  # type: ignore[method-assign, assignment]
    return imported


def _add_probes(node: ast.AST, is_in_function: bool) -> None:
    """Put a probe before each statement of the functions in the tree `node`."""
    is_in_function |= isinstance(node, Function)
    for child in ast.iter_child_nodes(node):
        _add_probes(child, is_in_function)
    if not is_in_function:
        return
    for name, block in ast.iter_fields(node):
        if isinstance(block, list) and block and isinstance(block[0], ast.stmt):
            setattr(node, name, [part for statement in block for part in _probed(statement)])


def _probed(statement: ast.stmt) -> list[ast.stmt]:
    if isinstance(statement, ast.Expr) and isinstance(statement.value, ast.Constant):
        return [statement]  # A docstring must stay first.
    line = statement.lineno
    probe = ast.Expr(ast.Call(ast.Name(_PROBE, ast.Load()), [ast.Constant(line)], []))
    probe.lineno = probe.end_lineno = line
    probe.col_offset = probe.end_col_offset = statement.col_offset
    return [ast.fix_missing_locations(probe), statement]
