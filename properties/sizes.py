"""Two sizes of a random sample: `make test` takes the small one, and all else the full one.

The claim is the same at both. The small sample of a scenario still reaches all that is `reachable`
in it, and catches each variant that must break in it. No exhaustive search of a protocol is cut.
"""

import os
from typing import TypeVar

_T = TypeVar("_T")


def sized(small: _T, full: _T) -> _T:
    """`small` where the environment has HAPPYSIM_SAMPLES=small."""
    return small if os.environ.get("HAPPYSIM_SAMPLES") == "small" else full
