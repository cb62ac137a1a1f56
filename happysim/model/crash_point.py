"""Crash points: the places inside a handler at which its node may crash.

A handler's syncs divide it into parts. The writes of one part are one write (see `disk.py`).

1. A node may crash at each `host.sync()`, before it returns. What the handler sent up to there is
   in flight. The write that was being synced is not confirmed, so the crash may lose or tear it if
   the world's faults allow that.
2. With `Faults(partial_sends=...)`, a crash at a sync or at the handler's return may also keep
   messages from leaving. Each receiver gets a prefix of what was sent to it. Links are independent,
   so this is more than a prefix of the sends, and it treats symmetric nodes alike.
3. On an ordered network every crash breaks links, so each receiver gets a prefix in any case. A
   link on which it gets none is emptied, unless the crash spares it.

Only crashes with a new outcome are explored. A crash is not new if it leaves the same disk and
history as a crash before the handler, later in it or after it. Those differ only in messages: the
request is still in flight, or more were sent. An invariant of the fields cannot see that, because
the network may never deliver them. Fairness, quiescence and `World.in_flight` can, so their
searches compare the messages too (`exact`).

If the messages of an ordered link may outlive their sender, a crash after the handler spares all
of them or none. So it does not stand for one before a send, which can spare only the earlier ones.

A crash after the handler stands for one inside it only if the search may enter the state between
the two steps. If a state constraint may exclude that state, the crash inside is new.

Searches and simulations both use this module. Each describes its disks in its own values.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Mapping, Sequence
from itertools import chain, product
from math import prod
from typing import NamedTuple

from happysim.model.fault_steps import with_spared
from happysim.model.fault_text import budget_of, crash_point_fields
from happysim.model.note import sampled
from happysim.model.splits import sides_of

# The most omissions that a search lists for one crash: those of a broadcast to 12 nodes.
OMISSIONS_MAX = 4096
# The value of `CrashPoint.sync` for a crash at a handler's return. Syncs count from 1.
RETURN = 0
# What a connected object's node records if a flush in the constructor is not a crash point.
FLUSH_OF_START = sampled(
    "no crash fell at a flush in the constructor of a connected object, which did not hold its "
    "durable part yet or used an alias; for a proof, flush in a method that start= names"
)
FLUSH_OF_RESTART = sampled(
    "no crash fell at a flush in the constructor of a restarted connected object, whose durable "
    "part may not have been restored yet; for a proof, recover in a method that start= names"
)

# The disk contents after each possible crash, by the text of its `DiskFault`.
Disks = Mapping[str, Hashable]
# Given the numbers of the sends to each receiver, returns sets of sends that do not arrive.
Omissions = Callable[[Sequence[Sequence[int]]], Iterable[tuple[int, ...]]]


class CrashPoint(NamedTuple):
    """One crash inside a handler: at its sync number `sync`, from 1, or at its `RETURN`.

    `disk` is the text of a `DiskFault`. `unsent` numbers the handler's sends, from 1, that do not
    arrive. If `severs`, they are lost with the links of an ordered network, which uses no fault
    budget. Earlier messages to the `spared` receivers stay in flight there.
    """

    sync: int
    disk: str = ""
    unsent: tuple[int, ...] = ()
    severs: bool = False
    spared: tuple[str, ...] = ()

    @classmethod
    def parse(cls, text: str) -> CrashPoint | None:
        """Return the crash point that `text` describes, or None."""
        fields = crash_point_fields(text)
        return None if fields is None else cls(*fields)

    @property
    def text(self) -> str:
        """The text that follows `crashing` in a choice."""
        words = [f"at sync {self.sync}" if self.sync else "at return", self.disk]
        if self.unsent:
            how = "severing" if self.severs else "without"
            words.append(f"{how} send {', '.join(map(str, self.unsent))}")
        return with_spared(" ".join(filter(None, words)), self.spared)

    @property
    def budgets(self) -> tuple[str, ...]:
        """The names of the budgets that this crash uses."""
        is_partial = bool(self.unsent) and not self.severs
        partial = "partial_sends" if is_partial else ""
        return tuple(filter(None, ("crashes", budget_of(self.disk), partial)))


class Stop(NamedTuple):
    """A sync or the return of a handler, at which its node may crash.

    `disks` has the disk contents that such a crash may leave. `sends` counts the messages sent so
    far, and `effects` the handler's other visible effects, such as entries in the history.
    """

    sends: int
    effects: int
    disks: Disks


class HandlerRun(NamedTuple):
    """One run of a handler of the node `name`, from which its crash points are computed.

    `stops` are its syncs, then its return. `before` has the disk contents that a crash before the
    handler may leave. `receivers` names the receiver of each message that it sent. `spares_links`
    says that a crash may leave an ordered link as it is.
    """

    name: str
    before: Disks
    stops: Sequence[Stop]
    receivers: Sequence[str]
    is_ordered: bool
    spares_links: bool = False

    def new_crashes(
        self,
        partial: bool,
        omissions: Omissions,
        exact: bool = False,
        consumes: bool = False,
        out_of_reach: Collection[str] = (),
    ) -> list[CrashPoint]:
        """Return the crash points that lead to a distinct state, in execution order.

        If `partial` is true, a crash may also suppress sends. `omissions` enumerates the sets of
        sends to suppress. With `exact`, states that differ only in messages are distinct. If the
        handler `consumes` its cause, such as a message, no crash before it gives the same state.
        `out_of_reach` has the disk faults of the crashes after the handler that a search may miss.
        """
        found: list[CrashPoint] = []
        before = {(left, budget_of(text)) for text, left in self.before.items()}
        later: set[tuple[Hashable, str, tuple[int, int]]] = set()
        for sync in (RETURN, *range(len(self.stops) - 1, 0, -1)):
            stop, here = self.stops[sync - 1], []
            links = self._links(stop)
            sent = sum(map(len, links))
            done = stop.effects, sent if exact or self.spares_links else 0
            for text, left in stop.disks.items():
                # A crash that needs no disk fault makes an equal one that does redundant.
                budgets = "", budget_of(text)
                if any((left, budget, done) in later for budget in budgets):
                    continue
                if sync != RETURN or text not in out_of_reach:
                    later.add((left, budget_of(text), done))
                is_as_before = any((left, budget) in before for budget in budgets)
                is_visible = stop.effects or consumes or not is_as_before
                ways: list[tuple[int, ...]] = [()] if sync != RETURN else []
                if (sync != RETURN) if self.is_ordered else partial:
                    ways += filter(None, omissions(links))
                here += [
                    CrashPoint(sync, text, unsent, self.is_ordered and bool(unsent))
                    for unsent in ways
                    if is_visible or len(unsent) < sent
                ]
            found[:0] = here
        return found

    def allows(self, point: CrashPoint) -> bool:
        """Return whether the handler can crash at `point`, even if `new_crashes` omits it."""
        if point.sync >= len(self.stops) or point.severs != (
            self.is_ordered and bool(point.unsent)
        ):
            return False
        stop = self.stops[point.sync - 1]
        tails = (_tail(link, point.unsent) for link in self._links(stop))
        return point.disk in stop.disks and tuple(sorted(chain(*tails))) == point.unsent

    def surviving(self, point: CrashPoint) -> list[int]:
        """Return the indexes, from 0, of the sends that are in flight after a crash at `point`."""
        numbers = chain(*self._links(self.stops[point.sync - 1]))
        return sorted(number - 1 for number in numbers if number not in point.unsent)

    def reached(self, point: CrashPoint) -> set[str]:
        """Return the receivers of the `surviving` sends."""
        return {self.receivers[at] for at in self.surviving(point)}

    def _links(self, stop: Stop) -> list[list[int]]:
        """Group the messages sent before `stop` by receiver, as their numbers from 1."""
        links: dict[str, list[int]] = {}
        for number, receiver in enumerate(self.receivers[: stop.sends], 1):
            # On an ordered network a crash empties the node's own inbox.
            if not (self.is_ordered and receiver == self.name):
                links.setdefault(receiver, []).append(number)
        return list(links.values())


def all_omissions(links: Sequence[Sequence[int]]) -> Iterator[tuple[int, ...]]:
    """Yield each set of a handler's messages that a crash can keep from being sent.

    `links` has the numbers of the messages to each receiver. A crash loses a suffix of each list.
    """
    suffixes = [[link[at:] for at in range(len(link), -1, -1)] for link in links]
    return (tuple(sorted(chain(*each))) for each in product(*suffixes))


def count_omissions(links: Sequence[Sequence[int]]) -> int:
    """Return the number of `all_omissions`."""
    return prod(len(link) + 1 for link in links)


def some_omissions(links: Sequence[Sequence[int]], is_symmetric: bool) -> list[tuple[int, ...]]:
    """Return a sample of `all_omissions`. If it `is_symmetric`, it treats all receivers alike.

    It has each in which all receivers but one get everything, or nothing. So any other omission is
    one of these with some messages delayed, and proofs that allow any delay stay complete.
    """
    everything = set(chain(*links))
    found: list[set[int]] = []
    for link in links:
        for at in range(len(link) + 1):
            found += [set(link[at:]), everything - set(link[:at])]
    if not is_symmetric:
        for side in sides_of(links):
            unsent = set(chain(*side))
            found += [unsent, everything - unsent]
    return list(dict.fromkeys(tuple(sorted(unsent)) for unsent in found))


def _tail(link: Sequence[int], unsent: Sequence[int]) -> Sequence[int]:
    """Return the suffix of the message numbers `link` from the first one that is in `unsent`."""
    return next((link[at:] for at, number in enumerate(link) if number in unsent), ())
