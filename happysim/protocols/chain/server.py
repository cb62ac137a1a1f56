"""A chain replication server: updates enter at the head, and the tail acknowledges them.

**Source**: van Renesse and Schneider, *Chain replication for supporting high throughput and
availability*, OSDI 2004; with `Reads.ANY`, Terrace and Freedman, *Object storage on CRAQ*, USENIX
2009. Section numbers refer to the first paper unless stated otherwise.

**Assumes**: messages may be lost, delayed, reordered and duplicated. Servers crash, and restart
with what they have synced. Servers are fail-stop (section 2): a removed server answers no more
queries, because it has crashed, knows of its removal, or has an expired lease (`master.py`). A tail
that has never reached the master does not know that it needs a lease, and serves stale reads after
its removal. Updates are safe even then, because its old predecessor is in a newer epoch. The master
is a single node with a disk (in section 3, a Paxos group).

**Deviates**:
- Links are unreliable, so updates are numbered. A server applies them in order and acknowledges its
  progress, and its predecessor resends the rest on a timer.
- Every message along the chain carries its epoch. Messages from other epochs are ignored.
- A joining server becomes the tail immediately, and serves once it has the state. In the paper the
  old tail serves until then (section 3.2).
- Hist is not stored. A server keeps the state after its last update, the state after the last
  update that the tail has, and the updates in between, which are the paper's Sent.
- A CRAQ version is the number of an update. The state machine's `key` defines the objects.

Update Propagation Invariant: a server's updates are a prefix of its predecessor's. So a failure
loses no acknowledged update, and the failed server's neighbours can be linked.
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
from happysim.protocols.session_expiry import is_expired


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
        """Start up. After a restart, ask for the current chain and the successor's progress."""
        self.life += 1
        host.sync()
        if self.life == 1:
            self.acked = 0
        else:
            self.is_sure = self.trusts_its_disk()
            self.say_hello(host)
            self.link(host)

    def trusts_its_disk(self) -> bool:
        """Return whether a restarted server may serve reads before the master confirms the chain.

        It may not, because the chain may have changed while this server was down.
        """
        return False

    def say_hello(self, host: Host) -> None:
        """Ask the master for the current chain, unless it is already known."""
        if not self.is_sure:
            host.send(self.master, Hello(self.life))

    # -- leases, and the link to the successor ---------------------------------------------------

    @on(Ping)
    def answer_ping(self, host: Host, master: str, ping: Ping) -> None:
        """Respond to the master's ping. From the first ping on, queries need a lease.

        That requirement survives restarts. The response carries this server's clock reading, from
        which the master's lease runs, however long the messages take.
        """
        if not self.has_leases:
            self.has_leases = True
            host.sync()
        host.send(master, Alive(host.now))

    @on(Lease)
    def take_lease(self, host: Host, master: str, lease: Lease) -> None:
        """Extend the lease, and resume the queries that were waiting for it.

        A lease for a newer chain is ignored, because this server may have been removed and added
        again, and may lack the updates acknowledged in between.
        """
        if lease.epoch <= self.chain.epoch:
            self.lease_until = max(lease.until, self.lease_until or lease.until)
            self.ask_tail(host)

    def lose_patience(self, host: Host) -> None:
        """Report a silent successor to the master, whose own pings cannot detect a cut link."""
        successor, now = self.chain.after(self.name), clock_of(host)
        if successor is None or now is None or not self.has_leases:
            return
        if self.silent_since is None:
            self.silent_since = now
        elif now - self.silent_since >= RESENDS * self.resend_seconds * 10**9:
            host.send(self.master, Unreachable(successor))

    @on(TryLink)
    def try_link(self, host: Host, master: str, request: TryLink) -> None:
        """Ping `request.server`, because the master asks whether the link to it has healed."""
        host.send(request.server, HostPing(self.life, self.name))

    @on(HostPong)
    def tell_of_link(self, host: Host, server: str, pong: HostPong) -> None:
        """Tell the master that `server` is reachable in both directions."""
        host.send(self.master, Reached(server))

    # -- section 3.1: updates --------------------------------------------------------------------

    @on(Update)
    def update(self, host: Host, client: str, request: Update) -> None:
        """Handle a client script's update. It is unnumbered, so a retry is a new update."""
        self.put_in_order(host, operation_of_script(host, client, request), request.command)

    @on(ClientRequest)
    def update_numbered(self, host: Host, client: str, request: ClientRequest) -> None:
        """Handle an update from a script or a node, which may be a retry."""
        asked = sessions.numbered_operation(host, client, request)
        self.put_in_order(host, asked, request.command)

    def put_in_order(self, host: Host, asked: Operation, command: Any) -> None:
        """As the head, number and apply `command`, unless the operation `asked` is a duplicate."""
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
            sessions.reject_old_serial(host, asked, session.operation)
        elif session.number <= self.stable:
            answer(host, session.result, asked)

    def pass_on(self, host: Host, previous: int) -> None:
        """Sync, and then send the successor the updates after number `previous`."""
        successor = self.chain.after(self.name)
        self.persist(host)
        if successor is not None:
            entries = tuple(entry for entry in self.sent if entry.number > previous)
            host.send(successor, Forward(self.chain.epoch, previous, entries))

    def persist(self, host: Host) -> None:
        """Sync, so that the successor never has an update that this server could lose."""
        host.sync()

    @on(Forward)
    def take_updates(self, host: Host, sender: str, request: Forward) -> None:
        """Apply the next updates, forward them, and acknowledge them."""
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
        """As the tail, commit all updates. Run the resend timer only while work is pending."""
        if self.is_tail and self.is_full:
            self.settle(host, self.last)
        lacks = self.chain.after(self.name) and (self.acked < self.last or self.stable < self.last)
        self.keep_resending(
            host, bool((self.is_full and (lacks or self.asking)) or not self.is_sure)
        )

    def keep_resending(self, host: Host, is_wanted: bool) -> None:
        """Run the resend timer if `is_wanted`, or else cancel it.

        A running timer is not restarted, because frequent updates would keep it from firing.
        """
        if is_wanted and not self.is_resending:
            host.set_timer("resend", seconds=self.resend_seconds)
        elif not is_wanted:
            host.cancel_timer("resend")
        self.is_resending = is_wanted

    def settle(self, host: Host, number: int) -> None:
        """Commit the updates up to `number`. The tail also responds to their clients."""
        answers = [
            (sessions.awaited_operation(client, session), session.result)
            for client, session in self.sessions.items()
            if self.stable < session.number <= number
        ]
        while self.sent and self.sent[0].number <= number:
            entry = self.sent.pop(0)
            self.stable_state, _ = apply_command(self.machine, self.stable_state, entry.command)
        self.stable = max(self.stable, number)
        self.persist(host)
        if self.is_tail:
            for operation, result in answers:
                answer(host, result, operation)

    def acknowledge(self, host: Host) -> None:
        """Send the predecessor the progress of this server and of the tail."""
        predecessor = self.chain.before(self.name)
        self.persist(host)
        if predecessor is not None and self.is_full:
            host.send(predecessor, Ack(self.chain.epoch, self.last, self.stable))

    @on(Ack)
    def take_ack(self, host: Host, sender: str, ack: Ack) -> None:
        """Commit the updates that `ack` reports as stable, and pass it on towards the head."""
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
        """Resend unacknowledged updates, and unanswered requests to the master and the tail."""
        self.is_resending = False
        self.say_hello(host)
        if self.acked < self.last or self.stable < self.last:
            self.catch_up(host)
            self.lose_patience(host)
        self.ask_tail(host)
        self.advance(host)

    def ask_tail(self, host: Host) -> None:
        """Ask the tail, which may be this server, for each pending read's committed version."""
        for operation, command in self.asking.items():
            host.send(self.chain.tail, AskVersion(command, operation))

    def catch_up(self, host: Host) -> None:
        """Send the successor the updates that it lacks, or ask for its progress if unknown."""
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
        """Adopt the master's chain if it is newer, and respond to the master."""
        is_new = news.chain.epoch > self.chain.epoch
        if is_new:
            was_below = self.is_full and not self.is_head
            self.chain = news.chain
            self.acked, self.silent_since = UNKNOWN, None
            if was_below and not self.is_full:
                self.sessions = {}  # Its old predecessor takes over its pending updates.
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
        """Resume after a change of chain: catch up the successor, and commit if now the tail."""
        if self.is_full:
            self.catch_up(host)
        else:
            self.send_away(host)
        self.advance(host)

    def send_away(self, host: Host) -> None:
        """Redirect pending queries to the tail, because this server has been removed.

        The updates that it holds may never commit.
        """
        for asked in self.asking:
            host.respond(Redirect(self.chain.tail), to=asked)
        self.asking = {}

    @on(Snapshot)
    def take_snapshot(self, host: Host, sender: str, snapshot: Snapshot) -> None:
        """Install the predecessor's state once, replacing any from before this server joined."""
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
        """Redirect the clients whose last update a snapshot is about to discard.

        `kept` has the snapshot's client sessions. No other server would respond to these clients.
        """
        for client, session in self.sessions.items():
            if client not in kept or kept[client].operation < session.operation:
                answer(host, Redirect(self.chain.head), sessions.awaited_operation(client, session))

    # -- queries (CRAQ: section 2.3) -------------------------------------------------------------

    @on(Query)
    def query(self, host: Host, client: str, request: Query) -> None:
        """Serve a read at the tail, or with CRAQ at any server if the key is clean."""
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
        """Respond to the read `asked` by running `command` on this server's latest state.

        The key that it reads must have no uncommitted update here.
        """
        host.respond(apply_command(self.machine, self.state, command)[1], to=asked)

    @on(AskVersion)
    def tell_version(self, host: Host, server: str, request: AskVersion) -> None:
        """As the tail, reply with the latest version, which is always committed (CRAQ)."""
        if self.is_tail and self.may_answer and self.has_lease(host):
            self.persist(host)
            host.reply(Version(self.last, request.command, request.operation))

    @on(Version)
    def answer_version(self, host: Host, tail: str, version: Version) -> None:
        """Serve a pending query from the tail's `version`, or a newer committed one (CRAQ)."""
        if self.has_lease(host) and self.asking.pop(version.operation, None) is not None:
            _, result = apply_command(self.machine, self.state_at(version.number), version.command)
            host.respond(result, to=version.operation)
        self.advance(host)
