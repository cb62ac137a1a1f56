"""Six small protocols that always make progress, and that can livelock with one bug each.

`tests/models/broken/livelocks.py` checks the same properties with the bugs turned on. Those runs
violate no invariant, and never become quiescent.
"""

from __future__ import annotations

from collections import Counter

from happysim import (
    Faults,
    Host,
    Node,
    World,
    bounded,
    by_rank,
    eventually,
    leads_to,
    message,
    on,
    ordered,
    patient,
    recovers,
    strongly_fair,
    unlimited,
)


def two_a_link(world: World) -> bool:
    links = Counter((each.source, each.target) for each in world.in_flight)
    return all(count <= 2 for count in links.values())


# -- a lock: without a queue, a worker starves ----------------------------------------------------


@message
class Acquire: ...


@message
class Granted: ...


@message
class Busy: ...


@message
class Release: ...


class Lock(Node):
    queues: bool
    line: list[str] = []

    @on(Acquire)
    def acquire(self, host: Host, sender: str, _: Acquire) -> None:
        if self.line and not self.queues:
            host.reply(Busy())
            return
        self.line.append(sender)
        if len(self.line) == 1:
            host.reply(Granted())

    @on(Release)
    def release(self, host: Host, sender: str, _: Release) -> None:
        self.line.remove(sender)
        if self.line:
            host.send(self.line[0], Granted())


class Worker(Node):
    holds: bool = False

    def on_start(self, host: Host) -> None:
        self.ask(host)

    @on.timer("again")
    def ask(self, host: Host) -> None:
        host.send("lock", Acquire())

    @on(Busy)
    def wait(self, host: Host, sender: str, _: Busy) -> None:
        host.set_timer("again")

    @on(Granted)
    def work(self, host: Host, sender: str, _: Granted) -> None:
        self.holds = True
        host.set_timer("done")

    @on.timer("done")
    def release(self, host: Host) -> None:
        self.holds = False
        host.send("lock", Release())
        self.ask(host)


def workers(queues: bool = True) -> World:
    return World.of(Lock("lock", queues), Worker("w1"), Worker("w2"), network=ordered())


@leads_to(workers, when=lambda world: not world["w1"].holds)
def a_waiter_gets_the_lock(world: World) -> bool | str:
    return world["w1"].holds or "w1 waits for the lock"


# -- a ring: unless it is regenerated, a lost token is gone while heartbeats continue -------------


@message
class Token: ...


class Member(Node):
    successor: str
    holds: bool = False
    regenerates: bool = False

    def on_start(self, host: Host) -> None:
        host.set_timer("beat")
        if self.holds:
            host.set_timer("pass")

    @on.timer("beat")
    def beat(self, host: Host) -> None:
        host.set_timer("beat")

    @on.timer("pass")
    def hand_on(self, host: Host) -> None:
        self.holds = False
        host.send(self.successor, Token())
        if self.regenerates:
            host.set_timer("lost")

    @on(Token)
    def take(self, host: Host, sender: str, _: Token) -> None:
        self.hold(host)

    @on.timer("lost")
    def hold(self, host: Host) -> None:
        self.holds = True
        host.set_timer("pass")
        host.cancel_timer("lost")


@bounded(within=two_a_link)
def ring(regenerates: bool = True) -> World:
    first = Member("a", "b", holds=True, regenerates=regenerates)
    return World.of(first, Member("b", "c"), Member("c", "a"), faults=Faults(drops=1))


@eventually(ring)
def the_token_comes(world: World) -> bool | str:
    return world["b"].holds or "b has no token"


@recovers(ring)
def the_token_can_still_come(world: World) -> bool | str:
    return world["b"].holds or "b has no token"


# -- alternating bit: unless duplicates are acknowledged, one lost ack blocks it ------------------


@message
class Data:
    bit: int


@message
class Ack:
    bit: int


class Sender(Node):
    left: int = 2
    bit: int = 0

    def on_start(self, host: Host) -> None:
        self.send(host)

    @on.timer("again")
    def send(self, host: Host) -> None:
        host.send("receiver", Data(self.bit))
        host.set_timer("again")

    @on(Ack)
    def go_on(self, host: Host, sender: str, ack: Ack) -> None:
        if self.left and ack.bit == self.bit:
            self.left, self.bit = self.left - 1, 1 - self.bit
            host.cancel_timer("again")
            if self.left:
                self.send(host)


class Receiver(Node):
    repeats: bool
    bit: int = 0

    @on(Data)
    def take(self, host: Host, sender: str, data: Data) -> None:
        if data.bit == self.bit or self.repeats:
            host.reply(Ack(data.bit))
        self.bit = 1 - data.bit


@bounded(within=two_a_link)
def lossy_link(repeats: bool = True) -> World:
    nodes = Sender("sender"), Receiver("receiver", repeats)
    return World.of(*nodes, network=ordered(), faults=Faults(drops=unlimited))


@eventually(lossy_link, fair=strongly_fair("deliver"))
def all_is_acknowledged(world: World) -> bool:
    return not world["sender"].left


# -- two transactions: unless they lock in one order, they back off in step -----------------------


class Transaction(Node):
    rows: tuple[str, str]
    held: int = 0
    committed: bool = False

    def on_start(self, host: Host) -> None:
        self.ask(host)

    @on.timer("retry")
    def ask(self, host: Host) -> None:
        host.send(self.rows[self.held], Acquire())

    @on(Granted)
    def go_on(self, host: Host, sender: str, _: Granted) -> None:
        self.held += 1
        self.committed = self.held == len(self.rows)
        (self.release if self.committed else self.ask)(host)

    @on(Busy)
    def back_off(self, host: Host, sender: str, _: Busy) -> None:
        self.release(host)
        host.set_timer("retry")

    def release(self, host: Host) -> None:
        for row in self.rows[: self.held]:
            host.send(row, Release())
        self.held = 0


def transactions(in_order: bool = True) -> World:
    both = Transaction("t1", ("x", "y")), Transaction("t2", ("x", "y") if in_order else ("y", "x"))
    return World.of(Lock("x", queues=False), Lock("y", queues=False), *both, network=ordered())


@eventually(transactions)
def one_commits(world: World) -> bool:
    return any(each.committed for each in world.nodes(Transaction))


# -- an election: unless one candidate yields, the vote splits forever ----------------------------


@message
class Stand:
    round: int


@message
class Vote:
    round: int


class Candidate(Node):
    gives_way: bool
    round: int = 0
    stands: bool = False
    leads: bool = False

    def on_start(self, host: Host) -> None:
        host.set_timer("stand")

    @on.timer("stand")
    def stand(self, host: Host) -> None:
        self.round, self.stands = 1 - self.round, True
        host.broadcast(Stand(self.round))
        host.set_timer("stand")

    @on(Stand)
    def vote(self, host: Host, sender: str, stand: Stand) -> None:
        if not self.leads and (self.gives_way or not self.stands):
            self.stands = False
            host.cancel_timer("stand")
            host.reply(Vote(stand.round))

    @on(Vote)
    def count(self, host: Host, sender: str, vote: Vote) -> None:
        if self.stands and vote.round == self.round:
            self.leads = True
            host.cancel_timer("stand")


def election(gives_way: bool = True) -> World:
    return World.of(Candidate("a", False), Candidate("b", gives_way), network=ordered())


@eventually(election, fair=patient("stand", awaits=Vote))
def somebody_leads(world: World) -> bool:
    return any(each.leads for each in world.nodes())


# -- two proposers: unless one yields, they preempt each other forever ----------------------------


@message
class Bid:
    phase: int
    ballot: int


@message
class Outbid:
    ballot: int


class Acceptor(Node):
    ballot: int = 0

    @on(Bid)
    def answer(self, host: Host, sender: str, bid: Bid) -> None:
        is_best = bid.ballot > self.ballot or bid == Bid(2, self.ballot)
        self.ballot = max(self.ballot, bid.ballot)
        host.reply(bid if is_best else Outbid(self.ballot))


class Proposer(Node):
    gives_way: bool
    has_won: bool = False

    def on_start(self, host: Host) -> None:
        host.send("acceptor", Bid(1, 1))

    @on(Bid)
    def go_on(self, host: Host, sender: str, granted: Bid) -> None:
        self.has_won = granted.phase == 2
        if not self.has_won:
            host.reply(Bid(2, granted.ballot))

    @on(Outbid)
    def bid_higher(self, host: Host, sender: str, outbid: Outbid) -> None:
        if not self.gives_way:
            host.reply(Bid(1, outbid.ballot + 1))


def proposers(gives_way: bool = True) -> World:
    both = Proposer("p1", gives_way), Proposer("p2", False)
    return World.of(Acceptor("acceptor"), *both, network=ordered())


@eventually(proposers, view=by_rank("ballot"))
def one_wins(world: World) -> bool:
    return any(each.has_won for each in world.nodes(Proposer))
