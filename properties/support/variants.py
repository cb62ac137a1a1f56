"""A shorthand for stating that a property catches a buggy variant."""

from __future__ import annotations

from typing import Any

from happysim import Property, must_break


def breaks(prop: Property, **variant: Any) -> Property:
    """Return `prop` marked as expected to fail, with the arguments `variant` for its scenario.

    Those arguments usually select a buggy class, as in `kind=ForgetsItsVote`.
    """
    return must_break(prop.over(prop.scenario, **variant))
