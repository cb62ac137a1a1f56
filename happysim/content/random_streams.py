"""Independent random streams, one for each use, so that one draw never shifts another.

Latencies and timer delays are drawn millions of times, so they come from Python's Mersenne Twister.
Only its `random()` is used, because only that is guaranteed to give the same numbers for the same
integer seed in every version of Python.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable
from random import Random as Twister  # noqa: TID251 - its random() alone, which never changes


def floats(seed: int, label: str) -> Callable[[], float]:
    """Return a function that draws floats in [0, 1), determined by `seed` and `label`."""
    key = hashlib.blake2b(f"{seed} {label}".encode(), digest_size=8).digest()
    return Twister(int.from_bytes(key, "big")).random
