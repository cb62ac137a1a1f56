"""Small and full sizes of samples and bounds. `make test` and `make quick` use the small ones.

A property is the same at both sizes. The small sample of a scenario still reaches every `reachable`
goal, and catches every buggy variant. The costliest exhaustive searches have a tighter bound in the
small one.
"""

import os
from typing import TypeVar

_T = TypeVar("_T")


def sized(small: _T, full: _T) -> _T:
    """Return `small` if the environment has HAPPYSIM_SAMPLES=small, or else `full`."""
    return small if os.environ.get("HAPPYSIM_SAMPLES") == "small" else full
