"""The clusters, helper nodes and gossip checks of the SWIM suite."""

from __future__ import annotations

from collections.abc import Generator, Mapping
from dataclasses import dataclass
from itertools import product
from typing import Any, Literal

from happysim.model.faults import Faults
from happysim.model.host import Host
from happysim.model.node import Node, action, on
from happysim.model.script import Script, call, sleep
from happysim.protocols.swim import (
    Ack,
    Claim,
    Leave,
    MembershipProtocol,
    News,
    Ping,
    PingRequest,
    Status,
    Update,
)
from happysim.suites.protocols.class_under_test import ClassUnderTest
from happysim.suites.protocols.environment import lan
from happysim.suites.protocols.swim.monitors import detection_periods
from happysim.worlds.world import World

# How members find each other: all are known, all join through `m1`, or each joins through the two
# before it, or through the one before it.
Joining = Literal["static", "one_seed", "two_seeds", "line"]

# The options that the suite varies together. The first set is the class's own defaults.
PROFILES: Mapping[str, Mapping[str, int]] = {
    "defaults": {},
    "short": {"delegates": 1, "suspicion_factor": 1, "gossip_factor": 2, "updates_max": 2},
    "lifeguard": {"delegates": 2, "suspicion_factor": 2, "health_max": 2},
}


def member_names(size: int) -> tuple[str, ...]:
    """Return `m1`, `m2`, ... for a group of `size` members."""
    return tuple(f"m{number}" for number in range(1, size + 1))


def leaver(name: str, wait: tuple[float, float], timeout: float) -> Generator[Any, Any, None]:
    """After a time in the range `wait`, ask member `name` to leave until it confirms."""
    yield sleep(wait)
    while (yield call(name, Leave(), timeout=timeout)) is not None:
        pass


class Bystander(Node):
    """A node that is not a member. Members can monitor it, because its host answers pings."""


class Gossiper(Node):
    """A fake member that pings the member under test, `m1`, up to `pings` times.

    Each ping carries an arbitrary incarnation and status for `m1` or `m3`.
    """

    pings: int
    told: tuple[Update, ...] = ()
    ack: Ack | None = None  # of the latest ping

    @action(when=lambda self: len(self.told) < self.pings and (self.ack or not self.told))
    def gossip(self, host: Host) -> None:
        """Send the next ping."""
        update = Update(*host.choose(list(product(("m1", "m3"), range(3), Status))))
        self.told, self.ack = (*self.told, update), None
        host.send("m1", Ping(len(self.told), self.name, (update,)))

    @on(Ack)
    def take_ack(self, host: Host, sender: str, ack: Ack) -> None:
        """Record the ack of the latest ping, which allows the next ping."""
        self.ack = ack

    @on(Ping, PingRequest, News)
    def ignore(self, host: Host, sender: str, message: object) -> None:
        """Take no other part in the protocol."""


def override_rules(world: World) -> bool | str:
    """Of the updates that a member has heard about another, it keeps the overriding one.

    See section 4.2 of the SWIM paper.
    """
    gossiper = world["m2"]
    heard = [each.claim for each in gossiper.told if each.member == "m3"]
    greatest = max(heard, default=None)
    if gossiper.ack is None or greatest is None:
        return True
    held = world["m1"].claims.get("m3")
    return held == greatest or f"m1 has heard {', '.join(map(str, heard))} of m3, and holds {held}"


def refutation(world: World) -> bool | str:
    """A member that hears any report that it is not alive gossips an ALIVE that overrides it."""
    gossiper = world["m2"]
    if gossiper.ack is None:
        return True
    accusation, own = gossiper.told[-1], world["m1"].claims["m1"]
    if accusation.member != "m1" or accusation.status is Status.ALIVE:
        return True
    if own <= accusation.claim or own != Claim(own.incarnation, Status.ALIVE):
        return f"m1 has heard that it is {accusation.claim}, and claims to be {own}"
    # The member's own probes use up the retransmissions of its answer.
    is_spread = world["m1"].gossip.get("m1", 2) <= 1 or world["m1"].sequence > 0
    return is_spread or f"m1 has heard that it is {accusation.claim}, and does not spread {own}"


@dataclass(frozen=True)
class SwimScenarios:
    """Builds worlds of `member`s named `m1`, `m2`, ..."""

    member: ClassUnderTest[MembershipProtocol]

    def make(self, name: str, profile: str, **more: Any) -> MembershipProtocol:
        """Return a member with the options `PROFILES[profile]`, overridden by the user's."""
        options = {key: self.member.option(key, value) for key, value in PROFILES[profile].items()}
        return self.member.make(name, **options, **more)

    def profiles(self) -> tuple[str, ...]:
        """Return the names of the option sets in `PROFILES`, without duplicates.

        Two sets may become equal once the user's options override them.
        """
        keys = sorted({key for each in PROFILES.values() for key in each})
        distinct: dict[tuple[int, ...], str] = {}
        for name in PROFILES:
            member = self.make("m1", name)
            distinct.setdefault(tuple(getattr(member, key) for key in keys), name)
        return tuple(distinct.values())

    @property
    def period(self) -> float:
        """The protocol period in seconds."""
        return float(self.member.option("period_seconds"))

    def detection_seconds(self, size: int, *profiles: str) -> float:
        """Return the longest time for a group of `size` to declare a crashed node dead.

        It is the maximum over `profiles`, which name option sets in `PROFILES` (by default all).
        """
        members = [self.make("m1", each) for each in profiles or self.profiles()]
        return self.period * max(
            detection_periods(size, each.suspicion_factor)[1] * (1 + each.health_max)
            for each in members
        )

    def members(
        self, size: int, profile: str, joining: Joining = "static"
    ) -> list[MembershipProtocol]:
        """Return `size` members with the option set `PROFILES[profile]`.

        `joining` selects their seeds, which are earlier members. With "static" all know each other.
        """
        names = member_names(size)

        def seeds(at: int) -> tuple[str, ...] | None:
            before = names[:at]
            return {"one_seed": before[:1], "two_seeds": before[-2:], "line": before[-1:]}.get(
                joining
            )

        return [self.make(name, profile, seeds=seeds(at)) for at, name in enumerate(names)]

    def gossiped_to(self, pings: int) -> World:
        """Return a world where the member `m1` gets any sequence of `pings` membership updates."""
        member = self.make("m1", "defaults", peers=("m2", "m3"))
        return World.of(member, Gossiper("m2", pings), Gossiper("m3", 0))

    def timed(self, *processes: Node | Script) -> World:
        """Return a world for a simulation, in which no direct or indirect ack is late."""
        probe = self.member.option("probe_seconds")
        hop = 0.9 * min(probe / 2, (self.period - probe) / 4)
        faults = Faults(crashes=1, unsynced_loss=True)
        return World.of(*processes, faults=faults, network=lan(hop))

    def monitoring(self, size: int, profile: str) -> World:
        """Return a world to simulate, where `size - 1` members also probe the non-member `n1`."""
        bystander = Bystander("n1")
        members = [self.make(name, profile, nodes=[bystander]) for name in member_names(size - 1)]
        return self.timed(*members, bystander)
