"""Rejects a PostgreSQL driver whose version is outside the range in its `Library` record."""

from __future__ import annotations

import re
import sys
from typing import Any

from happysim.programs.library import library_of


def _version(package: str) -> str:
    return str(getattr(sys.modules[package], "__version__", "without a version")).split(" (")[0]


def _tested_series(package: str) -> tuple[tuple[int, int], ...]:
    return library_of(package).versions or ()


def has_tested_versions(package: str) -> bool:
    """Return whether `package` declares the versions that its shims were tested with."""
    return bool(_tested_series(package))


def is_tested_version(package: str) -> bool:
    """Return whether the shims were tested with the imported version of the driver `package`."""
    oldest, newest = _tested_series(package)
    return oldest <= tuple(map(int, re.findall(r"\d+", _version(package))[:2])) <= newest


def check_version(loop: Any, package: str) -> None:
    """Reject the program on `loop` unless its version of the driver `package` is a tested one."""
    if not is_tested_version(package):
        series = " to ".join(
            dict.fromkeys("{}.{}".format(*each) for each in _tested_series(package))
        )
        loop.reject(
            f"uses {package} {_version(package)}",
            f"it may wait or keep state outside the scheduler; install {package} {series}",
        )
