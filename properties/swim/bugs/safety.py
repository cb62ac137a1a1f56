"""Buggy variants of SWIM, with one bug each, and the properties that catch them."""

from __future__ import annotations

from happysim import Host, must_break
from happysim.protocols.swim import (
    Ack,
    Claim,
    MembershipProtocol,
    Ping,
    PingRequest,
    Probe,
    Status,
    Update,
)
from properties.support.sizes import slow
from properties.support.variants import until_caught
from properties.swim import safety as right
from properties.swim.safety import (
    back_from_the_dead,
    first_steps,
    four_members,
    one_has_left,
    one_prober,
    one_prober_and_a_crash,
    simulated_run,
    the_first_comes_back,
)


class SuspectsForEver(MembershipProtocol):
    """Starts no suspicion timeout in a small group, and so never declares a member dead."""

    def watch_suspect(self, name: str) -> None:
        if self.bits() > 2:
            super().watch_suspect(name)


class ProbesWhomItHasHeard(MembershipProtocol):
    """Probes only members that it has heard from, so one that crashed earlier stays ALIVE."""

    heard: set[str] = set()

    def take(self, host: Host, sender: str, updates: tuple[Update, ...]) -> bool:
        self.heard.add(sender)
        return super().take(host, sender, updates)

    def next_target(self, host: Host) -> str | None:
        if not self.round:
            self.round = [name for name in self.others() if name in self.heard]
        return self.round.pop(0) if self.round else None


class PingsTheDelegate(MembershipProtocol):
    """Pings the delegate itself instead of asking it to ping the target."""

    def ask_delegate(self, host: Host, delegate: str, probe: Probe) -> None:
        host.send(delegate, Ping(probe.sequence, self.name, self.updates_for(delegate)))


class NeverRaises(MembershipProtocol):
    """Refutes a suspicion without incrementing its incarnation."""

    def raise_incarnation(self, to: int) -> None:
        pass


class MissesItsAcks(MembershipProtocol):
    """Compares sequence numbers off by one, so every ack looks stale."""

    def is_answered(self, ack: Ack) -> bool:
        later = Ack(ack.sequence - 1, ack.origin, ack.member)
        return super().is_answered(later)


class TellsOnce(MembershipProtocol):
    """Piggybacks each update on only one message."""

    def updates_for(self, to: str) -> tuple[Update, ...]:
        updates = super().updates_for(to)
        self.gossip = {}
        return updates


class KeepsItToItself(MembershipProtocol):
    """Adopts updates from others, but does not gossip them."""

    def take(self, host: Host, sender: str, updates: tuple[Update, ...]) -> bool:
        own = dict(self.gossip)
        listens = super().take(host, sender, updates)
        self.gossip = own
        return listens


class BuriesAtOnce(MembershipProtocol):
    """Declares a silent member dead without suspecting it first."""

    def judge(self, host: Host) -> None:
        if self.probe is not None:
            target, self.probe = self.probe.target, None
            incarnation = self.claims[target].incarnation
            self.learn(host, Update(target, incarnation, Status.DEAD))


class JudgesTooEarly(MembershipProtocol):
    """Suspects a silent member when the period ends, even without an indirect probe."""

    def is_undecided(self) -> bool:
        return False


class VouchesForTheTarget(MembershipProtocol):
    """As a delegate, acknowledges for the target without pinging it."""

    def probe_for(self, host: Host, sender: str, request: PingRequest) -> None:
        if self.take(host, sender, request.updates):
            host.send(sender, Ack(request.sequence, sender, request.target))


class RefutesForOthers(MembershipProtocol):
    """Refutes a suspicion on the suspect's behalf when it receives its ack."""

    def take_ack(self, host: Host, sender: str, ack: Ack) -> None:
        super().take_ack(host, sender, ack)
        claim = self.claims[ack.member]
        if claim.status is Status.SUSPECT:
            self.learn(host, Update(ack.member, claim.incarnation + 1, Status.ALIVE))


class TakesTheLastWord(MembershipProtocol):
    """Lets the last status heard for an incarnation win, so an old ALIVE clears a suspicion."""

    def overrides(self, known: Claim | None, heard: Claim) -> bool:
        return known is None or known.incarnation <= heard.incarnation


class ForgetsItsIncarnation(MembershipProtocol):
    """Keeps its incarnation in memory only, so claims from before a restart still apply."""

    incarnation: int = -1


class LeavesTheDeadAlone(MembershipProtocol):
    """Never pings dead members, so the sides of a healed partition never reconnect."""

    def knock(self, host: Host) -> None:
        pass


class AsksWhileAlone(MembershipProtocol):
    """Stops contacting its seeds once it knows any member, although they may know others."""

    def ask_to_join(self, host: Host) -> None:
        if not self.others():
            super().ask_to_join(host)


class ForgetsWhomItMet(MembershipProtocol):
    """Knows only its seeds after a restart, and the first member has none."""

    def meet(self, name: str) -> None:
        pass


class KnowsItsSeedsAlone(AsksWhileAlone, ForgetsWhomItMet):
    """Forgets its peers in a restart, and stops contacting its seeds once it knows any member.

    So the group loses a first member, which has no seeds, if the others restart while it is down.
    """

    def knock_indirectly(self, host: Host, target: str) -> None:
        pass  # The delegate would learn of the first member again.


class WaitsForARefutation(MembershipProtocol):
    """Waits for a monitored non-member to refute a suspicion, which only members can do."""

    def clear(self, host: Host, ack: Ack) -> None:
        pass


class LeavesWhoLeftAlone(ForgetsWhomItMet):
    """Pings only dead members, so one that left and returns with an empty disk stays isolated."""

    def knock(self, host: Host) -> None:
        if self.dead_members:
            super().knock(host)


class RefutesOnce(MembershipProtocol):
    """Refutes a suspicion only once, so a member that missed the refutation never learns of it."""

    def answer_claim(self, host: Host, update: Update) -> None:
        if update.incarnation >= self.incarnation:
            super().answer_claim(host, update)


class LeavesItToWhoLeft(MembershipProtocol):
    """Does not gossip again that a member has left, so a peer that forgot this declares it dead."""

    def speak_for_who_left(self, update: Update) -> None:
        pass


# -- the properties that catch them ----------------------------------------------------------------


suspects_are_never_declared_dead = must_break(
    right.suspicion_timers.over(one_prober, kind=SuspectsForEver)
)
a_member_never_heard_of_stays_alive = must_break(
    right.completeness.over(first_steps, kind=ProbesWhomItHasHeard)
)
an_indirect_probe_is_a_plain_ping = must_break(
    right.indirect_probes.over(one_prober, kind=PingsTheDelegate)
)
a_cut_link_condemns_two = slow(
    must_break(right.a_cut_link_causes_no_suspicion.over(four_members, kind=PingsTheDelegate))
)
a_refutation_does_not_override = must_break(
    right.a_suspicion_heard_of_is_refuted.over(back_from_the_dead, kind=NeverRaises)
)
healthy_members_stay_dead = slow(
    must_break(right.after_a_partition_all_are_back.over(four_members, kind=NeverRaises))
)
all_are_suspected_without_faults = slow(
    must_break(right.accuracy.over(four_members, kind=MissesItsAcks))
)
an_update_is_gossiped_once = must_break(right.dissemination.over(one_prober, kind=TellsOnce))
an_update_is_not_passed_on = must_break(right.dissemination.over(one_prober, kind=KeepsItToItself))
a_member_dies_unsuspected = must_break(
    right.suspicion_before_death.over(one_prober, kind=BuriesAtOnce)
)
a_member_is_suspected_unprobed = must_break(
    right.probe_before_suspicion.over(one_prober, kind=JudgesTooEarly)
)
a_delegate_vouches_for_the_dead = must_break(
    right.authentic_acks.over(one_prober, kind=VouchesForTheTarget)
)
an_incarnation_is_made_up = must_break(
    right.incarnation_ownership.over(one_prober, kind=RefutesForOthers)
)
an_old_claim_comes_back = must_break(right.monotonic_claims.over(one_prober, kind=TakesTheLastWord))
an_incarnation_is_forgotten = must_break(
    right.monotonic_incarnations.over(one_prober_and_a_crash, kind=ForgetsItsIncarnation)
)
two_sides_never_meet_again = slow(
    must_break(right.after_a_partition_all_are_back.over(four_members, kind=LeavesTheDeadAlone))
)
one_member_misses_the_answer = slow(
    must_break(right.a_late_member_catches_up.over(four_members, kind=RefutesOnce))
)
a_departed_member_is_declared_dead = slow(
    must_break(
        right.a_returning_member_learns_of_a_leave.over(one_has_left, kind=LeavesItToWhoLeft)
    )
)
a_returning_member_stays_isolated = slow(
    must_break(
        right.a_departed_member_can_rejoin.over(the_first_comes_back, kind=LeavesWhoLeftAlone)
    )
)
the_first_member_is_alone = slow(
    must_break(
        right.live_members_find_the_group.over(right.the_first_was_away, kind=KnowsItsSeedsAlone)
    )
)
two_groups_start_apart_and_stay_so = slow(
    must_break(
        right.live_members_find_the_group.over(right.a_start_while_cut_off, kind=AsksWhileAlone)
    )
)
two_members_never_meet_again = slow(
    must_break(
        right.live_members_find_the_group.over(right.the_seed_is_gone, kind=ForgetsWhomItMet)
    )
)
a_watched_node_stays_dead = slow(
    must_break(
        right.a_watcher_knows_the_live_nodes.over(right.hosts_are_watched, kind=WaitsForARefutation)
    )
)
healthy_members_stay_dead_simulated = slow(
    must_break(
        right.a_majority_agrees_on_the_members.over(until_caught(simulated_run), kind=NeverRaises)
    )
)
two_sides_never_meet_again_simulated = slow(
    must_break(
        right.a_majority_agrees_on_the_members.over(
            until_caught(simulated_run), kind=LeavesTheDeadAlone
        )
    )
)
