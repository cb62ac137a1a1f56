"""A SWIM member: joining, leaving, and the probes of each protocol period.

**Source**: Das, Gupta and Motivala, *SWIM: scalable weakly-consistent infection-style process group
membership protocol*, DSN 2002, to which the section numbers refer. Dadgar, Phillips and Currey,
*Lifeguard: local health awareness for more accurate failure detection*, DSN-W 2018, for local
health and for notifying a suspect.

**Assumes**: messages may be lost, delayed, reordered and duplicated. Members crash, and restart
with what they have synced. No failure detector is accurate in an asynchronous system (Chandra and
Toueg 1996), so guarantees beyond safety depend on timing. If round trips take less than
`probe_seconds`, no live member is suspected. All members learn of a crash after at most 2n - 1
periods until it is probed, plus the suspicion timeout, plus a few periods of gossip.

**Promises**, whatever the timing: only a member itself increments its incarnation. No member is
declared dead without being suspected first, or suspected without an indirect probe if delegates are
available. An overridden claim never returns.

**Deviates**:
- A higher incarnation overrides DEAD (see `claims`). Each period a member pings one dead member,
  and in every eighth also through a delegate, so that they find each other again after a partition
  or around a cut link. It also pings one that has left, so that it can return without knowing any
  member. A restarted member learns the group only from others. If it has `seeds`, each period it
  contacts one seed or previously known member that it has not heard of since the restart.
- A suspicion lasts a number of the suspecting member's periods, not a fixed time.
- A ping carries its origin, which routes the ack, so delegates keep no state.
- In a search a period may end before its direct ping times out. The period is then extended.
- Lifeguard's nacks and dynamic suspicion timeouts are not implemented.
"""

from __future__ import annotations

from dataclasses import replace

from happysim.model.host import Host
from happysim.model.host_ping import HostPing, HostPong
from happysim.model.node import on
from happysim.protocols.swim.claims import Claim, Status, Update
from happysim.protocols.swim.member_list import MemberList, Probe
from happysim.protocols.swim.messages import Ack, Join, Leave, News, Ping, PingRequest

_PERIODS_PER_INDIRECT_KNOCK = 8


class MembershipProtocol(MemberList):
    """A member of a SWIM group.

    Below, b is 1 + floor(log2 n) for a group of n members.

    Args:
        seeds: Members through which to join, instead of knowing the group from the start. Pass `()`
            for the first member of such a group.
        period_seconds: The protocol period. With delegates, at least three times `probe_seconds`.
        probe_seconds: The timeout of a direct ping. The rest of the period is for indirect probes.
        delegates: The number of members asked to probe indirectly.
        suspicion_factor: A suspicion lasts `suspicion_factor * b` periods.
        gossip_factor: An update is piggybacked on `gossip_factor * b` messages.
        updates_max: The maximum number of updates on one message.
        health_max: Above 0, turns on Lifeguard's local health. A member whose probes fail slows
            down by a factor of up to `1 + health_max`.
        nodes: Seeds, as nodes or names. A node of another class is monitored instead: it responds
            to pings but takes no part in the protocol, so each member decides alone whether it is
            alive.
        network: A `Network` to join.
        peers: The names of the other members, known from the start. The default is every other
            member in the scenario.

    Attributes:
        alive_members: The members that it believes to be alive, including itself.
        suspected_members: Those that failed a probe and have not refuted the suspicion.
        dead_members: Those whose suspicion timed out.

    Raises:
        ProtocolError: If an option is out of range, or `seeds` is combined with `peers` or `nodes`.
    """

    # -- joining and leaving ---------------------------------------------------------------------

    def on_start(self, host: Host) -> None:
        """Start with a new incarnation, which overrides all claims from before a restart."""
        self.incarnation += 1
        host.sync()
        peers = host.peers if self.peers is None else self.peers
        known = peers if self.seeds is None else ()
        names = sorted({*known, *self.watched, self.name})
        self.claims = {name: Claim(0, Status.ALIVE) for name in names}
        self.claims[self.name] = Claim(self.incarnation, Status.ALIVE)
        if self.incarnation > 0:
            self.spread(self.name)
        self.ask_to_join(host)
        # Start at a random point of the first period, so that members are not synchronized.
        host.set_timer("period", (0.0, self.period_seconds))

    def ask_to_join(self, host: Host) -> None:
        """Send `Join` to the seeds and the members known before a restart.

        Once another member is known to be up, ask only one that has not been heard of, if any. That
        is still needed, because the known members may be isolated too, as during a partition.
        """
        contacts = self.contacts()
        if self.members_of(self.others()):
            unheard = [name for name in contacts if name not in self.claims]
            # Round-robin instead of random, because each random draw branches a search.
            contacts = [unheard[self.sequence % len(unheard)]] if unheard else []
        for contact in contacts:
            host.send(contact, Join(self.incarnation))

    def contacts(self) -> list[str]:
        """Return the members to join through: the seeds and all previously known members."""
        named = dict.fromkeys((*(self.seeds or ()), *self.met))
        return [name for name in named if name != self.name]

    @on(Join)
    def let_in(self, host: Host, sender: str, request: Join) -> None:
        """Admit `sender`: gossip its arrival, and send it the member list."""
        if not self.has_left:
            self.learn_all(host, Update(sender, request.incarnation, Status.ALIVE))
            known = self.members_of(self.claims)
            host.send(sender, News(tuple(self.update(name) for name in known)))

    @on(News)
    def take_news(self, host: Host, sender: str, news: News) -> None:
        """Merge the updates of `news`."""
        self.take(host, sender, news.updates)

    @on(Leave)
    def leave(self, host: Host, sender: str, request: Leave) -> None:
        """Announce that this member leaves, and stop responding until a restart."""
        asked = host.operation
        is_new = asked is None or asked.number > self.served.get(asked.client, 0)
        if asked is not None and is_new:
            self.served = dict(sorted({**self.served, asked.client: asked.number}.items()))
            host.sync()
        if is_new and not self.has_left:
            self.has_left = True
            self.claims[self.name] = Claim(self.incarnation, Status.LEFT)
            host.broadcast(News((self.update(self.name),)), to=self.members_of(self.others()))
            self.gossip, self.suspicions, self.round, self.probe = {}, {}, [], None
            host.cancel_timer("period")
            host.cancel_timer("probe")
        if asked is not None:
            host.respond(None)

    # -- section 3.1: the protocol period --------------------------------------------------------

    @on.timer("period")
    def begin_period(self, host: Host) -> None:
        """Evaluate the last period's probe, and probe the next member."""
        host.set_timer("period", self.period_seconds * (1 + self.health))
        if self.is_undecided():
            self.ask_delegates(host)
            return
        self.age_suspicions(host)
        self.judge(host)
        self.ask_to_join(host)
        self.knock(host)
        target = self.next_target(host)
        if target is not None:
            self.sequence += 1
            self.probe = Probe(target, self.sequence)
            self.ping(host, target)
            host.set_timer("probe", self.probe_seconds * (1 + self.health))

    def is_undecided(self) -> bool:
        """Return whether the current probe is unanswered and has not been tried indirectly."""
        return self.probe is not None and not self.probe.is_indirect

    def next_target(self, host: Host) -> str | None:
        """Return the next member to probe, or None if there is no other.

        The order is round-robin over a shuffled list, which bounds the wait (section 4.3).
        """
        if not self.round:
            self.round = self.others()
            host.random.shuffle(self.round)
        return self.round.pop(0) if self.round else None

    def ping(self, host: Host, to: str) -> None:
        """Send a direct ping to the member `to`."""
        if to in self.watched:
            host.send(to, HostPing(self.sequence, self.name))
        else:
            host.send(to, Ping(self.sequence, self.name, self.updates_for(to)))

    @on.timer("probe")
    def ask_delegates(self, host: Host) -> None:
        """Start the indirect probe after a direct ping times out, because the link may be cut."""
        host.cancel_timer("probe")
        if self.probe is None or self.probe.is_indirect:
            return
        chosen = self.choose_delegates(host, self.probe.target)
        self.probe = replace(self.probe, delegates=chosen, is_indirect=True)
        for delegate in chosen:
            self.ask_delegate(host, delegate, self.probe)

    def choose_delegates(self, host: Host, target: str) -> tuple[str, ...]:
        """Return random members to ping `target` for this one, with suspected ones if too few."""
        alive = self.members_of(self.alive_members)
        pool = [name for name in alive if name not in (self.name, target)]
        if len(pool) < self.delegates:
            pool = [name for name in self.members_of(self.others()) if name != target]
        if len(pool) <= self.delegates:
            return tuple(pool)
        chosen: list[str] = []
        while len(chosen) < self.delegates:
            chosen.append(host.random.choice(pool))
            pool.remove(chosen[-1])
        return tuple(sorted(chosen))

    def ask_delegate(self, host: Host, delegate: str, probe: Probe) -> None:
        """Ask `delegate` to ping the target of `probe`."""
        updates = self.updates_for(delegate)
        host.send(delegate, PingRequest(probe.sequence, probe.target, updates))

    def judge(self, host: Host) -> None:
        """Suspect the probed member if no direct or indirect ping was answered (section 4.2)."""
        if self.probe is not None:
            target, self.probe = self.probe.target, None
            self.feel(+1)
            claim = self.claims[target]
            if claim.status is Status.ALIVE:
                self.learn(host, Update(target, claim.incarnation, Status.SUSPECT))

    @on(Ping)
    def answer(self, host: Host, sender: str, ping: Ping) -> None:
        """Acknowledge `ping` to `sender`, which is its origin or a delegate."""
        if self.take(host, sender, ping.updates):
            ack = Ack(ping.sequence, ping.origin, self.name, self.updates_for(sender))
            host.send(sender, ack)

    @on(PingRequest)
    def probe_for(self, host: Host, sender: str, request: PingRequest) -> None:
        """As a delegate, ping the target of `request`."""
        if not self.take(host, sender, request.updates):
            return
        target = request.target
        is_held_dead = (target, Status.DEAD) in [(e.member, e.status) for e in request.updates]
        if is_held_dead and not self.claims[target].is_gone:
            self.spread(target)  # The sender has missed the refutation.
        if target in self.watched or target not in self.claims:
            # An unknown target may not be a member, but every node answers a `HostPing`.
            host.send(target, HostPing(request.sequence, sender))
        else:
            host.send(target, Ping(request.sequence, sender, self.updates_for(target)))

    @on(Ack)
    def take_ack(self, host: Host, sender: str, ack: Ack) -> None:
        """Merge the updates of `ack`, and then handle or relay it."""
        if not self.take(host, sender, ack.updates):
            return
        self.accept(host, ack)

    @on(HostPong)
    def take_pong(self, host: Host, sender: str, pong: HostPong) -> None:
        """Treat `pong` as an ack. It comes from a node that is probed but does not run SWIM."""
        if not self.has_left:
            self.accept(host, Ack(pong.sequence, pong.origin, sender))

    def accept(self, host: Host, ack: Ack) -> None:
        """Complete the probe that `ack` answers, or relay it to its origin as a delegate."""
        if ack.origin != self.name:
            self.pass_on(host, ack)
            return
        if ack.member in self.watched:
            self.clear(host, ack)
        if self.is_answered(ack):
            self.probe = None
            host.cancel_timer("probe")
            self.feel(-1)

    def clear(self, host: Host, ack: Ack) -> None:
        """Mark a probed node that does not run SWIM as alive, if its `ack` is recent.

        Such a node cannot refute a suspicion itself.
        """
        claim = self.claims[ack.member]
        if claim.status is not Status.ALIVE and ack.sequence >= self.sequence - 1:
            self.learn(host, Update(ack.member, claim.incarnation + 1, Status.ALIVE))

    def pass_on(self, host: Host, ack: Ack) -> None:
        """As a delegate, relay `ack` to its origin."""
        updates = self.updates_for(ack.origin)
        host.send(ack.origin, Ack(ack.sequence, ack.origin, ack.member, updates))

    def is_answered(self, ack: Ack) -> bool:
        """Return whether `ack` answers the current probe rather than an earlier one."""
        probe = self.probe
        return probe is not None and (probe.sequence, probe.target) == (ack.sequence, ack.member)

    def knock(self, host: Host) -> None:
        """Ping one dead member and one that has left, because either may be back.

        The ping says that its receiver is dead or has left, which it refutes with a new
        incarnation.
        """
        # Ping the two groups separately, so that many departures do not delay finding the dead.
        for gone in (self.dead_members, self.named(Status.LEFT)):
            if gone:
                # Not round-robin by `sequence`, which stands still if all other members seem dead.
                to = gone[0] if len(gone) == 1 else host.random.choice(gone)
                if to in self.watched:
                    host.send(to, HostPing(self.sequence, self.name))
                else:
                    # Do not spend other updates on a member that is unlikely to receive them.
                    host.send(to, Ping(self.sequence, self.name, (self.update(to),)))
                    self.knock_indirectly(host, to)

    def knock_indirectly(self, host: Host, target: str) -> None:
        """Now and then have a member ping `target` if that is dead, because our link may be cut."""
        turn, phase = divmod(self.sequence + 1, _PERIODS_PER_INDIRECT_KNOCK)
        pool = [name for name in self.members_of(self.alive_members) if name != self.name]
        if not phase and self.delegates and pool and self.claims[target].status is Status.DEAD:
            request = PingRequest(self.sequence, target, (self.update(target),))
            host.send(pool[turn % len(pool)], request)
