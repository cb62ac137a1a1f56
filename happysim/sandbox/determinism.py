"""Determinism check: catches handlers that depend on counters, addresses, hashes or file times.

It runs a handler a second time on the same input, with different results from `id`, `hash` and
`os.stat`, and compares the outcomes. A handler that reads only its fields, its message and its host
gives the same one. Calls to the outside are already rejected in the first run
(`rejecting_sandbox.py`).
"""

from __future__ import annotations

import builtins
import os
import sys
import threading
from collections.abc import Callable
from functools import lru_cache
from typing import Any, TypeVar

_T = TypeVar("_T")
_LOCK = threading.RLock()
_SALT = 0x5DEECE66D
# The types whose hash differs from process to process.
_SALTED = (str, bytes)
_BUILTINS = vars(builtins)


@lru_cache(maxsize=2)
def _perturbed_functions(
    real_id: Callable[[Any], int],
    real_hash: Callable[[Any], int],
    real_stat: Callable[..., Any],
    thread: int,
) -> dict[str, Any]:
    """Return the replacements of `id`, `hash` and `stat` for the second run.

    They change results only in `thread`. Other threads, such as Dask's, get the real ones.
    """

    def salt() -> int:
        return _SALT if threading.get_ident() == thread else 0

    def stat(*where: Any, **how: Any) -> Any:
        return _perturbed_stat(real_stat, *where, **how) if salt() else real_stat(*where, **how)

    hashed = 0

    def shifted(number: int) -> int:
        """Perturb the id or hash `number`, except inside a `__hash__`, so dicts find their keys."""
        nonlocal hashed
        if salt() and sys._getframe(2).f_code.co_name == "__hash__":
            hashed += 1
            return number
        return number ^ salt()

    def perturbed_hash(thing: Any) -> int:
        before, number = hashed, real_hash(thing)
        return shifted(number) if type(thing) in _SALTED or hashed > before else number

    return {"id": lambda thing: shifted(real_id(thing)), "hash": perturbed_hash, "stat": stat}


def _perturbed_stat(real: Callable[..., Any], *where: Any, **how: Any) -> os.stat_result:
    """Call `os.stat`, and report all times of the file as one second later."""
    made: Any = real(*where, **how).__reduce__()
    kind, (shown, rest) = made
    later = {
        name: each + (1_000_000_000 if name.endswith("_ns") else 1)
        for name, each in rest.items()
        if "time" in name
    }
    # The last three tuple items are the times, in whole seconds.
    return kind((*shown[:-3], *(each + 1 for each in shown[-3:])), {**rest, **later})  # type: ignore[no-any-return]


def run_shifted(run: Callable[[], _T]) -> _T:
    """Call `run` with different results from `id`, the hash of strings, and file times.

    The real functions are restored however the call ends.
    """
    # Without the lock, another thread could save our replacements as the real functions.
    with _LOCK:
        real = {"id": _BUILTINS["id"], "hash": _BUILTINS["hash"], "stat": os.stat}
        try:
            try:
                _install(
                    _perturbed_functions(
                        real["id"], real["hash"], real["stat"], threading.get_ident()
                    )
                )
                return run()
            finally:
                _install(real)
        finally:
            # Again, because Ctrl-C may have interrupted the first attempt.
            _install(real)


def _install(functions: dict[str, Any]) -> None:
    _BUILTINS["id"], _BUILTINS["hash"] = functions["id"], functions["hash"]
    os.stat = functions["stat"]
