"""Random runs in which a server is interrupted in the middle of a round, and begins another.

A *round* is what a request or a timeout at one server causes. Many bugs need two rounds of the same
server to be in flight at once: it reuses a ballot after a restart, or counts a reply to its earlier
round. Guided runs seldom get there, because they spread their timeouts and crashes over all
servers, and mostly deliver a reply right after its request.
"""

from __future__ import annotations

from collections.abc import Iterator

from happysim.content.prng import Random
from happysim.model.choice import Kind
from happysim.search.runs.walk import Picker
from happysim.suites.implementations.planned_picker import PlannedPicker, PlannedRuns

# The probabilities that a third round follows, that a round is at the server of the last one, that
# this server restarts first, and that its request comes before its timeout.
_THIRD_ROUND, _SAME_SERVER, _RESTART, _REQUEST_FIRST = 0.3, 0.75, 0.6, 0.5
# A round has fewer deliveries than this for each server: two phases, each with its replies.
_DELIVERIES = 4


class InterruptedRounds(PlannedRuns):
    """Runs that cut two or three rounds short, and then deliver the rest in random order."""

    def picker(self, random: Random, steps: int) -> Picker:
        """See `RandomRuns`."""
        return Rounds(random, self.servers)


class Rounds(PlannedPicker):
    """Picks the steps of `InterruptedRounds`."""

    def _run(self) -> Iterator[int]:
        random = self._random
        while True:
            server = random.choice(self._servers)
            yield from self._round(server)
            for _ in range(1 + (random.unit() < _THIRD_ROUND)):
                if random.unit() >= _SAME_SERVER:
                    server = random.choice(self._servers)
                if random.unit() < _RESTART:
                    yield from self._take(self._at(server, Kind.CRASH))
                    yield from self._take(self._at(server, Kind.RESTART))
                yield from self._round(server)
            self._late.clear()
            while due := self._due():
                yield from self._take(due)
            # Any step, because none of the plan's may be enabled.
            yield random.below(len(self._enabled))

    def _round(self, server: str) -> Iterator[int]:
        """Make a random number of deliveries, with a request or a timeout whenever none is due."""
        self._late.update(self._due())
        left = self._random.below(_DELIVERIES * len(self._servers))
        # A proposer may need its value before its timeout, but a log takes none without a leader.
        first = () if self._random.unit() < _REQUEST_FIRST else (self._time_out,)
        for trigger in (*first, self._request, self._time_out):
            yield from trigger(server)
            while due := self._due():
                if not left:
                    return
                left -= 1
                yield from self._take(due)

    def _request(self, server: str) -> Iterator[int]:
        """Let a client that has a request for `server` send it, and deliver that."""
        yield from self._take(self._calls_to(server))
        yield from self._take(self._due())
