"""The versions of the drivers whose internals the shims know. Others are rejected."""

from __future__ import annotations

import re
import sys
from typing import Any

# By package: the oldest and the newest release series.
KNOWN = {"psycopg": ((3, 2), (3, 3)), "psycopg2": ((2, 9), (2, 9)), "asyncpg": ((0, 29), (0, 32))}


def _version(package: str) -> str:
    return str(getattr(sys.modules[package], "__version__", "without a version")).split(" (")[0]


def is_known(package: str) -> bool:
    """Return whether the shims know the imported version of `package`."""
    oldest, newest = KNOWN[package]
    return oldest <= tuple(map(int, re.findall(r"\d+", _version(package))[:2])) <= newest


def check_version(loop: Any, package: str) -> None:
    """Reject the program of `loop`, which is about to connect, unless `package` is known."""
    if not is_known(package):
        series = " to ".join(dict.fromkeys("{}.{}".format(*each) for each in KNOWN[package]))
        loop.reject(
            f"uses {package} {_version(package)}",
            f"it may wait or keep state outside the scheduler; install {package} {series}",
        )
