"""The adversary of `adversary.py` for a cluster of programs, whose fields and timers are hidden.

It sees only messages. A message's *signature* is its link and its first letters, and its
*surprise* is the time since the last such message, as a share of the run's unit. A move follows a
message with a probability that grows with that, when it leaves or when it has arrived. So a rare
reply is late, or its link is cut before the next request, more often than all heartbeats together.
While the programs are silent, moves come at random times.

Some runs instead make a few *kinds* of message slow on all links, which are signatures without the
link. One phase of a protocol then stays half done while others complete, as a write that has
reached a minority does during two reads. Independent delays seldom give that.
"""

from __future__ import annotations

import re
from functools import partial
from typing import Any

from happysim.content.random_streams import floats
from happysim.model.choice import Kind
from happysim.model.declared import is_of_stream
from happysim.sim.adversary.adversary import Effect
from happysim.sim.adversary.program_run import ProgramRun
from happysim.sim.faults import Fault
from happysim.sim.faults.network import Partition
from happysim.sim.faults.node import Crash, Pause
from happysim.sim.runtime.cluster import optional
from happysim.sim.runtime.route import Route

_NO_LETTERS = re.compile(r"\\x..|[^A-Za-z]")
# The letters that identify a kind of message, the share of slow kinds, and of their late messages.
_KIND_LETTERS, _SLOW_KINDS, _SLOW_MESSAGES = 12, 0.3, 0.8


class ProgramAdversary(ProgramRun):
    """Follows surprising messages with delays, losses and faults."""

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        if self._period.begin < self._period.started:
            self._disturb_start(self._period.started)
        begin, busy, draw = self._period.begin, self._period.busy, floats(self.seed, "silence")
        for _ in range(self._rate):
            self.event_queue.at(begin + int((busy - begin) * draw()), optional, self._end_silence)

    def draw_style(self, world: Any) -> None:
        """See `ProgramRun`."""
        period, draw, pick = self._period, self._draw, self._pick
        busy, self._left = period.busy - period.begin, dict(vars(world.tables.faults))
        # By link: what happens to its messages, by how much they lag, and until when.
        self._troubles: dict[tuple[str, str], tuple[Effect, int, int]] = {}
        self._seen: dict[Any, int] = {}
        self._quick = 1000 + self._least // pick((1000, 100, 10))
        # The share of the messages that are late, and the moves per unit of time.
        self._late, self._rate = pick((0, 0, 0.02, 0.1, 0.3, 0.6)), pick((1, 4, 12))
        self._has_slow_kinds = not self._late and floats(self.seed, "slow kinds")() < 0.5
        self._is_slow: dict[str, bool] = {}
        self._calm_until = period.begin + busy * draw() * pick((0, 0.3, 0.7))
        # A budget is often small, so it is not always spent at the first chance.
        self._saves_until = period.begin + busy * draw() * pick((0, 0.5, 1))
        self._moves = [""] * pick((1, 3, 6))
        for budget in "partitions", "cuts", "crashes", "pauses":
            weight = pick((0, 3, 8))
            self._moves += [budget] * (weight if self._left[budget] else 0)

    def _disturb_start(self, started: int) -> None:
        """Let one node hear, or be heard, late until after `started`.

        A start has so few messages that the moves which follow them would seldom hit it. Nor do
        they split five nodes or more, so that each side works alone; most such starts do.
        """
        pick, names = self._pick, [each.name for each in self.nodes]
        self._calm_until = 0
        if len(names) >= 5 and pick((False, True, True)):
            minority = sorted(names, key=lambda _: self._draw())[: (len(names) - 1) // 2]
            apart = [(a, b) for a in names for b in names if (a in minority) != (b in minority)]
            self._troubles |= dict.fromkeys(apart, (Effect.HOLD, 0, self._period.end))
            return
        slow, (out, back) = pick(names), pick(((True, True), (True, False), (False, True)))
        links = [(slow, e) for e in names if out] + [(e, slow) for e in names if back]
        lag = self._duration()
        self._troubles |= dict.fromkeys(links, (Effect.LAG, lag, started + lag))

    def _end_silence(self) -> None:
        """Make a move if there has been no message to follow for a whole unit, or none at all."""
        if all(self.now - each > self._unit for each in self._seen.values()):
            near, other = self._pick(self.nodes), self._pick(self.nodes)
            self._strike(self._pick(self._moves), near.name, other.name)

    def _spends(self, budget: str) -> bool:
        self._left[budget] -= 1
        return bool(self._left[budget] >= 0)

    def delays_of(self, route: Route, message: Any, least: int) -> list[int]:
        """See `ProgramRun`."""
        now, draw, pick, ends = self.now, self._draw, self._pick, (route.source, route.target.name)
        data = getattr(message, "data", "") if {*ends} <= {*self._declared.programs} else ""
        key = ends, type(message), _NO_LETTERS.sub("", str(data)[:100])
        surprise = min(1, (now - self._seen.get(key, -self._unit)) / self._unit)
        self._seen[key], delay = now, least + int(draw() * self._quick)
        if self._has_slow_kinds and data and now >= self._period.begin:
            is_slow = self._is_slow.setdefault(key[2][:_KIND_LETTERS], draw() < _SLOW_KINDS)
            extra = int(0.9 * self._unit * draw())
            delay += extra if is_slow and draw() < _SLOW_MESSAGES else 0
        if now < self._calm_until:
            return [delay]
        if draw() * (len(self._seen) + 4) < surprise**2 * self._rate:
            # A node that holds a lock may be silent, so a bystander is hit too.
            pair = pick((ends, ends[::-1], ends[::-1], *2 * [(pick(self.nodes).name, pick(ends))]))
            move = partial(self._strike, pick(self._moves), *pair)
            if not move.args[0] and draw() < 0.5:
                move()
            else:
                self.event_queue.at(now + pick((1, 1 + delay, 1 + delay)), optional, move)
        effect, lag, until = self._troubles.get(ends, (None, 0, 0))
        if now < until:
            delay += lag if effect is Effect.LAG else until - now
        elif draw() < self._late:
            delay += self._duration()
        if is_of_stream(message):
            return [delay]
        is_doomed = effect is Effect.LOSE if now < until else draw() < self._late / 4
        may_drop = self._declared.faults.may_drop(*ends)
        if is_doomed and (self._is_lossy or (may_drop and self._spends("drops"))):
            self.struck.add(Kind.DROP)
            return []
        repeats = not route.ordered and draw() < surprise / 8 and self._spends("duplicates")
        second_delay = self._duration()
        if not repeats:
            return [delay]
        self.struck.add(Kind.DUPLICATE)
        return [delay, second_delay]

    def _strike(self, budget: str, near: str, other: str) -> None:
        """Start a fault of `budget` around `near`, which talks to `other`, or else a trouble."""
        pick, now, faults = self._pick, self.now, self._declared.faults
        lasting = self._duration() + pick((0, 0, 1, 3)) * self._unit or self._unit
        out, back = pick(((True, True), (True, True), (True, False), (False, True)))
        peers = [other] if budget else pick(([other], [*self.processes]))
        links = [(near, each) for each in peers if out] + [(each, near) for each in peers if back]
        if not budget:
            effect = pick((Effect.HOLD, Effect.LAG, Effect.LOSE))
            self._troubles |= dict.fromkeys(links, (effect, self._duration(), now + lasting))
            return
        nodes, active = {e.name: e for e in self.nodes}, [e for e, _ in self.nemesis.active]
        if near not in nodes or not self._saves_until <= now < self.faults_until:
            return
        if budget == "partitions" and all(getattr(each, "one_way", True) for each in active):
            budgets = self.initial_world.tables.fault_budgets
            splits = [budgets.sides(each) for each in budgets.splits]
            for sides in splits and [pick(splits + 4 * [e for e in splits if (near,) in e])]:
                self._inject(Partition(*sides), budget, "heals", lasting)
        for cut in (
            Partition([a], [b], one_way=True) for a, b in links if budget == "cuts" and a != b
        ):
            if other in nodes and cut not in active:
                self._inject(cut, budget, "mends", lasting)
        if nodes[near].gate is not None or near not in (faults.crashable or nodes):
            return
        if budget == "pauses":
            self._inject(Pause(near), budget, "", min(lasting, self._declared.pause_max_ns))
        # In a search, the peers of a crashed program learn of it. Here they do once it is back.
        is_brief = self._declared.is_implied and near in self._declared.programs
        may_crash = sum(not each.is_up for each in self.nodes) < faults.down_max
        if budget == "crashes" and may_crash and (self._left["restarts"] > 0 or not is_brief):
            self._inject(Crash(near), budget, "restarts", 0 if is_brief else pick((0, lasting)))

    def _inject(self, fault: Fault, budget: str, repairs: str, lasting: int) -> None:
        if self._spends(budget):
            is_repaired = not repairs or self._spends(repairs)
            if not is_repaired:
                self._permanent.append(fault)
            self.nemesis.hold(fault, lasting if is_repaired else None)
