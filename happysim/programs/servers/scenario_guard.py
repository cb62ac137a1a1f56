"""Keeps the database drivers that a scenario function calls from connecting to real servers.

The world is known only once the function has returned. So a driver is rejected if the world may
have its server: if this process has declared one, or if the user's source names the function that
does.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import cache, partial
from importlib.machinery import PathFinder
from pathlib import Path
from typing import Any

from happysim.programs import driver_outside_program
from happysim.programs.compiled_code_guard import GUARD
from happysim.programs.server_engine import Engine
from happysim.programs.servers.postgres.engine import Postgres
from happysim.programs.servers.redis.engine import Redis
from happysim.programs.servers.relay import watch_sockets
from happysim.sandbox.cpython import dict_of
from happysim.sandbox.ownership import Owner, Ownership, owner_of_file

# The name of a top-level module in an import statement, or in a call of `import_module`.
_IMPORTED = re.compile(r"""\b(?:from\s+|import\s+|import_module\(["'])(\w+)""")


@contextmanager
def guarding(function: Callable[..., Any]) -> Iterator[driver_outside_program.ScenarioGuard]:
    """Guard the drivers while the scenario `function` runs, and those in the threads it starts.

    Raises `ServerError` if one was rejected, even if the scenario has caught that error.
    """
    is_named = cache(partial(_is_named, Ownership.of(function)))
    guard = driver_outside_program.ScenarioGuard((Redis, Postgres), is_named)
    watch_sockets()
    GUARD.arm()
    driver_outside_program.RUNNING.append(guard)
    try:
        yield guard
    finally:
        driver_outside_program.RUNNING.remove(guard)
        GUARD.disarm()
        if guard.error is not None:
            raise guard.error


def _is_named(ownership: Ownership, kind: type[Engine]) -> bool:
    """Return whether user code names the function that declares a server of `kind`.

    An example is `redis_server`. User modules that are not imported yet are searched too.
    """
    own = [
        each for name, each in list(sys.modules.items()) if ownership.of_module(name) is Owner.USER
    ]
    # Source that is in no file, as in a notebook, has at least imported the function.
    if any(kind.function in dict_of(each) for each in own):
        return True
    files = [Path(file) for each in own if (file := dict_of(each).get("__file__"))]
    seen: set[str] = set()
    for file in files:
        with suppress(OSError):
            text = file.read_text(errors="replace") if file.suffix == ".py" else ""
            if kind.function in text:
                return True
            for name in set(_IMPORTED.findall(text)) - seen:
                seen.add(name)
                files += _files_of(name, ownership)
    return False


def _files_of(name: str, ownership: Ownership) -> list[Path]:
    """Return the source files of the top-level module or package `name`, if it is the user's."""
    spec = PathFinder.find_spec(name)
    if spec is None or name == "happysim":
        return []
    found = [Path(each) for each in spec.submodule_search_locations or filter(None, [spec.origin])]
    own = [e for e in found if name in ownership.packages or owner_of_file(str(e)) is Owner.USER]
    return [file for each in own for file in (each.rglob("*.py") if each.is_dir() else [each])]
