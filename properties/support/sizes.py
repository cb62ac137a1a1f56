"""Small and full sizes of samples and bounds. Only `make test` uses the small ones.

A property is the same at both sizes. The small sample of a scenario still reaches every `reachable`
goal, and catches every buggy variant. Some exhaustive searches of SWIM, leader election and Paxos
have a tighter bound in the small one.
"""

import os
from collections.abc import Iterable
from typing import TypeVar

_T = TypeVar("_T")


def sized(small: _T, full: _T) -> _T:
    """Return `small` if the environment has HAPPYSIM_SAMPLES=small, or else `full`."""
    return small if os.environ.get("HAPPYSIM_SAMPLES") == "small" else full


def thinned(cases: Iterable[_T], step: int) -> list[_T]:
    """Return every `step`-th of `cases` if HAPPYSIM_SAMPLES=small, and otherwise all of them.

    If `cases` is a Cartesian product, a step that is coprime to the length of its last factor keeps
    each value of that factor.
    """
    return list(cases)[:: sized(step, 1)]
