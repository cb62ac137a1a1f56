"""SWIM's guarantees in virtual time. They assume clocks that run at the true rate."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from happysim.protocols.swim import Claim, MembershipProtocol, Probe, Status
from happysim.suites.protocols.swim.invariants import active, members_of
from happysim.worlds.world import World


def detection_periods(size: int, suspicion_factor: int) -> tuple[int, int]:
    """Return the most protocol periods until a crashed node is (suspected, declared dead).

    In a group of n = `size`, the node is probed within 2n - 1 periods (SWIM paper, section 4.3).
    That probe, and the one that was under way at the crash, take one each.
    """
    suspected = 2 * size + 1
    return suspected, suspected + suspicion_factor * size.bit_length() + 1


@dataclass
class _Seen:
    """A copy of a member's state after its previous step."""

    claims: dict[str, Claim] = field(default_factory=dict)
    suspicions: dict[str, int] = field(default_factory=dict)
    probe: Probe | None = None
    sequence: int = 0
    # By suspect: the earliest time at which the suspicion may end, in seconds.
    deadlines: dict[str, float] = field(default_factory=dict)


class JustifiedVerdicts:
    """A monitor that a member changes another's status only with evidence.

    Evidence is failed probes, a full suspicion timeout, or a fresh ack. Only the first member to
    hold a belief needs it, because the others may have that belief from gossip.
    """

    def __init__(self) -> None:
        self.seen: dict[str, _Seen] = {}
        self.published: set[tuple[str, Claim]] = set()
        self.last_step: dict[str, float] = {}
        # By member and sequence number, which a restart reuses: when that probe first began.
        self.probe_began: dict[tuple[str, int], float] = {}

    def __call__(self, world: World, name: str) -> bool | str:
        if not name.startswith("m"):
            return True
        member, now = world[name], world.now_seconds
        before = self.seen.pop(name, _Seen())
        # A handler that crashed may have answered a ping.
        self.last_step[name] = now
        if not member.is_up or member.has_left:
            self._publish_unfinished(before)
            return True
        wrong = next(self._violations(member, before, now), None)
        if member.probe is not None:
            self.probe_began.setdefault((name, member.probe.sequence), now)
        self.seen[name] = _Seen(
            dict(member.claims),
            dict(member.suspicions),
            member.probe,
            member.sequence,
            before.deadlines,
        )
        return wrong is None or f"{name} {wrong}"

    def _publish_unfinished(self, before: _Seen) -> None:
        """Excuse the suspicions and deaths that a member may have gossiped just before it crashed.

        `before` is its state after its last complete step.
        """
        pending = [(name, Status.DEAD) for name in before.suspicions]
        if before.probe is not None:
            pending.append((before.probe.target, Status.SUSPECT))
        for name, status in pending:
            self.published.add((name, Claim(before.claims[name].incarnation, status)))

    def _violations(self, member: Any, before: _Seen, now: float) -> Iterator[str]:
        for name, claim in member.claims.items():
            if claim != before.claims.get(name):
                if (name, claim) not in self.published:
                    yield from self._of_new_claim(name, claim, before, now)
                if name not in member.watched:
                    self.published.add((name, claim))
                if claim.status is Status.SUSPECT:
                    before.deadlines[name] = now + _least_suspicion(member, before)
            elif member.suspicions.get(name, 0) > before.suspicions.get(name, 0):
                yield f"restarts its suspicion of {name}, which is still {claim}"
        probe = before.probe
        if probe is not None and member.probe is None and member.sequence == before.sequence:
            is_acked = member.claims.get(probe.target) == before.claims[probe.target]
            began = self.probe_began[member.name, probe.sequence]
            if is_acked and self.last_step.get(probe.target, began) < began:
                yield f"ends its probe of {probe.target}, which has been silent since before it"

    def _of_new_claim(self, name: str, claim: Claim, before: _Seen, now: float) -> Iterator[str]:
        probe = before.probe
        if claim.status is Status.SUSPECT:
            if probe is None or probe.target != name or not probe.is_indirect:
                yield f"suspects {name} after the probe {probe}"
        elif claim.status is Status.DEAD:
            if before.claims.get(name) != Claim(claim.incarnation, Status.SUSPECT):
                yield f"declares {name} {claim}, but took it to be {before.claims.get(name)}"
            elif now < before.deadlines[name]:
                yield f"declares {name} dead {before.deadlines[name] - now:.2f} s too early"


def _least_suspicion(member: Any, before: _Seen) -> float:
    """Return the least time, in seconds, from a new suspicion by `member` to declaring the death.

    One period is subtracted, because the first may be about to end. `before` is its previous state.
    """
    stayed = [
        name
        for name, claim in before.claims.items()
        if not claim.is_gone and not member.claims.get(name, claim).is_gone
    ]
    periods = member.suspicion_factor * max(len(stayed), 2).bit_length()
    return float((periods - 1.001) * member.period_seconds)


class Completeness:
    """A monitor of time-bounded strong completeness: all members soon detect each crash.

    Each member must suspect the crashed node, and declare it dead, within `detection_periods`. This
    needs bounded delays, and members that do not restart.
    """

    def __init__(self) -> None:
        self.crashed_at: dict[str, float] = {}

    def __call__(self, world: World, name: str) -> bool | str:
        node = world[name]
        if not node.is_up:
            self.crashed_at.setdefault(name, world.now_seconds)
        elif isinstance(node, MembershipProtocol):
            suspected, declared_dead = detection_periods(len(node.claims), node.suspicion_factor)
            period = node.period_seconds * (1 + node.health_max)
            for victim, since in self.crashed_at.items():
                periods, status = (world.now_seconds - since) / period, node.claims[victim].status
                if periods > {Status.ALIVE: suspected, Status.SUSPECT: declared_dead}.get(
                    status, periods
                ):
                    return f"{name} takes {victim} to be {status.name} {periods:.0f} periods late"
        return True


def accuracy(world: World) -> bool | str:
    """If each probe gets an ack before its timeout, by any route, no live node is suspected."""
    for member in active(world):
        for name, claim in member.claims.items():
            if claim.status is not Status.ALIVE and world[name].is_up:
                return f"{member.name} takes {name} to be {claim.status.name}, although it is up"
    return True


def silent_after_leaving(before: World, after: World) -> bool | str:
    """A member that has left learns nothing and sets no timer, until it restarts."""
    for member in members_of(before):
        now = after[member.name]
        if member.has_left and now.is_up and (now.timers or now.claims != member.claims):
            return f"{member.name} has left, but still takes part"
    return True
