"""Block coverage of the core, by probes that are written into a copy of its source.

A *block* is a run of statements in a function that no branch interrupts. Its probe sets one byte
of a shared file. A tracer would be several times slower, would miss child processes, and would
collide with the tracing that happysim does itself.
"""

from __future__ import annotations

import ast
from dataclasses import dataclass
from pathlib import Path

CORE = ("model", "step", "worlds", "spec", "search", "trace", "runner")

# Runs on `import happysim`. `_probes` is a builtin, because a global would be pickled with the
# functions that use it. `mmap` keeps a descriptor, which the sandbox would take for an open file.
_SETUP = """
import builtins, mmap, os

def share(path):
    with open(path, "r+b") as file, open(os.devnull) as null:
        kept = os.dup(file.fileno())
        os.close(kept)
        builtins._probes = mmap.mmap(file.fileno(), 0)
        os.dup2(null.fileno(), kept, inheritable=False)

if not hasattr(builtins, "_probes"):
    builtins._probes = bytearray({count})
    builtins._share_probes = share
    if os.path.exists(os.environ.get("PROBES_FILE", "")):
        share(os.environ["PROBES_FILE"])
"""
_BODIES = ("body", "orelse", "finalbody")
_FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef)


@dataclass(frozen=True)
class Block:
    """A block of `file`, in the function that is defined at line `function`."""

    file: str
    function: int
    lines: set[int]


def core_files(root: Path) -> list[str]:
    """Return the paths of the core's modules, relative to the checkout `root`."""
    paths = [path for name in CORE for path in (root / "happysim" / name).rglob("*.py")]
    return sorted(path.relative_to(root).as_posix() for path in paths)


def insert_probes(root: Path) -> list[Block]:
    """Rewrite the core below `root`, and return its blocks in the order of their probes."""
    blocks: list[Block] = []
    for file in core_files(root):
        tree = ast.parse((root / file).read_text())
        _Inserter(file, blocks).visit(tree, function=None)
        (root / file).write_text(ast.unparse(tree) + "\n")
    package = root / "happysim" / "__init__.py"
    setup = _SETUP.format(count=len(blocks))
    package.write_text(f"{package.read_text()}exec({setup!r}, {{}})\n")
    return blocks


class _Inserter:
    """Inserts the probes of one file, and appends their blocks to `blocks`."""

    def __init__(self, file: str, blocks: list[Block]) -> None:
        self.file = file
        self.blocks = blocks

    def visit(self, node: ast.AST, function: int | None) -> None:
        if isinstance(node, _FUNCTIONS):
            function = node.lineno
        for child in _nested(node):
            self.visit(child, function)
        if function is None:
            return
        for name in _BODIES:
            if statements := getattr(node, name, None):
                setattr(node, name, self.with_probes(statements, function))

    def with_probes(self, statements: list[ast.stmt], function: int) -> list[ast.stmt]:
        result: list[ast.stmt] = []
        block = None
        for statement in statements:
            if _is_docstring(statement):
                result.append(statement)
                continue
            if block is None:
                result += ast.parse(f"_probes[{len(self.blocks)}] = 1").body
                block = Block(self.file, function, set())
                self.blocks.append(block)
            result.append(statement)
            block.lines.update(_own_lines(statement))
            if _nested(statement):
                block = None
        return result


def _nested(node: ast.AST) -> list[ast.AST]:
    """Return the statements, `except` clauses and `case` clauses directly inside `node`."""
    kinds = (ast.stmt, ast.ExceptHandler, ast.match_case)
    return [child for child in ast.iter_child_nodes(node) if isinstance(child, kinds)]


def _own_lines(statement: ast.stmt) -> range:
    """Return the lines of `statement`. Those of a nested block belong to that block, too."""
    return range(statement.lineno, (statement.end_lineno or statement.lineno) + 1)


def _is_docstring(statement: ast.stmt) -> bool:
    return isinstance(statement, ast.Expr) and isinstance(statement.value, ast.Constant)
