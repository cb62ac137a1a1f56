"""A digest of the user's source files, from which a replay sees that the code has changed.

It must not depend on what else a process has loaded. So it covers the modules of a trace's property
and scenario, and follows only their unconditional imports at the top level.
"""

from __future__ import annotations

import ast
import sys
import warnings
from functools import lru_cache
from importlib.util import resolve_name

from happysim.content.describe import digest
from happysim.sandbox.loaded_sources import loaded_sources
from happysim.trace.file.format import Trace

# The part of the header `setup` with this digest. Only traces of programs have it.
SOURCE = "source"
_DIGITS = 4


def source_digest(trace: Trace) -> str:
    """Return the digest of the loaded code of `trace`, without its comments and white space."""
    sources = loaded_sources()
    waiting = [name.partition(":")[0] for name in (trace.prop, trace.scenario)]
    codes: dict[str, bytes] = {}
    while waiting:
        module = waiting.pop()
        if module in sources and module not in codes:
            text = sources[module].text
            lines = (line.partition(b"#")[0] for line in text.splitlines())
            codes[module] = b"".join(b"".join(lines).split())
            waiting += _imports(text, sys.modules[module].__package__)
    return digest(repr(sorted(codes.values())))[:_DIGITS]


@lru_cache(256)
def _imports(text: bytes, package: str | None) -> tuple[str, ...]:
    """Return the full names that a module of `package` with the source `text` always imports."""
    names = []
    try:
        with warnings.catch_warnings(action="ignore"):  # Its import has already shown them.
            statements = ast.parse(text).body
        for statement in statements:
            if isinstance(statement, ast.Import):
                names += [alias.name for alias in statement.names]
            elif isinstance(statement, ast.ImportFrom):
                module = resolve_name("." * statement.level + (statement.module or ""), package)
                names += [module, *(f"{module}.{alias.name}" for alias in statement.names)]
    except (SyntaxError, ValueError, ImportError):  # The file has been edited since its import.
        return ()
    return tuple(names)
