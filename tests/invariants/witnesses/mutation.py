"""Draws mutants of a design, with the operators of `happysim mutate`."""

from __future__ import annotations

import ast
import random
from functools import cache
from itertools import pairwise

from happysim.front.commands.mutate.mutants import Mutant, mutants
from happysim.front.commands.mutate.protocol_bugs import Bug, bug_of, protocol_bugs

# Lines about a ghost belong to the witness. A counter such as `requests_left` bounds the search.
_WORDS_OF_FIXED_LINES = ("ghost", "_left")


def draw_mutant(source: str, generator: random.Random, most_edits: int) -> str:
    """Return `source` with up to `most_edits` edits that do not overlap."""
    while True:
        edits = generator.sample(_edits(source), generator.randint(1, most_edits))
        edits.sort(key=lambda edit: edit.start)
        if all(first.end <= second.start for first, second in pairwise(edits)):
            break
    for edit in reversed(edits):
        source = edit.source(source)
    return source


@cache
def _edits(source: str) -> list[Mutant]:
    """Return the edits of methods, and those that make a durable field volatile."""
    allowed = _lines_of_methods(source)
    for number, line in enumerate(source.splitlines(), start=1):
        if any(word in line for word in _WORDS_OF_FIXED_LINES):
            allowed.discard(number)
    found = {}
    for edit in [*mutants(source, assignments=True), *protocol_bugs(source)]:
        if edit.line in allowed or bug_of(edit) is Bug.FORGOTTEN_FIELD:
            found[edit.edit] = edit
    return list(found.values())


def _lines_of_methods(source: str) -> set[int]:
    lines: set[int] = set()
    classes = [node for node in ast.parse(source).body if isinstance(node, ast.ClassDef)]
    for node in classes:
        for member in node.body:
            if isinstance(member, ast.FunctionDef | ast.AsyncFunctionDef):
                first = min(part.lineno for part in [member, *member.decorator_list])
                lines.update(range(first, member.end_lineno + 1))
    return lines
