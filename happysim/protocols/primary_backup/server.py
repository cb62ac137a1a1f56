"""A primary-backup server: the primary orders commands, and replicates each before responding.

**Source**: Alsberg and Day, *A principle for resilient sharing of distributed resources*, ICSE
1976 (the primary orders updates, and answers when a backup has them); Lamport, Malkhi and Zhou,
*Vertical Paxos and primary-backup replication*, PODC 2009 (a master moves from view to view; a new
view starts from the last one that was activated, here *settled*).

**Assumes**: messages may be lost, delayed, reordered and duplicated. Servers crash, and restart
with what they have synced. The view service is a single node with a disk, and the view cannot
change while it is down. Safety does not depend on clocks, so the service may suspect a live server.
With `Mode.ASYNC`, an acknowledged command can be lost with its primary.

**Deviates**:
- The service is a single node, whereas Vertical Paxos replicates its master.
- Backups apply an entry as soon as they receive it. So a deposed primary's state may include
  entries that no other server has. It is reset by a snapshot from its successor, and logs are never
  truncated.
- Reads go through the log, so a deposed primary cannot serve them.
- After a timeout or `NotPrimary`, a client asks another server. That counts as a new command,
  unless the client numbers its commands (`sessions.py`).

Safety rests on three rules. Each has a buggy variant in `properties/primary_backup/bugs`:

1. A server that has sealed or seen epoch e ignores the primaries of earlier epochs.
2. A primary acknowledges a command only in a settled view, and only when enough backups (`Mode`)
   have it in a log that is known to be a prefix of the primary's.
3. The next primary has the newest log among enough servers of the last settled view to include a
   holder of every acknowledged command.
"""

from __future__ import annotations

from typing import Any

from happysim.model.commands import SessionExpired
from happysim.model.host import Host
from happysim.model.host_ping import HostPing, HostPong
from happysim.model.node import on
from happysim.model.script import Operation
from happysim.protocols import requests, sessions
from happysim.protocols.links import RESENDS, Reached, TryLink, Unreachable, clock_of
from happysim.protocols.primary_backup.messages import (
    ClientRequest,
    Confirm,
    CurrentView,
    Entry,
    Here,
    NotPrimary,
    Place,
    Replicate,
    Retired,
    Seal,
    Sealed,
    Session,
    Settled,
    Snapshot,
)
from happysim.protocols.primary_backup.state import START, PrimaryBackupState
from happysim.protocols.requests import operation_of_script
from happysim.protocols.session_expiry import is_expired


class PrimaryBackupServer(PrimaryBackupState):
    """A primary or a backup, according to the latest view that it knows.

    Args:
        view: The initial view, from `first_view`.
        mode: The `Mode` of replication. All servers must have the same.
        service: The name of the `ViewService`.
        machine: The state machine.
        log_max: The number of entries kept for catching up. A backup that lags further gets a
            snapshot.
        resend_seconds: The retransmission interval. The timer runs only on a primary with
            unconfirmed messages.

    Attributes:
        state: The state of `machine` after the last entry in this server's log.

    Raises:
        ProtocolError: If `log_max` is negative, or `mode` is invalid.
    """

    def on_start(self, host: Host) -> None:
        """As the primary, ask the backups for their progress, which a restart forgets."""
        if self.is_primary:
            self.begin(host)

    # -- the primary: commands -------------------------------------------------------------------

    @on(ClientRequest)
    def serve(self, host: Host, client: str, request: ClientRequest) -> None:
        """Handle a client script's request. It is unnumbered, so a retry is a new command."""
        self.take(host, operation_of_script(host, client, request), request.command)

    @on(requests.ClientRequest)
    def serve_numbered(self, host: Host, client: str, request: requests.ClientRequest) -> None:
        """Handle a request from a script or a node, which may be a retry."""
        self.take(host, sessions.numbered_operation(host, client, request), request.command)

    def take(self, host: Host, asked: Operation, command: Any) -> None:
        """As the primary, append and replicate `command`, unless its call `asked` is a repeat."""
        session, serial = self.sessions.get(asked.client), sessions.serial_of(asked)
        if not self.is_primary:
            primary = None if self.view.primary == self.name else self.view.primary
            requests.answer(host, NotPrimary(primary), asked)
        elif is_expired(self.sessions, asked.client):
            requests.answer(host, SessionExpired(), asked)
        elif session is None or session.operation < serial:
            previous = self.last
            entry = Entry((self.epoch, self.number + 1), command, asked)
            self.apply(entry)
            self.persist(host)
            host.broadcast(Replicate(self.epoch, previous, (entry,)), to=self.view.backups)
            self.answer(host)
        elif session.operation > serial:
            sessions.reject_old_serial(host, asked, session.operation)
        else:
            self.sessions[asked.client] = sessions.with_retry(session, asked)
            if self.may_answer(session):
                requests.answer(host, session.result, asked)

    def may_answer(self, session: Session) -> bool:
        """Return whether enough backups have a client's last command to send its cached result."""
        return session.number <= self.answered

    def answer(self, host: Host) -> None:
        """Respond to the clients whose commands enough backups have, once the view is settled.

        The view service settles a view when this primary reports, as it does here, that enough
        backups have the view's initial log.
        """
        self.keep_resending(host)
        if not self.is_settled and self.is_on_enough(self.start):
            host.send(self.service, Settled(self.epoch))
        if not self.may_serve():
            return
        before = self.answered
        while self.answered < self.number and self.is_on_enough(self.answered + 1):
            self.answered += 1
        for client, session in self.sessions.items():
            if before < session.number <= self.answered:
                requests.answer(host, session.result, sessions.awaited_operation(client, session))

    def may_serve(self) -> bool:
        """Return whether this primary may acknowledge commands, which needs a *settled* view.

        A view is settled once the view service knows that enough backups have its initial log.
        """
        return self.is_settled

    def is_on_enough(self, number: int) -> bool:
        """Return whether enough backups have the log up to entry `number`."""
        holders = sum(place[1] >= number for place in self.confirmed.values())
        return holders >= self.mode.backups_needed(len(self.view.backups))

    # -- the primary: backups that lag -----------------------------------------------------------

    def keep_resending(self, host: Host) -> None:
        """Run the resend timer exactly while a backup lags or the view may not serve clients yet.

        A running timer is not restarted, or frequent commands would keep it from firing.
        """
        lags = any(self.confirmed.get(each) != self.last for each in self.view.backups)
        if not lags and self.is_settled:
            self.stop_resending(host)
        elif not self.is_resending:
            self.is_resending = True
            host.set_timer("resend", seconds=self.resend_seconds)

    def stop_resending(self, host: Host) -> None:
        """Cancel the resend timer."""
        self.is_resending = False
        host.cancel_timer("resend")

    @on.timer("resend")
    def resend(self, host: Host) -> None:
        """Resend to each backup the entries that it has not confirmed."""
        self.is_resending = False
        for backup in self.view.backups:
            if self.confirmed.get(backup) != self.last:
                self.catch_up(host, backup)
                self.lose_patience(host, backup)
        self.answer(host)

    def lose_patience(self, host: Host, backup: str) -> None:
        """Report a silent `backup` to the view service, whose pings cannot detect a cut link."""
        now = clock_of(host) if self.is_watched else None
        if now is not None:
            since = self.silent.get(backup, now)
            self.silent = dict(sorted({**self.silent, backup: since}.items()))
            if now - since >= RESENDS * self.resend_seconds * 10**9:
                host.send(self.service, Unreachable(backup))

    @on(TryLink)
    def try_link(self, host: Host, service: str, request: TryLink) -> None:
        """Ping `request.server`, because the view service asks if the link to it has healed."""
        host.send(request.server, HostPing(self.epoch, self.name))

    @on(HostPong)
    def tell_of_link(self, host: Host, server: str, pong: HostPong) -> None:
        """Tell the service that `server` is reachable in both directions."""
        host.send(self.service, Reached(server))

    def catch_up(self, host: Host, backup: str) -> None:
        """Send `backup` the entries that it lacks, or ask for its progress if unknown."""
        self.send_after(host, backup, self.confirmed.get(backup, self.last))

    def send_after(self, host: Host, backup: str, place: Place) -> None:
        """Send `backup` the entries after position `place`, or a snapshot if the log lacks it."""
        if self.holds(place):
            host.send(backup, Replicate(self.epoch, place, self.after(place)))
        else:
            self.send_snapshot(host, backup)

    def send_snapshot(self, host: Host, backup: str) -> None:
        """Send a snapshot to `backup`, whose log lags too far or has diverged."""
        sessions = tuple(self.sessions.items())
        host.send(backup, Snapshot(self.epoch, self.last, self.state, sessions))

    @on(Confirm)
    def take_confirm(self, host: Host, backup: str, confirm: Confirm) -> None:
        """Record the progress of `backup`, or repair its log if that does not match."""
        self.observe(host, confirm.epoch)
        self.silent.pop(backup, None)
        if confirm.epoch != self.epoch or not self.is_primary:
            return
        if confirm.is_joined and confirm.last > self.last:
            self.give_up(host, backup)
            return
        if not (self.is_counted(confirm) and self.holds(confirm.last)):
            self.send_after(host, backup, confirm.last)
            return
        is_new = backup not in self.confirmed
        self.confirmed[backup] = max(confirm.last, self.confirmed.get(backup, START))
        self.confirmed = dict(sorted(self.confirmed.items()))
        if is_new and confirm.last < self.last:
            self.catch_up(host, backup)
        self.answer(host)

    def give_up(self, host: Host, backup: str) -> None:
        """Report `backup` to the view service: it has entries that this primary's disk has lost.

        That backup should become the primary. It would never accept a snapshot from this server, so
        resending one would loop forever.
        """
        if self.is_watched:
            host.send(self.service, Unreachable(backup))

    def is_counted(self, confirm: Confirm) -> bool:
        """Return whether a backup's `confirm` counts towards the replicas that a command needs.

        It does only if the backup's log is known to be a prefix of this primary's, because a view
        change ranks logs by the latest epoch whose primary they are known to match.
        """
        return confirm.is_joined

    # -- a backup --------------------------------------------------------------------------------

    @on(Replicate)
    def take_entries(self, host: Host, primary: str, request: Replicate) -> None:
        """Apply the entries of `request` that extend this log, and confirm the progress."""
        if self.is_stale(host, primary, request.epoch):
            return
        entries = self.next_of(request)
        if entries is not None:
            for entry in entries:
                self.apply(entry)
            self.joined = self.epoch
        self.confirm(host, primary, request.epoch)

    def next_of(self, request: Replicate) -> tuple[Entry, ...] | None:
        """Return the entries of `request` that follow the end of this log, or None after a gap.

        It is also None for a late duplicate, or if the last entry here came from a deposed primary.
        """
        places = (request.previous, *(entry.place for entry in request.entries))
        if self.last in places:
            return request.entries[places.index(self.last) :]
        return None

    @on(Snapshot)
    def take_snapshot(self, host: Host, primary: str, snapshot: Snapshot) -> None:
        """Install `snapshot`, unless it is late and would undo confirmed entries."""
        if self.is_stale(host, primary, snapshot.epoch):
            return
        if not self.is_late(snapshot):
            self.refuse_undone(host, primary, dict(snapshot.sessions))
            self.base = self.last = snapshot.last
            self.log.clear()
            self.state, self.sessions = snapshot.state, dict(snapshot.sessions)
            self.joined = self.epoch
        self.confirm(host, primary, snapshot.epoch)

    def refuse_undone(self, host: Host, primary: str, kept: dict[str, Session]) -> None:
        """Redirect to `primary` the clients whose last command a snapshot is about to discard.

        `kept` has the snapshot's client sessions. No other server would respond to these clients.
        """
        for client, session in self.sessions.items():
            if client not in kept or kept[client].operation < session.operation:
                awaited = sessions.awaited_operation(client, session)
                requests.answer(host, NotPrimary(primary), awaited)

    def is_late(self, snapshot: Snapshot) -> bool:
        """Return whether this log already matches the primary's at least up to `snapshot`."""
        return self.joined == self.epoch and self.last >= snapshot.last

    def confirm(self, host: Host, primary: str, epoch: int) -> None:
        """Sync, and then report the end of this log to `primary`."""
        self.persist(host)
        host.send(primary, Confirm(epoch, self.last, self.joined == self.epoch))

    def persist(self, host: Host) -> None:
        """Sync the log before any other node relies on it."""
        host.sync()

    # -- views -----------------------------------------------------------------------------------

    def is_stale(self, host: Host, primary: str, epoch: int) -> bool:
        """Send `Retired` to `primary` and return True if its `epoch` is old; otherwise adopt it."""
        if epoch < self.epoch:
            host.send(primary, Retired(self.epoch))
            return True
        self.observe(host, epoch)
        return False

    def observe(self, host: Host, epoch: int) -> None:
        """Move to `epoch` if it is newer, and from then on ignore the primaries of older epochs."""
        if epoch > self.epoch:
            self.epoch = epoch
            self.answered, self.confirmed, self.silent = 0, {}, {}
            self.stop_resending(host)
            host.sync()

    @on(Retired)
    def retire(self, host: Host, sender: str, news: Retired) -> None:
        """Step down as the primary, because there is a newer epoch."""
        self.observe(host, news.epoch)

    @on(Seal)
    def seal(self, host: Host, service: str, request: Seal) -> None:
        """Promise the view service to ignore older epochs, and report how recent this log is."""
        self.observe(host, request.epoch)
        host.sync()
        host.send(service, Sealed(self.epoch, self.joined, self.last, self.mode))

    @on(CurrentView)
    def take_view(self, host: Host, service: str, news: CurrentView) -> None:
        """Adopt the service's view if it is newer, and respond to the service."""
        is_new = news.view.epoch > self.view.epoch and news.view.epoch >= self.epoch
        if is_new:
            self.observe(host, news.view.epoch)
            self.view, self.is_settled = news.view, news.is_settled
        if news.view == self.view and news.is_settled:
            self.is_settled = True
        self.is_watched = clock_of(host) is not None
        host.sync()
        host.send(service, Here())
        if is_new and self.is_primary:
            self.begin(host)
        elif self.is_primary:
            self.answer(host)

    def begin(self, host: Host) -> None:
        """Start or resume as the primary, and ask each backup for its progress."""
        self.joined, self.start, self.answered = self.epoch, self.number, 0
        host.sync()
        if (self.epoch, self.number) == (1, 0):
            self.confirmed = dict.fromkeys(sorted(self.view.backups), START)
        for backup in self.view.backups:
            if backup not in self.confirmed:
                self.catch_up(host, backup)
        self.answer(host)
