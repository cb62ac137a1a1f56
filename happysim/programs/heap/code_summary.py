"""What a heap walk needs to know of a function's code. Each program's walk asks again."""

from __future__ import annotations

import dis
from functools import lru_cache
from types import CodeType
from typing import NamedTuple

from happysim.programs.heap.patches import assigned_paths
from happysim.sandbox.cpython import imports_in, names_in, nested_code


class CodeSummary(NamedTuple):
    """Facts about a code object and the code inside it."""

    # The global and attribute names, sorted.
    names: tuple[str, ...]
    # Those, and the variables of its closure.
    words: frozenset[str]
    # The dotted names that start at a global, and that it assigns to.
    assigned: tuple[tuple[str, ...], ...]
    has_imports: bool
    loads_id: bool


@lru_cache(maxsize=1 << 15)
def summary_of(code: CodeType) -> CodeSummary:
    """Return the summary of `code`. One cache has all facts, because code is slow to hash."""
    names = names_in(code)
    parts = list(nested_code(code))
    return CodeSummary(
        names=tuple(sorted(names)),
        words=names.union(code.co_freevars),
        assigned=tuple(path for part in parts for path in assigned_paths(part)),
        has_imports=bool(imports_in(code)),
        loads_id="id" in names and any(map(_loads_id, parts)),
    )


def _loads_id(code: CodeType) -> bool:
    """Return whether `code` uses the name `id` other than as an attribute."""
    steps = dis.get_instructions(code)
    return any(step.argval == "id" and "ATTR" not in step.opname for step in steps)
