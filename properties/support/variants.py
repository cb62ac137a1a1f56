"""A shorthand for stating that a property catches a buggy variant."""

from __future__ import annotations

from typing import Any

from happysim import Property, must_break


def breaks(prop: Property, **variant: Any) -> Property:
    """Return `prop` over its own scenario with the arguments `variant`, marked `must_break`."""
    return must_break(prop.over(prop.scenario, **variant))
