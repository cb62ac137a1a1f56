"""A member of a group that finds out who else is in it, and who is dead, by SWIM.

**Source**: Das, Gupta and Motivala, *SWIM: scalable weakly-consistent infection-style process group
membership protocol*, DSN 2002. Sections named below are that paper's. Dadgar, Phillips and Currey,
*Lifeguard: local health awareness for more accurate failure detection*, DSN-W 2018, for local
health and for telling a suspect of the suspicion.

**Assumes**: messages may be lost, delayed, reordered and copied. Members crash, and restart with
what they have synced to disk. No detector can be right in an asynchronous system (Chandra and Toueg
1996), so what is promised beyond safety is promised of time: where a round trip takes less than
`probe_seconds`, nobody is suspected who is up; and who is down is known to be so by all after at
most 2n - 1 periods to be probed, as many as a suspicion lasts, and a few more to spread.

**Promises** in any case: a member's incarnation is raised by itself alone; nobody is declared dead
who was not suspected before, and nobody is suspected by a member that did not ask others to probe,
where there were others; a claim that is overridden does not come back.

**Deviates**:
- DEAD is overridden by a larger incarnation; see `claims`. Each period one dead member is pinged,
  so that the two sides of a partition find each other again, and one that has left, so that it can
  come back though it knows nobody. A restarted member knows who is here from others alone; where it
  has `seeds`, it goes on asking one a period of those that it has heard nothing of, and of those
  that it met in an earlier life.
- A suspicion lasts a number of periods of the member that keeps it, and no time of its own.
- A ping names its origin, and an ack finds its way back by that: a delegate remembers nothing.
- A period whose direct wait is not over, as may be in a search, is made a longer one.
- Lifeguard's nacks are left out, and its shorter suspicions where several members agree.
"""

from __future__ import annotations

from dataclasses import replace

from happysim.model.host import Host
from happysim.model.host_ping import HostPing, HostPong
from happysim.model.node import on
from happysim.protocols.swim.claims import Claim, Status, Update
from happysim.protocols.swim.member_list import MemberList, Probe
from happysim.protocols.swim.messages import Ack, Join, Leave, News, Ping, PingRequest


class MembershipProtocol(MemberList):
    """A member of a SWIM group.

    Below, b is 1 + floor(log2 n) for a group of n members.

    Args:
        seeds: Members through which to join, instead of knowing the group from the start. Pass `()`
            for the first member of such a group.
        period_seconds: The protocol period.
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

    # -- to come and to go -----------------------------------------------------------------------

    def on_start(self, host: Host) -> None:
        """Each life begins with an incarnation of its own: what was said of the last is void."""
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
        # At any moment of the first period, so that members do not keep time together.
        host.set_timer("period", (0.0, self.period_seconds))

    def ask_to_join(self, host: Host) -> None:
        """Who knows nobody asks all of its contacts; who does, one of whom it has heard nothing.

        Others of the group may know nobody else either, as after a restart while cut off.
        """
        contacts = self.contacts()
        if self.members_of(self.others()):
            unheard = [name for name in contacts if name not in self.claims]
            # In turn, and not at random: in a search each draw is a branch.
            contacts = [unheard[self.sequence % len(unheard)]] if unheard else []
        for contact in contacts:
            host.send(contact, Join(self.incarnation))

    def contacts(self) -> list[str]:
        """Through whom to join: the seeds, and whom the member has met."""
        named = dict.fromkeys((*(self.seeds or ()), *self.met))
        return [name for name in named if name != self.name]

    @on(Join)
    def let_in(self, host: Host, sender: str, request: Join) -> None:
        """A new member hears of everyone, and everyone will hear of it."""
        if not self.has_left:
            self.learn_all(host, Update(sender, request.incarnation, Status.ALIVE))
            known = self.members_of(self.claims)
            host.send(sender, News(tuple(self.update(name) for name in known)))

    @on(News)
    def take_news(self, host: Host, sender: str, news: News) -> None:
        """What another knows, all at once."""
        self.take(host, sender, news.updates)

    @on(Leave)
    def leave(self, host: Host, sender: str, request: Leave) -> None:
        """Tell everyone, and fall silent. A restart is how to come back."""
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
        """Judge the probe of the period that ends, and probe the next member."""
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
        """Whether the delegates were not asked yet: nobody is judged without them."""
        return self.probe is not None and not self.probe.is_indirect

    def next_target(self, host: Host) -> str | None:
        """Section 4.3: round robin over a shuffled list, so that everyone's turn is bounded."""
        if not self.round:
            self.round = self.others()
            host.random.shuffle(self.round)
        return self.round.pop(0) if self.round else None

    def ping(self, host: Host, to: str) -> None:
        """Ask a member for a sign of life, on one's own behalf."""
        if to in self.watched:
            host.send(to, HostPing(self.sequence, self.name))
        else:
            host.send(to, Ping(self.sequence, self.name, self.updates_for(to)))

    @on.timer("probe")
    def ask_delegates(self, host: Host) -> None:
        """No ack in time: the link may be at fault, so others are asked to probe by theirs."""
        host.cancel_timer("probe")
        if self.probe is None or self.probe.is_indirect:
            return
        chosen = self.choose_delegates(host, self.probe.target)
        self.probe = replace(self.probe, delegates=chosen, is_indirect=True)
        for delegate in chosen:
            self.ask_delegate(host, delegate, self.probe)

    def choose_delegates(self, host: Host, target: str) -> tuple[str, ...]:
        """Members at random, as many as are wanted and there are; suspects where there are few."""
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
        """The delegate pings the target, and not this member the delegate."""
        updates = self.updates_for(delegate)
        host.send(delegate, PingRequest(probe.sequence, probe.target, updates))

    def judge(self, host: Host) -> None:
        """Section 4.2: who has not answered, on any way, is suspected, and not dead yet."""
        if self.probe is not None:
            target, self.probe = self.probe.target, None
            self.feel(+1)
            claim = self.claims[target]
            if claim.status is Status.ALIVE:
                self.learn(host, Update(target, claim.incarnation, Status.SUSPECT))

    @on(Ping)
    def answer(self, host: Host, sender: str, ping: Ping) -> None:
        """Alive. The ack goes to who sent the ping, which is the origin or a delegate of its."""
        if self.take(host, sender, ping.updates):
            ack = Ack(ping.sequence, ping.origin, self.name, self.updates_for(sender))
            host.send(sender, ack)

    @on(PingRequest)
    def probe_for(self, host: Host, sender: str, request: PingRequest) -> None:
        """A delegate pings the target itself."""
        if not self.take(host, sender, request.updates):
            return
        target = request.target
        if target in self.watched or target not in self.claims:
            # Who is not known here may be no member: any node answers this.
            host.send(target, HostPing(request.sequence, sender))
        else:
            host.send(target, Ping(request.sequence, sender, self.updates_for(target)))

    @on(Ack)
    def take_ack(self, host: Host, sender: str, ack: Ack) -> None:
        """A delegate passes it on; the origin has its answer."""
        if not self.take(host, sender, ack.updates):
            return
        self.accept(host, ack)

    @on(HostPong)
    def take_pong(self, host: Host, sender: str, pong: HostPong) -> None:
        """Where no member is asked its host answers, which says as much as an ack."""
        if not self.has_left:
            self.accept(host, Ack(pong.sequence, pong.origin, sender))

    def accept(self, host: Host, ack: Ack) -> None:
        """Somebody is up: the delegate says so to the origin, whose probe has its answer."""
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
        """Who is watched cannot refute a suspicion itself; an answer of long ago does not."""
        claim = self.claims[ack.member]
        if claim.status is not Status.ALIVE and ack.sequence >= self.sequence - 1:
            self.learn(host, Update(ack.member, claim.incarnation + 1, Status.ALIVE))

    def pass_on(self, host: Host, ack: Ack) -> None:
        """A delegate's part, second half."""
        updates = self.updates_for(ack.origin)
        host.send(ack.origin, Ack(ack.sequence, ack.origin, ack.member, updates))

    def is_answered(self, ack: Ack) -> bool:
        """Whether this is the ack that the probe waits for, and not one of an earlier period."""
        probe = self.probe
        return probe is not None and (probe.sequence, probe.target) == (ack.sequence, ack.member)

    def knock(self, host: Host) -> None:
        """The dead may not be, and who has left may be back, and know nobody who is here.

        One that hears what is said of it answers with a new incarnation.
        """
        # Those that left have a ping of their own: however many they are, the dead are soon back.
        for gone in (self.dead_members, self.named(Status.LEFT)):
            if gone:
                # Not in turn by the number of the probe: who takes all for dead makes no probes.
                to = gone[0] if len(gone) == 1 else host.random.choice(gone)
                if to in self.watched:
                    host.send(to, HostPing(self.sequence, self.name))
                else:
                    # Other updates are not spent on who is likely not to hear them.
                    host.send(to, Ping(self.sequence, self.name, (self.update(to),)))
