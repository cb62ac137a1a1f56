"""Follows one run of programs without hashing their large states, unless it needs the hashes."""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar

from happysim.model.program_control import NeedsHashes
from happysim.spec.property import Property

_T = TypeVar("_T")


def as_single_run(prop: Property, follow: Callable[[], _T]) -> _T:
    """Return `follow()`, which checks `prop` along one run from an initial state.

    `follow` must get that state from the scenario of `prop`, which is renewed for a second call.
    """
    programs = prop.scenario.tables.programs
    if programs is None or prop.is_of_liveness:  # A cycle shows only in equal fingerprints.
        return follow()
    try:
        with programs.single_run():
            return follow()
    except NeedsHashes:
        prop.scenario.renew()
    return follow()
