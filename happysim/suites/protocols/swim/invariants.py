"""The invariants of SWIM. Sections are those of Das, Gupta and Motivala, DSN 2002."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from happysim.protocols.swim import Ack, Claim, MembershipProtocol, PingRequest, Status, Update
from happysim.worlds.world import World


def members_of(world: World) -> tuple[Any, ...]:
    """Return all members, including those that are down or have left."""
    return world.nodes(MembershipProtocol)


def active(world: World) -> list[Any]:
    """Return the members that are up and have not left."""
    return [each for each in members_of(world) if each.is_up and each.claims and not each.has_left]


# -- incarnations (section 4.2) -------------------------------------------------------------------


def incarnation_ownership(world: World) -> bool | str:
    """Only a member increments its own incarnation, so no other member knows it by a higher one.

    Every member is known by incarnation 0 from the beginning, even before its first start.
    """
    for member in members_of(world):
        for name, claim in member.claims.items():
            if name not in member.watched and claim.incarnation > max(world[name].incarnation, 0):
                return f"{member.name} knows {name} by an incarnation that it has not reached"
    return True


def monotonic_incarnations(before: World, after: World) -> bool:
    """A member's incarnation never decreases, even across crashes."""
    return all(after[each.name].incarnation >= each.incarnation for each in members_of(before))


def monotonic_claims(before: World, after: World) -> bool | str:
    """A member's record of another's (incarnation, status) never goes back, until it restarts."""
    for member in members_of(before):
        now = after[member.name]
        if not (member.is_up and now.is_up):
            continue
        for name, claim in member.claims.items():
            if name not in now.claims or now.claims[name] < claim:
                return f"{member.name} went back from {claim} to {now.claims.get(name)} of {name}"
    return True


def self_knowledge(world: World) -> bool | str:
    """A member lists itself with its current incarnation, and as ALIVE until it leaves."""
    for member in members_of(world):
        own = Claim(member.incarnation, Status.LEFT if member.has_left else Status.ALIVE)
        if member.is_up and (claim := member.claims.get(member.name)) != own:
            return f"{member.name} is {own}, but claims to be {claim}"
    return True


# -- probes and suspicion (sections 3.1, 4.2 and 4.3) ---------------------------------------------


def suspicion_timers(world: World) -> bool | str:
    """A member has a timeout for exactly those that it suspects, and a timer for its next probe."""
    for member in active(world):
        timed = {name for name, periods in member.suspicions.items() if periods > 0}
        if set(member.suspected_members) != timed or "period" not in member.timers:
            return f"{member.name} suspects {member.suspected_members}, for {member.suspicions}"
    return True


def round_robin(before: World, after: World) -> bool | str:
    """A round probes each member that is not dead and has not left, once."""
    for member in active(before):
        now = after[member.name]
        if now.is_up and now.sequence > member.sequence and now.probe is not None:
            turns, others = sorted([now.probe.target, *now.round]), now.others()
            rest = [name for name in member.round if name in others]
            if turns != sorted(rest or others):
                return f"{member.name} begins a round of {turns} alone"
    return True


def delegation(before: World, after: World) -> bool | str:
    """An indirect probe uses the configured number of distinct helpers, or all that there are."""
    for member in active(before):
        probe, was = after[member.name].probe, member.probe
        if probe is not None and probe.is_indirect and was is not None and not was.is_indirect:
            pool = set(member.members_of(member.others())) - {probe.target}
            wanted = min(member.delegates, len(pool))
            if len(pool.intersection(probe.delegates)) != wanted or len(probe.delegates) != wanted:
                return f"{member.name} asks {probe.delegates} of {sorted(pool)} for {probe.target}"
    return True


def bounded_health(world: World) -> bool | str:
    """Lifeguard's local health stays between 0 and `health_max`."""
    for member in members_of(world):
        if not 0 <= member.health <= member.health_max:
            return f"{member.name} has the local health {member.health}"
    return True


# -- dissemination (section 4.1) ------------------------------------------------------------------


def dissemination(before: World, after: World) -> bool | str:
    """A member piggybacks each membership update on enough messages before it stops.

    Enough is `gossip_factor` times the logarithm of the group size.
    """
    for member in active(before):
        now = after[member.name]
        if not now.is_up or now.has_left:
            continue
        # The step may have changed the size of the group, on which the number of sends depends.
        enough = member.gossip_factor * min(member.bits(), now.bits())
        # One handler sends a ping, or a request to each delegate.
        at_once = max(1, member.delegates)
        for name, claim in now.claims.items():
            sent = now.gossip.get(name, enough)
            is_new = member.claims.get(name) != claim and name not in member.watched
            if is_new and sent > 1:
                return f"{member.name} learns {claim} of {name}, and tells nobody"
        for name, sent in member.gossip.items():
            if name not in now.gossip and sent < enough - at_once:
                return f"{member.name} stops telling of {name} after {sent} messages"
    return True


def piggybacking(before: World, after: World) -> bool | str:
    """A message carries the updates that were sent least often, and at most `updates_max`."""
    for member in active(before):
        now = after[member.name]
        if not now.is_up or now.has_left or now.gossip == member.gossip:
            continue
        # The counts of the others may have been reset in this step. That also happens without a new
        # claim, if the sender has missed a refutation.
        counts = {
            name: count
            for name, count in member.gossip.items()
            if name != member.name
            and now.claims.get(name) == member.claims[name]
            and member.claims[name].status is not Status.LEFT
            and not (count and now.gossip.get(name) in (0, 1))
        }
        sent = {name: count for name, count in counts.items() if now.gossip.get(name) != count}
        unsent = [count for name, count in counts.items() if name not in sent]
        is_indirect = now.probe != member.probe and now.probe is not None and now.probe.is_indirect
        messages = len(now.probe.delegates) if is_indirect else 1
        is_unfair = bool(sent and unsent) and max(sent.values()) > min(unsent)
        if is_unfair or len(sent) > messages * member.updates_max:
            return f"{member.name} sends the updates {sorted(sent)} of {member.gossip}"
    return True


# -- rules that read the messages in flight, and so need a search ---------------------------------


def _own_claims(before: World, after: World, status: Status) -> Iterator[tuple[Any, str, Claim]]:
    """Yield (member, node name, new belief) if a member gives a node the `status` in this step.

    Beliefs that it may have learned from gossip are left out.
    """
    for member in members_of(before):
        for name, claim in after[member.name].claims.items():
            if claim.status is status and member.claims.get(name) != claim:
                inbox = (each.message for each in before.in_flight_to(member.name))
                if not any(Update(name, *claim) in getattr(e, "updates", ()) for e in inbox):
                    yield member, name, claim


def suspicion_before_death(before: World, after: World) -> bool | str:
    """A member is declared dead only after a suspicion of that incarnation has timed out."""
    for member, name, claim in _own_claims(before, after, Status.DEAD):
        suspected = member.claims.get(name) == Claim(claim.incarnation, Status.SUSPECT)
        if not suspected or member.suspicions.get(name) != 1:
            return f"{member.name} declares {name} dead, which it took to be {member.claims[name]}"
    return True


def probe_before_suspicion(before: World, after: World) -> bool | str:
    """A member is suspected only after direct and indirect probes have failed."""
    for member, name, _ in _own_claims(before, after, Status.SUSPECT):
        probe = member.probe
        if probe is None or probe.target != name or not probe.is_indirect:
            return f"{member.name} suspects {name} after the probe {probe}"
    return True


def indirect_probes(world: World) -> bool | str:
    """Each helper that an indirect probe lists was sent a request to ping the target.

    This needs a `duplicating` network, on which sent messages stay in flight.
    """
    for member in active(world):
        probe = member.probe
        if probe is None:
            continue
        for delegate in probe.delegates:
            if not any(
                isinstance(sent.message, PingRequest)
                and sent.source == member.name
                and (sent.message.sequence, sent.message.target) == (probe.sequence, probe.target)
                for sent in world.in_flight_to(delegate)
            ):
                return f"{member.name} did not ask {delegate} to ping {probe.target}"
    return True


def authentic_acks(world: World) -> bool | str:
    """A helper of an indirect probe relays only acks that the target has sent.

    This needs a `duplicating` network, on which sent messages stay in flight.
    """
    acks = [sent for sent in world.in_flight if isinstance(sent.message, Ack)]
    known = {(e.source, e.target, e.message.sequence, e.message.origin) for e in acks}
    for sent in acks:
        ack = sent.message
        original = ack.member, sent.source, ack.sequence, ack.origin
        if sent.source != ack.member and original not in known:
            return f"{sent.source} says that {ack.member} is alive, which did not"
    return True


# -- liveness -------------------------------------------------------------------------------------


def wrong_views(world: World) -> str:
    """Describe each member's wrong belief about whether a node is alive, or return "" if none."""
    members = active(world)
    alive = {each.name for each in members}
    alive |= {name for each in members for name in each.watched if world[name].is_up}
    return ", ".join(
        f"{member.name} takes {name} to be {claim.status.name}"
        for member in members
        for name, claim in member.claims.items()
        if (claim.status is not Status.ALIVE if name in alive else not claim.is_gone)
    )


def converges(world: World) -> bool | str:
    """No member is wrong about another's status, and the group is connected.

    An edge is a member that lists another as alive. The graph need not be complete, because two
    members may never hear of each other if the gossip about a newcomer was lost.
    """
    if wrong := wrong_views(world):
        return wrong
    members = active(world)
    reached = {each.name for each in members[:1]}
    for _ in members:
        reached.update(*(each.alive_members for each in members if each.name in reached))
    apart = [each.name for each in members if each.name not in reached]
    return not apart or f"{members[0].name} has no way to hear of {' '.join(apart)}"


def full_membership(world: World) -> bool | str:
    """Each member lists exactly the active members as alive, and knows which have left."""
    members = active(world)
    left = [each.name for each in members_of(world) if each.is_up and each.has_left]
    for member in members:
        known = set(member.members_of(member.alive_members)), set(member.named(Status.LEFT))
        if known != ({each.name for each in members}, set(left)):
            return f"{member.name} has {', '.join(f'{n} {c}' for n, c in member.claims.items())}"
    return wrong_views(world) or True


def quiescence(world: World) -> bool | str:
    """Each member that has a peer stops gossiping, and its Lifeguard health score returns to 0."""
    for member in active(world):
        if member.members_of(member.others()) and (member.gossip or member.health):
            return f"{member.name} still gossips {member.gossip}, with health {member.health}"
    return True
