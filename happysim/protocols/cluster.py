"""What the servers of a cluster may be made with, whichever protocol they follow."""

from __future__ import annotations

import enum
import re
import warnings
from collections.abc import Callable, Iterable, Mapping
from typing import Any, TypeVar

from happysim.content.freeze import element_text
from happysim.errors import ProtocolError
from happysim.model.node import Node

_Option = TypeVar("_Option", bound=enum.StrEnum)
_Server = TypeVar("_Server", bound=Node)
_K = TypeVar("_K")
_V = TypeVar("_V")

# The fewest servers of which a majority outlives a crash.
_CLUSTER_MIN = 3


def cluster_of(
    kind: Callable[..., _Server], names: Iterable[str], **settings: Any
) -> list[_Server]:
    """Servers of these names, with the same settings, whose `peers` are each other and nobody else.

        World.of(*cluster_of(RaftNode, ["a1", "a2", "a3"]), *cluster_of(RaftNode, ["b1", "b2"]))

    Raises `ProtocolError` where `names` has none, or one twice.
    """
    named = () if isinstance(names, str) else tuple(names)
    if (
        not named
        or not all(isinstance(each, str) for each in named)
        or len(set(named)) < len(named)
    ):
        raise ProtocolError(f"cluster_of(..., {names!r}): give a list of names, each of them once")
    return [
        kind(name, peers=tuple(each for each in named if each != name), **settings)
        for name in named
    ]


def warn_of_two_clusters(node: Any, peers: Iterable[Node]) -> None:
    """Warn where servers without `peers` look like several clusters.

    Nothing tells them from one cluster in two regions, so they cannot be refused.
    """
    names = sorted(each.name for each in (node, *peers))
    if node.peers is None and node.name == min(names) and (who := _like_several_clusters(names)):
        warnings.warn(
            f"{who} name no peers, and so are one cluster. Write cluster_of({type(node).__name__}, "
            "names) for each cluster, or for all of them if one is meant",
            stacklevel=1,
        )


def _like_several_clusters(names: list[str]) -> str:
    """Who looks so, if any: a1 to a3 and b1 to b3; or twice an odd number, not of one series.

    Few mean a cluster of six or ten: it outlives no more crashes than one of five or nine.
    """
    series: dict[str, list[str]] = {}
    for name in names:
        series.setdefault(re.sub(r"\d+(?=\D*$)", "", name), []).append(name)
    groups = [group for group in series.values() if len(group) >= _CLUSTER_MIN]
    if len(groups) > 1:
        return " and ".join(map(str, groups))
    half, rest = divmod(len(names), 2)
    # In node-a, node-b, ... each last letter is as far from the first as its name is.
    is_lettered = len({(name[:-1], ord(name[-1]) - at) for at, name in enumerate(names)}) == 1
    is_one_series = is_lettered or any(len(group) > half for group in groups)
    if rest or half < _CLUSTER_MIN or half % 2 == 0 or is_one_series:
        return ""
    return f"{names}, as many as two clusters of {half},"


def option(name: str, setting: str, kind: type[_Option], value: str) -> _Option:
    """The option that a setting names, by itself or by its text: `"sync"` is `Mode.SYNC`.

    Raises `ProtocolError` for a value that is none of them.
    """
    try:
        return kind(value)
    except ValueError:
        known = ", ".join(f"{kind.__name__}.{each.name}" for each in kind)
        raise ProtocolError(f"{name}: {setting}={value!r}; give one of {known}") from None


def by_key(keys: Iterable[_K]) -> list[_K]:
    """Sort `keys`, which clients choose and which therefore need not be comparable."""
    listed: list[Any] = list(keys)
    try:
        return sorted(listed)
    except TypeError:
        return sorted(listed, key=element_text)


def with_key(table: Mapping[_K, _V], key: _K, value: _V) -> dict[_K, _V]:
    """Return `table` with `value` at `key`, sorted so that the order of arrival is not state."""
    made = {**table, key: value}
    return made if key in table else {each: made[each] for each in by_key(made)}


def check_peers(name: str, peers: tuple[str, ...] | None) -> None:
    """Raise `ProtocolError` where `peers` names the server itself, or one of the others twice."""
    named = peers or ()
    if isinstance(named, str) or name in named or len(set(named)) < len(named):
        raise ProtocolError(f"{name}: peers={named!r} has to name each of the others, once")


def check_range(name: str, setting: str, value: object) -> float:
    """The shorter of two times in seconds, between which one is drawn.

    Raises `ProtocolError` where the `setting` of that name has another value.
    """
    match value:
        case (int() | float() as least, int() | float() as most) if 0 < least <= most:
            return least
    raise ProtocolError(
        f"{name}: {setting}={value!r} is no range to draw from; write the shortest and the longest "
        "time, such as (0.15, 0.3)"
    )


def check_timeouts(name: str, beat: float | None, patience: object, setting: str) -> None:
    """Raise `ProtocolError` where a leader would be missed between two heartbeats.

    All is in seconds: `beat` (None: there are none) and the range of the others' `patience`, which
    stands in the `setting` of that name.
    """
    least = check_range(name, setting, patience)
    if beat is not None and beat <= 0:
        raise ProtocolError(
            f"{name}: heartbeat_seconds={beat} is no time between heartbeats; None turns them off"
        )
    if beat is not None and beat >= least:
        raise ProtocolError(
            f"{name}: heartbeat_seconds={beat} lets others take the leader for dead; "
            f"make it less than the {least} of {setting}"
        )


def no_answer_in(name: str, setting: str, seconds: float, round_trips: Iterable[float]) -> str:
    """Why a node waits in vain for all who are so far away; "" where one may answer in time.

    `seconds` is the most that its `setting` allows.
    """
    least = min(round_trips, default=0.0)
    if least < seconds:
        return ""
    return (
        f"{name} waits {seconds:g} s for an answer at most, which takes {least:g} s at least; make "
        f"{setting} longer"
    )


def nearest_quorum(
    name: str,
    others: Iterable[str],
    round_trip: Callable[[str], float],
    is_quorum: Callable[[list[str]], bool] | None = None,
) -> list[float]:
    """The round trip to the farthest of the nearest quorum, by default a majority.

    The list is empty where the server of that name needs nobody else.
    """
    ranked = sorted(others, key=round_trip)
    needed = (len(ranked) + 1) // 2
    if is_quorum is not None:
        counts = range(len(ranked) + 1)
        needed = next((count for count in counts if is_quorum([name, *ranked[:count]])), 0)
    return [round_trip(each) for each in ranked[:needed][-1:]]
