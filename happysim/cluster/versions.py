"""Workers must have the caller's versions of Python and happysim."""

from __future__ import annotations

import hashlib
import sys
from collections.abc import Callable
from functools import cache
from pathlib import Path
from typing import Any

from happysim.cluster.errors import ClusterError

SAME_VERSIONS = "install the same versions on every machine"


@cache
def version() -> str:
    """Return the version of Python, and a digest of the source of happysim."""
    files = sorted(Path(__file__).parents[1].rglob("*.py"))
    digest = hashlib.blake2b(b"".join(map(Path.read_bytes, files)), digest_size=4).hexdigest()
    return f"Python {sys.version_info[0]}.{sys.version_info[1]} with happysim {digest}"


def run_task(callers_version: str, function: Callable[..., Any], *arguments: Any) -> Any:
    """Call `function` on a worker. Raises `ClusterError` unless that has the `callers_version`."""
    if callers_version != version():
        raise ClusterError(f"a worker has {version()}, not {callers_version}; {SAME_VERSIONS}")
    return function(*arguments)
