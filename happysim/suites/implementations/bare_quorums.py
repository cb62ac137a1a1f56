"""Random runs in which each phase of a round reaches another bare majority.

The proof of Paxos rests on the one server in which two quorums intersect. Bugs in it need three
rounds whose quorums differ from phase to phase, and often a message of the first that arrives after
the second. Guided runs seldom get there, because a burst keeps its group of servers.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import count
from typing import Any

from happysim.content.prng import Random
from happysim.model.choice import Choice, Kind
from happysim.search.strategies.guided import Guided
from happysim.spec.report import Report
from happysim.suites.implementations.interrupted_rounds import InterruptedRounds, Rounds

# The hops after which each round may be cut short: two phases, each with its replies, take four.
_HOPS = (2, 2, 2, 3, 5), (2, 3, 5, 5, 5), (5,)
# The probabilities that a phase avoids the servers of the last one, and that a late message arrives
# between two rounds.
_AVOIDS, _ARRIVES = 0.7, 0.7
# The probability that a server of the last quorum restarts between two rounds, if one may.
_RESTARTS = 0.7
# There is one such run for so many guided ones.
_GUIDED_RUNS = 16
# It also ends after so many times three rounds, because each late message makes all steps dearer.
_CYCLES = 3


class _Quorums(Rounds):
    def _run(self) -> Iterator[int]:
        random, server, peers, held = self._random, "", [*self._servers], list[Choice]()
        for cycle in count(1):
            for hops in _HOPS:
                reached, server = [server], random.choice([e for e in peers if e != server])
                yield from self._request(server)
                yield from self._time_out(server)
                for hop in range(random.choice(hops)):
                    if hop % 2 == 0:
                        random.shuffle(peers)
                        peers.sort(key=reached.count if random.unit() < _AVOIDS else bool)
                        reached = [server, *[e for e in peers if e != server][: len(peers) // 2]]
                    for each in self._due():
                        if each.node not in reached:
                            self._late.add(each)
                        elif each in self._enabled:
                            yield self._enabled.index(each)
                for each in [e for e in held if random.unit() < _ARRIVES]:
                    yield from self._take([each] if each in self._enabled else [])
                held = self._due()
                self._late.update(held)
                crashes = [each for each in self._of(Kind.CRASH) if each.node in reached]
                if crashes and random.unit() < _RESTARTS:
                    yield from self._take(crashes)
                    yield from self._take(self._of(Kind.RESTART))
            self.has_ended, self.is_over = True, cycle >= _CYCLES
            yield random.below(len(self._enabled))


class _QuorumRounds(InterruptedRounds):
    def picker(self, random: Random, steps: int) -> Rounds:
        return _Quorums(random, self.servers)


@dataclass(frozen=True)
class QuorumsThenGuided(Guided):
    """Makes such runs of the `servers`, and then guided ones unless they have found a violation.

    One of the former has at most `steps_each` steps for each server.
    """

    servers: tuple[str, ...] = field(default=(), repr=False)
    steps_each: int = field(default=40, repr=False)

    def explore(self, *given: Any, **named: Any) -> Report:
        """See `Policy`."""
        runs, steps = 1 + (self.runs or 0) // _GUIDED_RUNS, self.steps_each * len(self.servers)
        first = _QuorumRounds(self.seed, runs, steps, self.servers).explore(*given, **named)
        goes_on = first.stopped == "runs" and not any(e.broken for e in first.verdicts.values())
        return super().explore(*given, **named) if goes_on else first
