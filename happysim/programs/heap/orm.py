"""The hooks by which a heap walk asks the ORMs in `libraries/` about their objects.

A schema object describes a table, a mapping or a statement, and fills caches when it is first
used. It is not part of a program's state.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import cache, lru_cache
from typing import Any

from happysim.programs.library import LIBRARIES, OrmHooks


@cache
def _orms() -> list[OrmHooks]:
    return [each.orm for each in LIBRARIES.values() if each.orm]


@lru_cache(maxsize=4096)
def schema_walker(kind: type) -> Callable[[Any], Iterable[Any]] | None:
    """Return a function that lists the user's objects behind a schema object of class `kind`.

    A schema object is an ORM's description of a table, a mapping or a statement. Return None if the
    instances of `kind` are not schema objects.
    """
    return next(filter(None, (each.schema_walker(kind) for each in _orms())), None)


def classes_kept_in_sets() -> list[type]:
    """Return the classes whose order in an ORM's sets decides the order of its SQL statements."""
    return [kind for each in _orms() for kind in each.classes_kept_in_sets()]


def configure(kind: type) -> None:
    """Finish the ORM mapping of `kind`, if it has one, which adds attributes to related classes."""
    for each in _orms():
        each.configure(kind)
