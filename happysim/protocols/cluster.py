"""Building clusters of servers, and validating the options that the protocols share."""

from __future__ import annotations

import enum
import re
from collections.abc import Callable, Iterable, Mapping
from typing import Any, TypeVar

from happysim.content.freeze import element_text
from happysim.content.wrong_calls import explained
from happysim.errors import ProtocolError, ScenarioError
from happysim.model.node import Node

_Option = TypeVar("_Option", bound=enum.StrEnum)
_Server = TypeVar("_Server", bound=Node)
_K = TypeVar("_K")
_V = TypeVar("_V")

# The smallest cluster that tolerates a crash.
_CLUSTER_MIN = 3


@explained
def cluster_of(
    kind: Callable[..., _Server], names: Iterable[str], **settings: Any
) -> list[_Server]:
    """Create one server for each name, with the others as its `peers`.

    Use it to put several clusters of one protocol in a scenario::

        World.of(*cluster_of(RaftNode, ["a1", "a2", "a3"]), *cluster_of(RaftNode, ["b1", "b2"]))

    Args:
        kind: The class of the servers.
        names: Their names.
        settings: Further arguments for every server.

    Raises:
        ProtocolError: If `names` is empty or has a duplicate.
    """
    named = () if isinstance(names, str) else tuple(names)
    if (
        not named
        or not all(isinstance(each, str) for each in named)
        or len(set(named)) < len(named)
    ):
        raise ProtocolError(f"cluster_of(..., {names!r}): give a list of distinct names")
    return [
        kind(name, peers=tuple(each for each in named if each != name), **settings)
        for name in named
    ]


def check_one_cluster(node: Any, peers: Iterable[Node]) -> None:
    """Raise `ScenarioError` if the names of `node` and its default `peers` suggest two clusters.

    Servers that are created without `peers=` all form one cluster. That is rejected if the names
    form two numbered series of three or more, or if there are 6, 10, 14, ... servers whose names
    are not one series such as `n1` to `n6` or `a` to `f`. This applies to Raft, the Paxos family
    and leader election.
    """
    # A server that joins later founds no cluster, whatever its name.
    if node.peers is not None or getattr(node, "joins", False):
        return
    names = sorted(each.name for each in (node, *peers))
    if node.name == min(names) and (who := _like_several_clusters(names)):
        raise ScenarioError(
            f"{who} have no peers=, so they would form one cluster. Use "
            f"cluster_of({type(node).__name__}, names) for each cluster, or once for all if you "
            "meant one cluster"
        )


def _like_several_clusters(names: list[str]) -> str:
    """Describe `names` for an error if they look like several clusters, or else return "".

    They do if they form several series (a1 to a3 and b1 to b3), or if their count is twice an odd
    number and they are not one series. Clusters of six or ten are rare, because they tolerate no
    more crashes than those of five or nine.
    """
    series: dict[str, list[str]] = {}
    for name in names:
        series.setdefault(re.sub(r"\d+(?=\D*$)", "", name), []).append(name)
    groups = [group for group in series.values() if len(group) >= _CLUSTER_MIN]
    if len(groups) > 1:
        return " and ".join(map(str, groups))
    half, rest = divmod(len(names), 2)
    # In node-a, node-b, ... the last letter advances by one with each name.
    is_lettered = len({(name[:-1], ord(name[-1]) - at) for at, name in enumerate(names)}) == 1
    is_one_series = is_lettered or any(len(group) > half for group in groups)
    if rest or half < _CLUSTER_MIN or half % 2 == 0 or is_one_series:
        return ""
    return f"{names}, as many as two clusters of {half},"


def option(name: str, setting: str, kind: type[_Option], value: str) -> _Option:
    """Return the member of the enum `kind` for `value`; `"sync"` gives `Mode.SYNC`.

    Raises:
        ProtocolError: If there is none. The message names the server `name` and its `setting`.
    """
    try:
        return kind(value)
    except ValueError:
        known = ", ".join(f"{kind.__name__}.{each.name}" for each in kind)
        raise ProtocolError(f"{name}: {setting}={value!r}; give one of {known}") from None


def by_key(keys: Iterable[_K]) -> list[_K]:
    """Sort `keys`. Clients choose them, so if they are not comparable, sort their text."""
    listed: list[Any] = list(keys)
    try:
        return sorted(listed)
    except TypeError:
        return sorted(listed, key=element_text)


def with_key(table: Mapping[_K, _V], key: _K, value: _V) -> dict[_K, _V]:
    """Return a copy of the sorted `table` with `value` at `key`, still sorted by key.

    Sorting keeps the order in which keys arrive from making otherwise equal states differ.
    """
    made = {**table, key: value}
    return made if key in table else {each: made[each] for each in by_key(made)}


def check_peers(name: str, peers: tuple[str, ...] | None) -> None:
    """Raise `ProtocolError` if `peers` contains `name` or has a duplicate."""
    named = peers or ()
    if isinstance(named, str) or name in named or len(set(named)) < len(named):
        raise ProtocolError(f"{name}: peers={named!r} must name each other server exactly once")


def check_range(name: str, setting: str, value: object) -> float:
    """Return the lower bound of `value`, a range (min, max) in seconds.

    Raises:
        ProtocolError: If it is not a range. The message names the server `name` and its `setting`.
    """
    match value:
        case (int() | float() as least, int() | float() as most) if 0 < least <= most:
            return least
    raise ProtocolError(
        f"{name}: {setting}={value!r} is not a range; give the minimum and the maximum "
        "in seconds, such as (0.15, 0.3)"
    )


def check_timeouts(name: str, beat: float | None, patience: object, setting: str) -> None:
    """Raise `ProtocolError` unless heartbeats come more often than the failure timeout.

    Args:
        name: The server's name.
        beat: The heartbeat interval in seconds, or None if there are no heartbeats.
        patience: The range of the failure timeout, in seconds.
        setting: The name of the option that holds `patience`.
    """
    least = check_range(name, setting, patience)
    if beat is not None and beat <= 0:
        raise ProtocolError(
            f"{name}: heartbeat_seconds={beat} must be positive; None turns heartbeats off"
        )
    if beat is not None and beat >= least:
        raise ProtocolError(
            f"{name}: heartbeat_seconds={beat} is so long that followers would time out; "
            f"make it less than the {least} of {setting}"
        )


def timeout_problem(name: str, setting: str, seconds: float, round_trips: Iterable[float]) -> str:
    """Return an error message if a timeout would fire before any response arrives, or else "".

    The timeout is the option `setting` of the node `name`, and lasts at most `seconds`.
    `round_trips` has the shortest time that each possible response takes, in seconds.
    """
    least = min(round_trips, default=0.0)
    if least < seconds:
        return ""
    return (
        f"{name} waits at most {seconds:g} s for a response that takes at least {least:g} s; "
        f"increase {setting}"
    )


def nearest_quorum(
    name: str,
    others: Iterable[str],
    round_trip: Callable[[str], float],
    is_quorum: Callable[[list[str]], bool] | None = None,
) -> list[float]:
    """Return, in a list, the round-trip time from the server `name` to its nearest quorum.

    A quorum is a majority unless `is_quorum` is given. The list is empty if the server is a quorum
    by itself.
    """
    ranked = sorted(others, key=round_trip)
    needed = (len(ranked) + 1) // 2
    if is_quorum is not None:
        counts = range(len(ranked) + 1)
        needed = next((count for count in counts if is_quorum([name, *ranked[:count]])), 0)
    return [round_trip(each) for each in ranked[:needed][-1:]]
