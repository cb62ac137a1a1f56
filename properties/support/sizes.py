"""What `make test` and `make quick` leave to the soak: full sizes, and all that is marked `slow`.

A property is the same at both sizes. The small sample of a scenario still reaches every `reachable`
goal, and catches every buggy variant. The costliest exhaustive searches have a tighter bound in the
small one.
"""

import os
import sys
from typing import Any, TypeVar

_T = TypeVar("_T")


def sized(small: _T, full: _T) -> _T:
    """Return `small` if the environment has HAPPYSIM_SAMPLES=small, or else `full`."""
    return small if os.environ.get("HAPPYSIM_SAMPLES") == "small" else full


def _unmarked(target: _T) -> _T:
    return target


# pytest's mark, for a property, a suite or a scenario; `happysim check` runs without pytest. The
# properties of a scenario share its search, so tests/conftest.py gives them its mark.
slow: Any = sys.modules["pytest"].mark.slow if "pytest" in sys.modules else _unmarked
