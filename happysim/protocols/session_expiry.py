"""Session expiry: keeps a server's table of clients small, and each command at most once.

**Source**: Ongaro, *Consensus: bridging theory and practice*, 2014, section 6.3.

**Assumes**: all replicas make the same changes to their tables in the same order.

**Deviates**: clients do not register. Only sessions under the names that `spawn` generates expire
(`model/client_names.py`), so searches and simulations never see it happen:

- The session of a client replaces those of earlier clients in its slot.
- Beyond `SESSIONS_MAX` slots, the least recently used of the older half is evicted. One entry, in
  the slot `_EVICTED`, keeps the latest start time of all evicted clients.

A client without a session is expired if either rule may have removed one, and its commands are not
applied. That never becomes false again, and does not depend on any clock being right. Evicting
from the older half only keeps a few clients with fast clocks from expiring all the others.
"""

from __future__ import annotations

from collections.abc import Mapping
from statistics import median_low
from typing import Any, TypeVar

from happysim.model.client_names import GeneratedName, generated_name

_V = TypeVar("_V")
SESSIONS_MAX = 1_000
_EVICTED = "0" * 16


def is_expired(table: Mapping[str, Any], client: str) -> bool:
    """Return whether `client` is missing from the session `table`, and may have been evicted."""
    name = None if client in table else generated_name(client)
    return name is not None and any(
        other.slot in (name.slot, _EVICTED) and other.started >= name.started
        for other in _generated(table).values()
    )


def store_session(table: dict[str, _V], client: str, session: _V) -> None:
    """Store the `session` of the unexpired `client` in `table`, evicting another if necessary."""
    name = generated_name(client)
    if name is not None:
        # The order of generated names in the table is that of their last use.
        if client in table:
            del table[client]
        else:
            _make_room(table, name)
    table[client] = session


def in_order(table: Mapping[str, _V]) -> dict[str, _V]:
    """Return the session `table` sorted by client, so that arrival order does not split states.

    The client names that `spawn` generates come first, and stay in order of last use for eviction.
    """
    return dict(sorted(table.items(), key=lambda item: "" if generated_name(item[0]) else item[0]))


def with_session(table: Mapping[str, _V], client: str, session: _V) -> dict[str, _V]:
    """Return a sorted copy of `table` with the `session` of `client`; see `store_session`."""
    made = dict(table)
    store_session(made, client, session)
    return in_order(made)


def _generated(table: Mapping[str, Any]) -> dict[str, GeneratedName]:
    return {client: name for client in table if (name := generated_name(client))}


def _make_room(table: dict[str, Any], new: GeneratedName) -> None:
    names = _generated(table)
    for client, name in names.items():
        if name.slot == new.slot:
            del table[client]
            return
    live = {client: name.started for client, name in names.items() if name.slot != _EVICTED}
    if len(live) < SESSIONS_MAX:
        return
    middle = median_low(live.values())
    victim = next(client for client, started in live.items() if started <= middle)
    latest = live[victim]
    for client in [each for each in names if each not in live]:
        latest = max(latest, names[client].started)
        del table[client]
    table[str(GeneratedName(_EVICTED, latest))] = table.pop(victim)
