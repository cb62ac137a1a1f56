"""Classes as scenario arguments in a trace: `kind = properties.raft.bugs:Mistaken`.

The name must lead to a node class, or to a part of a shipped protocol or a variant of one. The
property's module has usually imported it. Otherwise only shipped protocols are imported, and files
below a `properties` folder in the folder where the trace is replayed.
"""

from __future__ import annotations

import importlib
import sys
from contextlib import suppress
from pathlib import Path
from typing import Any

from happysim.model.node import Node
from happysim.trace.file.format import ClassName, TraceError
from happysim.trace.file.project_settings import RENAME_ADVICE
from happysim.trace.file.safe_import import import_below
from happysim.trace.file.source_check import FOLDER

_PROTOCOLS = "happysim.protocols"


def name_of(key: str, kind: type) -> ClassName:
    """Return the name by which a trace refers to `kind`, the class in the argument `key`.

    Raises `TraceError` if a replay could not find the class by that name.
    """
    name = ClassName(kind.__module__, kind.__qualname__)
    if not _is_allowed_argument(kind):
        why = f"it is not a node class and not in {_PROTOCOLS}; write a scenario that passes it"
    elif _found(name) is not kind:
        why = (
            "its module has no such name; define it at the top level, and give `connect` the name "
            "of its variable as name="
        )
    else:
        return name
    raise TraceError(f"argument {key} of the scenario is {name}, which a trace cannot name: {why}")


def class_of(key: str, name: ClassName, root: Path, where: str) -> type:
    """Return the class `name` that a trace gives as the scenario's argument `key`.

    Raises `TraceError`, which starts with the location `where`, if it is missing or not allowed.
    """
    where = f"{where}: argument {key} = {name}"
    if _is_ours(name.module):
        with suppress(ImportError):
            importlib.import_module(name.module)
    elif FOLDER in name.module.split(".")[:-1]:
        import_below(root, name.module, where)
    elif name.module not in sys.modules:
        raise TraceError(
            f"{where}: {name.module} was not imported, because it is not in {_PROTOCOLS} "
            f"and not in a folder named `{FOLDER}`"
        )
    found = _found(name)
    if found is None:
        raise TraceError(
            f"{where}: this class no longer exists; write its new name there, or {RENAME_ADVICE}"
        )
    if not _is_allowed_argument(found):
        raise TraceError(f"{where}: it is not a node class and not in {_PROTOCOLS}")
    return found  # type: ignore[no-any-return]


def _found(name: ClassName) -> Any:
    return getattr(sys.modules.get(name.module), "__dict__", {}).get(name.name)


def _is_allowed_argument(kind: object) -> bool:
    return isinstance(kind, type) and (
        issubclass(kind, Node) or any(_is_ours(base.__module__) for base in kind.__mro__)
    )


def _is_ours(module_name: str) -> bool:
    return f"{module_name}.".startswith(f"{_PROTOCOLS}.")
