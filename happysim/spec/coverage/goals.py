"""Builds the items (goals) of a coverage report from node classes and traced lines."""

from __future__ import annotations

import inspect
import os
from collections.abc import Callable, Iterator
from functools import cache
from pathlib import Path
from typing import Any

from happysim.model.handlers import users_name
from happysim.sandbox.ownership import Owner, Ownership, owner_of_file
from happysim.sandbox.source_files import source_of
from happysim.spec.coverage import Goal
from happysim.spec.coverage.branches import Arcs, branches
from happysim.step.process import NodeProcess
from happysim.worlds.tables.tables import Tables

_PACKAGE = f"{Path(__file__).parents[2]}{os.sep}"

# Goals, each with the reasons why it was not covered.
Lacks = Iterator[tuple[Goal, tuple[str, ...]]]


def node_classes(tables: Tables) -> Iterator[tuple[int, NodeProcess]]:
    """Yield each node's index with the `NodeProcess` of each of its classes, including upgrades."""
    for slot, process in enumerate(tables.processes):
        if isinstance(process, NodeProcess):
            yield from ((slot, each) for each in process.versions)


def home_of_handler(kind: type, name: str) -> tuple[str, str, int]:
    """Return the title, file and line of the handler `name` of `kind`, skipping our wrappers."""
    for base in kind.__mro__:
        method: Any = vars(base).get(name)
        code = getattr(inspect.unwrap(method), "__code__", None)
        if code is not None and not _is_engine(code.co_filename):
            return f"{base.__name__}.{users_name(name)}", code.co_filename, code.co_firstlineno
    if not users_name(name):  # It ends waits, and is named for its event, as in `(answer)`.
        return f"{kind.__name__}'s handling of each {name.strip('()')}", _PACKAGE, 0
    return users_name(name), _PACKAGE, 0


def _is_engine(file: str) -> bool:
    return owner_of_file(file) is Owner.ENGINE


def _shown(file: str) -> str:
    return file.removeprefix(f"{Path.cwd()}{os.sep}").replace(_PACKAGE, f"happysim{os.sep}")


def handler_goal(owner: type, kind: str, handler: str, what: str, stages: dict[str, bool]) -> Lacks:
    """Yield the coverage item for `handler` of the class `owner`, unless the engine defines it.

    `stages` maps a message such as "never arrives" to whether that event did happen.
    """
    title, file, line = home_of_handler(owner, handler)
    if not _is_engine(file):
        lacks = tuple(never for never, happened in stages.items() if not happened)
        subject = what if users_name(handler) == handler else "its request"
        yield Goal(kind, _shown(file), line, f"{title}: {subject}"), lacks


def traced_files(ownership: Ownership) -> Callable[[str], bool]:
    """Return a test for the files whose branches count: the user's, and shipped protocols."""

    @cache
    def is_wanted(file: str) -> bool:
        has_source = not file.startswith("<")
        return has_source and ownership.of_file(file) in (Owner.USER, Owner.PROTOCOL)

    return is_wanted


def branch_goals(traced: dict[str, Arcs]) -> Lacks:
    """Yield a coverage item for each branch of the functions that ran, according to `traced`."""
    for file, arcs in traced.items():
        for branch in branches(source_of(file), arcs):
            lacks: tuple[str, ...] = () if branch.is_reached else ("",)
            if not branch.is_taken:
                lacks += (branch.never,)
            yield (
                Goal("branches", _shown(file), branch.line, f"`{branch.text}`", branch.never),
                lacks,
            )
