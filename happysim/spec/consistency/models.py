"""The names of the weaker consistency models, and the result types that their checkers share."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple

from happysim.spec.linearizability.timeouts import client_of
from happysim.worlds.client_history.events import Events, HistoryError

READ_YOUR_WRITES, MONOTONIC_READS = "read your writes", "monotonic reads"
MONOTONIC_WRITES, WRITES_FOLLOW_READS = "monotonic writes", "writes follow reads"
GUARANTEES = READ_YOUR_WRITES, MONOTONIC_READS, MONOTONIC_WRITES, WRITES_FOLLOW_READS


class ConsistencyModel(NamedTuple):
    """A consistency model: some session guarantees, or sequential consistency if there are none."""

    guarantees: tuple[str, ...]

    @property
    def name(self) -> str:
        if self.guarantees == GUARANTEES:
            return "session guarantees"
        return " and ".join(self.guarantees) or "sequential consistency"

    def verdict(self, holds: bool) -> str:
        """Return the verdict on a history in words."""
        if not self.guarantees:
            return "sequentially consistent" if holds else "not sequentially consistent"
        return f"{'satisfies' if holds else 'violates'} {self.name}"


def contract_of(text: str) -> ConsistencyModel:
    """Parse a model's name, or a comma-separated list of guarantees. Raises `HistoryError`."""
    plain = str(text).lower().replace("-", " ").replace("_", " ").replace(" and ", ",")
    names = {each.strip() for each in plain.split(",")}
    if names <= {"sequential", "sequential consistency", "sequentially consistent"}:
        return ConsistencyModel(())
    if names <= {"session", "session guarantees"}:
        return ConsistencyModel(GUARANTEES)
    if names <= {*GUARANTEES}:
        return ConsistencyModel(tuple(each for each in GUARANTEES if each in names))
    raise HistoryError(
        f"{text!r} is not a consistency model for calls; use sequential, session, or some of "
        f"{', '.join(each.replace(' ', '-') for each in GUARANTEES)}, separated by commas"
    )


class Reason(NamedTuple):
    """A sentence of an explanation. `{0}` in `text` stands for the call at index `rows[0]`, etc."""

    text: str
    rows: tuple[int, ...] = ()

    def said(self, name: Callable[[int], str]) -> str:
        """Return the sentence, with each call named by `name(row)`."""
        return self.text.format(*map(name, self.rows))


class Finding(NamedTuple):
    """The result of a consistency check, with calls given as rows of the history.

    `holds` is None if a limit was reached. If the model holds, `order` is a witness. Otherwise
    `calls` violate it, `order` is the longest valid order of them, and `wrong` lists the ones to
    highlight.
    """

    holds: bool | None
    order: Sequence[int] = ()
    calls: Sequence[int] = ()
    wrong: Sequence[int] = ()
    reasons: Sequence[Reason] = ()


def sessions_of(events: Events) -> list[str]:
    """Return the client of each call in `events`.

    A history puts a client's overlapping calls under names such as `c/2`, which map back to `c`.
    """
    lanes, clients = {*events.clients}, dict[str, str]()
    for lane in lanes:
        client, (is_beside, number) = client_of(lane)
        # Clients may have names such as `rack/1` and `rack/2` of their own.
        is_own_name = is_beside and (number < 2 or client not in lanes)
        clients[lane] = lane if is_own_name else client
    return [clients[lane] for lane in events.clients]


def overlapping(events: Events) -> int:
    """Count the calls that were invoked while an earlier call of their client was in progress.

    An earlier call that never returned does not count.
    """
    busy, count = dict[str, int](), 0
    for client, begin, end in zip(
        sessions_of(events), events.invoked, events.returned, strict=True
    ):
        count += busy.get(client, -1) > begin
        busy[client] = max(busy.get(client, -1), end or -1)
    return count
