"""A server of a chain: updates enter at the head, pass along, and are answered at the tail.

**Source**: van Renesse and Schneider, *Chain replication for supporting high throughput and
availability*, OSDI 2004; with `Reads.ANY`, Terrace and Freedman, *Object storage on CRAQ*, USENIX
2009. Sections named below are of the first, unless said otherwise.

**Assumes**: messages may be lost, delayed, reordered and copied. Servers crash, and restart with
what they have synced to disk. Servers are fail-stop (section 2): one that the master has taken out
of the chain answers no more queries, because it has stopped, or has heard of it, or its lease has
ended (`master.py`). A live tail that was cut off from the master from the beginning, and so knows
of no leases, answers from the past once it is taken out; updates stay safe even then, for its old
predecessor is in a newer epoch. The master is one node with a disk (section 3: a Paxos group).

**Deviates**:
- Links lose, reorder and copy. Numbers make up for that: a server takes updates in order of their
  numbers, says how far it is, and is sent the rest again by a timer.
- Every message along the chain carries its epoch, and one of another epoch is ignored.
- A server that joins becomes the tail at once, and answers when it has got the state. In the paper
  the old tail goes on until then (section 3.2).
- Hist is not kept: a server keeps the state after its last update, the state after the last one
  that the tail has, and the updates between, which are the paper's Sent.
- A version (CRAQ) is the number of an update. What an object is, the machine says by `key`.

Update Propagation Invariant: what a server has is a prefix of what its predecessor has. So a server
that fails takes nothing with it that was answered, and its neighbours can be joined.
"""

from __future__ import annotations

from typing import Any

from happysim.model.commands import SessionExpired
from happysim.model.host import Host
from happysim.model.host_ping import HostPing, HostPong
from happysim.model.node import on
from happysim.model.script import Operation
from happysim.protocols import sessions
from happysim.protocols.chain.messages import (
    Ack,
    Alive,
    AskVersion,
    CurrentChain,
    Entry,
    Forward,
    Hello,
    Here,
    Joined,
    Lease,
    Ping,
    Query,
    Reads,
    Redirect,
    Session,
    Snapshot,
    Update,
    Version,
)
from happysim.protocols.chain.state import UNKNOWN, ChainState
from happysim.protocols.links import RESENDS, Reached, TryLink, Unreachable, clock_of
from happysim.protocols.machine import apply_command
from happysim.protocols.requests import ClientRequest, answer, operation_of_script
from happysim.protocols.session_table import is_expired


class ChainServer(ChainState):
    """A server in a replication chain.

    Args:
        chain: The initial chain, from `first_chain`.
        reads: `Reads.TAIL`, or `Reads.ANY` for CRAQ. All servers must have the same.
        machine: The state machine, a `KeyedMachine`. All servers must have the same.
        master: The name of the `ChainMaster`.
        resend_seconds: The retransmission interval. The timer runs only while the successor or the
            tail lags, or a query is waiting for the tail.
        has_leases: Require a lease for reads from the start, instead of from the master's first
            ping. Set it only if the master has `check_seconds`.

    Attributes:
        last: The number of the latest update on this server.
        state: The state of `machine` after that update.
        stable: The number of the latest update that the tail is known to have.

    Raises:
        ProtocolError: If `reads` is invalid.
    """

    def on_start(self, host: Host) -> None:
        """In a new chain the successor has nothing. After a restart, ask it and the master."""
        self.life += 1
        host.sync()
        if self.life == 1:
            self.acked = 0
        else:
            self.is_sure = self.trusts_its_disk()
            self.say_hello(host)
            self.link(host)

    def trusts_its_disk(self) -> bool:
        """It may have been taken out of the chain while it was down, and others put in."""
        return False

    def say_hello(self, host: Host) -> None:
        """Ask for the newest chain."""
        if not self.is_sure:
            host.send(self.master, Hello(self.life))

    # -- leases, and the link to the successor ---------------------------------------------------

    @on(Ping)
    def answer_ping(self, host: Host, master: str, ping: Ping) -> None:
        """From the first one on, also after a restart, queries need a lease.

        It counts from now, however long the answer is under way.
        """
        if not self.has_leases:
            self.has_leases = True
            host.sync()
        host.send(master, Alive(host.now))

    @on(Lease)
    def take_lease(self, host: Host, master: str, lease: Lease) -> None:
        """Go on with the queries that waited for it.

        One of a newer chain is no good here: this server may have been taken out and put back, and
        lack what was answered between.
        """
        if lease.epoch <= self.chain.epoch:
            self.lease_until = max(lease.until, self.lease_until or lease.until)
            self.ask_tail(host)

    def lose_patience(self, host: Host) -> None:
        """The successor does not answer, and the master may reach it: who pings knows no links."""
        successor, now = self.chain.after(self.name), clock_of(host)
        if successor is None or now is None or not self.has_leases:
            return
        if self.silent_since is None:
            self.silent_since = now
        elif now - self.silent_since >= RESENDS * self.resend_seconds * 10**9:
            host.send(self.master, Unreachable(successor))

    @on(TryLink)
    def try_link(self, host: Host, master: str, request: TryLink) -> None:
        """Any node answers that."""
        host.send(request.server, HostPing(self.life, self.name))

    @on(HostPong)
    def tell_of_link(self, host: Host, server: str, pong: HostPong) -> None:
        """There is a way to the server, and back."""
        host.send(self.master, Reached(server))

    # -- section 3.1: updates --------------------------------------------------------------------

    @on(Update)
    def update(self, host: Host, client: str, request: Update) -> None:
        """A client script asks, and numbers nothing."""
        self.put_in_order(host, operation_of_script(host, client, request), request.command)

    @on(ClientRequest)
    def update_numbered(self, host: Host, client: str, request: ClientRequest) -> None:
        """A script or a node asks, perhaps once more for the same."""
        asked = sessions.numbered_operation(host, client, request)
        self.put_in_order(host, asked, request.command)

    def put_in_order(self, host: Host, asked: Operation, command: Any) -> None:
        """The head puts updates in order, each once."""
        session, serial = self.sessions.get(asked.client), sessions.serial_of(asked)
        if not (self.is_head and self.is_full):
            answer(host, Redirect(self.chain.head), asked)
        elif is_expired(self.sessions, asked.client):
            answer(host, SessionExpired(), asked)
        elif session is None or session.operation < serial:
            self.apply(Entry(self.last + 1, command, asked))
            self.pass_on(host, self.last - 1)
            self.advance(host)
        elif session.operation > serial:
            sessions.refuse_old(host, asked, session.operation)
        elif session.number <= self.stable:
            answer(host, session.result, asked)

    def pass_on(self, host: Host, previous: int) -> None:
        """Send the successor the updates after a number, once they are on disk here."""
        successor = self.chain.after(self.name)
        self.persist(host)
        if successor is not None:
            entries = tuple(entry for entry in self.sent if entry.number > previous)
            host.send(successor, Forward(self.chain.epoch, previous, entries))

    def persist(self, host: Host) -> None:
        """A successor must not have what a crash could take from its predecessor."""
        host.sync()

    @on(Forward)
    def take_updates(self, host: Host, sender: str, request: Forward) -> None:
        """Apply what comes next, pass it on, and say how far this server is."""
        if not self.is_from(sender, self.chain.before(self.name), request.epoch):
            return
        before = self.last
        if self.is_full:
            for entry in self.next_of(request):
                self.apply(entry)
        if self.last > before:
            self.pass_on(host, before)
        self.advance(host)
        self.acknowledge(host)

    # -- section 3.1: answers --------------------------------------------------------------------

    def advance(self, host: Host) -> None:
        """What the tail has is stable; have the timer set exactly while there is more."""
        if self.is_tail and self.is_full:
            self.settle(host, self.last)
        lacks = self.chain.after(self.name) and (self.acked < self.last or self.stable < self.last)
        self.keep_resending(
            host, bool((self.is_full and (lacks or self.asking)) or not self.is_sure)
        )

    def keep_resending(self, host: Host, is_wanted: bool) -> None:
        """Have the timer set or not. Set anew by every update, it would never fire."""
        if is_wanted and not self.is_resending:
            host.set_timer("resend", seconds=self.resend_seconds)
        elif not is_wanted:
            host.cancel_timer("resend")
        self.is_resending = is_wanted

    def settle(self, host: Host, number: int) -> None:
        """The tail has all up to `number`. If this is the tail, it answers what it has not yet."""
        answers = [
            (sessions.awaited_by(client, session), session.result)
            for client, session in self.sessions.items()
            if self.stable < session.number <= number
        ]
        while self.sent and self.sent[0].number <= number:
            entry = self.sent.pop(0)
            self.stable_state, _ = apply_command(self.machine, self.stable_state, entry.command)
        self.stable = max(self.stable, number)
        self.persist(host)
        for operation, result in answers if self.is_tail else ():
            answer(host, result, operation)

    def acknowledge(self, host: Host) -> None:
        """Tell the predecessor how far this server and the tail are."""
        predecessor = self.chain.before(self.name)
        self.persist(host)
        if predecessor is not None and self.is_full:
            host.send(predecessor, Ack(self.chain.epoch, self.last, self.stable))

    @on(Ack)
    def take_ack(self, host: Host, sender: str, ack: Ack) -> None:
        """Remove from Sent what the tail has, and pass the word on."""
        if not self.is_from(sender, self.chain.after(self.name), ack.epoch) or not self.is_full:
            return
        self.silent_since = None
        is_new = self.acked == UNKNOWN
        self.acked = max(self.acked, ack.last)
        if ack.stable > self.stable:
            self.settle(host, ack.stable)
            self.acknowledge(host)
        if is_new and self.acked < self.last:
            self.catch_up(host)
        self.advance(host)

    @on.timer("resend")
    def resend(self, host: Host) -> None:
        """Whatever was lost: send it again."""
        self.is_resending = False
        self.say_hello(host)
        if self.acked < self.last or self.stable < self.last:
            self.catch_up(host)
            self.lose_patience(host)
        self.ask_tail(host)
        self.advance(host)

    def ask_tail(self, host: Host) -> None:
        """For queries that wait: which version is committed? The tail may ask itself."""
        for operation, command in self.asking.items():
            host.send(self.chain.tail, AskVersion(command, operation))

    def catch_up(self, host: Host) -> None:
        """Send the successor what it lacks; ask one that was not heard of yet where it is."""
        successor = self.chain.after(self.name)
        if successor is None:
            return
        if self.acked == UNKNOWN and not self.chain.since(successor):
            self.pass_on(host, self.last)
        elif self.acked < self.stable or self.acked == UNKNOWN:
            self.persist(host)
            sessions = tuple(self.sessions.items())
            epoch, state = self.chain.epoch, self.state
            host.send(successor, Snapshot(epoch, self.last, self.stable, state, sessions))
        else:
            self.pass_on(host, self.acked)

    # -- section 3.2: failures, and servers that join --------------------------------------------

    @on(CurrentChain)
    def take_chain(self, host: Host, master: str, news: CurrentChain) -> None:
        """Take the place that the newest chain gives to this server."""
        is_new = news.chain.epoch > self.chain.epoch
        if is_new:
            was_below = self.is_full and not self.is_head
            self.chain = news.chain
            self.acked, self.silent_since = UNKNOWN, None
            if was_below and not self.is_full:
                self.sessions = {}  # Whoever was its predecessor goes on with its updates.
        if news.life == self.life:
            self.is_sure = True
        host.sync()
        host.send(master, Here())
        if self.is_full and self.chain.since(self.name):
            host.send(master, Joined(self.joined))
        if is_new:
            self.link(host)
        else:
            self.advance(host)

    def link(self, host: Host) -> None:
        """Ask a new successor where it is, and answer what a tail before this one may not have."""
        if self.is_full:
            self.catch_up(host)
        else:
            self.send_away(host)
        self.advance(host)

    def send_away(self, host: Host) -> None:
        """CRAQ: what a server has that is not in the chain may never be committed: ask another."""
        for asked in self.asking:
            host.respond(Redirect(self.chain.tail), to=asked)
        self.asking = {}

    @on(Snapshot)
    def take_snapshot(self, host: Host, sender: str, snapshot: Snapshot) -> None:
        """Take over the state, once. What this server had from before it was added is no good."""
        if not self.is_from(sender, self.chain.before(self.name), snapshot.epoch):
            return
        if not self.is_full:
            self.refuse_undone(host, dict(snapshot.sessions))
            self.last, self.state = snapshot.last, snapshot.state
            self.stable, self.stable_state = snapshot.stable, snapshot.state
            self.sent, self.sessions = [], dict(snapshot.sessions)
            self.joined = self.chain.since(self.name)
            host.sync()
            host.send(self.master, Joined(self.joined))
        self.advance(host)
        self.acknowledge(host)

    def refuse_undone(self, host: Host, kept: dict[str, Session]) -> None:
        """As the head of before: nobody answers whose last update goes with the state here."""
        for client, session in self.sessions.items():
            if client not in kept or kept[client].operation < session.operation:
                answer(host, Redirect(self.chain.head), sessions.awaited_by(client, session))

    # -- queries (CRAQ: section 2.3) -------------------------------------------------------------

    @on(Query)
    def query(self, host: Host, client: str, request: Query) -> None:
        """The tail answers from its state. CRAQ: so does any server where the key is clean."""
        asked = operation_of_script(host, client, request)
        if not self.may_answer or not (self.is_tail or self.reads is Reads.ANY):
            host.respond(Redirect(self.chain.tail))
        elif not self.has_lease(host):
            self.asking[asked] = request.command
            self.advance(host)
        elif self.is_tail or not self.is_dirty(request.command):
            self.answer_clean(host, asked, request.command)
        else:
            self.asking[asked] = request.command
            host.send(self.chain.tail, AskVersion(request.command, asked))
            self.advance(host)

    def answer_clean(self, host: Host, asked: Operation, command: Any) -> None:
        """Answer with the newest version: the tail has it."""
        host.respond(apply_command(self.machine, self.state, command)[1], to=asked)

    @on(AskVersion)
    def tell_version(self, host: Host, server: str, request: AskVersion) -> None:
        """CRAQ: the tail commits what it takes on, so its newest version is the last committed."""
        if self.is_tail and self.may_answer and self.has_lease(host):
            self.persist(host)
            host.reply(Version(self.last, request.command, request.operation))

    @on(Version)
    def answer_version(self, host: Host, tail: str, version: Version) -> None:
        """CRAQ: answer with the version that the tail named, or a newer one that it has by now."""
        if self.has_lease(host) and self.asking.pop(version.operation, None) is not None:
            _, result = apply_command(self.machine, self.state_at(version.number), version.command)
            host.respond(result, to=version.operation)
        self.advance(host)
