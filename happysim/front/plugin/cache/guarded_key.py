"""Takes the key of a search under the guards with which the search would run the user's code."""

from __future__ import annotations

from collections.abc import Sequence

from happysim.model.external_control import children_stopped
from happysim.sandbox.outside_reads import observed_by
from happysim.sandbox.watchdog import OutOfBudget, Watchdog, interruptible
from happysim.search.search_key import CannotKey, SearchKey, key_of
from happysim.spec.property import Property
from happysim.spec.scenario import Scenario

# A key that takes longer saves little. Its scenario's function may never return.
_SECONDS_MAX = 10.0


def guarded_key(scenario: Scenario, properties: Sequence[Property], *options: object) -> SearchKey:
    """Call `key_of`. Raises `CannotKey` if `scenario` cannot be built; its search says why."""
    try:
        # The keys of a suite are taken during the turn of its first search.
        with observed_by(None), children_stopped(), Watchdog(_SECONDS_MAX, None), interruptible():
            return key_of(scenario.afresh(), properties, *options)
    except CannotKey:
        raise
    except OutOfBudget:
        raise CannotKey("its key needs too much time or memory") from None
    except Exception as error:
        raise CannotKey(f"its scenario has raised {type(error).__name__}") from error
