"""Reads the nemesis events of a history. They are drawn, but do not affect the verdict.

Jepsen logs the start and the end of a fault twice each: on invocation and on completion.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from happysim.histories.recording import Fault

_CLIENTS = {"nemesis", "fault", "faults", "chaos"}
_ENDS = ("stop", "heal", "recover", "resume", "reset", "restart", "restore", "end", "rejoin")


def is_fault(client: str) -> bool:
    """Return whether `client` is the nemesis, whose entries are faults and not calls."""
    return client.lstrip(":").lower() in _CLIENTS


def faults_of(entries: Sequence[tuple[int, Any]]) -> tuple[Fault, ...]:
    """Pair the start and stop events of Jepsen's nemesis into fault intervals.

    Each of `entries` is an event's position in the history and its `:f`, such as `start-partition`.
    """
    made: list[Fault] = []
    since: dict[str, int] = {}
    for place, function in entries:
        name = str(function or "fault").lower().replace("_", "-")
        ends = any(word in name.split("-") for word in _ENDS)
        ends |= name == "start" and bool(since.keys() - {"start"})  # restarts killed nodes
        if not ends:
            since.setdefault(name, place)
            continue
        what = set(name.split("-")) - set(_ENDS)
        ended = [each for each in since if not what or what & set(each.split("-"))] or list(since)
        made += [Fault(each, since.pop(each), place) for each in ended]
    made += [Fault(name, begin, None) for name, begin in since.items()]
    return tuple(sorted(made, key=lambda each: each.begin))
