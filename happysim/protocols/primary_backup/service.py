"""The view service, which appoints at most one primary for each epoch.

**Source**, **Assumes**, **Deviates**: see `server.py`. The service is the configuration master of
Lamport, Malkhi and Zhou, PODC 2009, section 3.
"""

from __future__ import annotations

from collections.abc import Callable

from happysim.errors import ProtocolError
from happysim.model.host import Host
from happysim.model.node import Node, durable, on
from happysim.protocols.cluster import timeout_problem
from happysim.protocols.links import (
    Reached,
    TryLink,
    Unreachable,
    is_link_cut,
    server_to_remove,
)
from happysim.protocols.primary_backup.messages import (
    CurrentView,
    Here,
    Mode,
    Seal,
    Sealed,
    Settled,
    View,
    first_view,
)
from happysim.protocols.status import ServerStatus, TellsStatus


class ViewService(Node, TellsStatus):
    """The configuration master, which changes the view as servers fail and recover.

    Args:
        servers: The names of all servers. The initial view has all of them, with the first as the
            primary.
        check_seconds: The ping interval. The view changes if a member missed the last ping, or a
            non-member responded to it. None turns this off.

    Raises:
        ProtocolError: If `servers` is empty or has a duplicate.
    """

    servers: tuple[str, ...]
    check_seconds: float | None = 1.0

    epoch: int = durable(default=1)  # sealed, or being sealed
    # The latest view, and the latest that was allowed to serve clients.
    view: View = durable(default=None)  # type: ignore[assignment]
    settled: View = durable(default=None)  # type: ignore[assignment]
    sealed: dict[str, Sealed] = {}  # the responses to `Seal` for `epoch`, by server
    heard: set[str] = set()  # the servers that have responded since the last ping
    apart: list[tuple[str, str]] = []  # unresolved (primary, unreachable server) pairs
    to_replace: str | None = None  # a primary that cannot reach several backups

    def __post_init__(self) -> None:
        if not isinstance(self.servers, tuple):
            raise ProtocolError(f"{self.name}: servers={self.servers!r}; give a tuple of names")
        first = first_view(*self.servers)
        self.view, self.settled = self.view or first, self.settled or first

    def on_start(self, host: Host) -> None:
        """Start the failure detector. No server is suspected until it has missed a ping."""
        self.heard = set(self.view.members)
        if self.check_seconds is not None:
            host.set_timer("check", seconds=self.check_seconds)

    # -- failure detection -----------------------------------------------------------------------

    @on.timer("check")
    def check(self, host: Host) -> None:
        """Continue a view change, start one if the live servers have changed, or ping."""
        if self.epoch > self.view.epoch:
            if self.is_enough():
                self.decide(host)
            else:
                host.broadcast(Seal(self.epoch), to=self.servers)
        elif self.present() != set(self.view.members):
            self.begin_epoch(host)
        else:
            self.heard = set()
            host.broadcast(self.news(), to=self.servers)
        for primary, server in self.apart:
            host.send(primary, TryLink(server))
        if self.check_seconds is not None:
            host.set_timer("check", seconds=self.check_seconds)

    @on(Here)
    def hear(self, host: Host, server: str, answer: Here) -> None:
        """Record that `server` was recently up. A late response only delays suspicion."""
        self.heard.add(server)

    def present(self) -> set[str]:
        """Return the live servers that have no cut link to the primary."""
        primary = self.view.primary
        return {each for each in self.heard if not is_link_cut(self.apart, primary, each)}

    @on(Unreachable)
    def hear_complaint(self, host: Host, sender: str, complaint: Unreachable) -> None:
        """Record that the primary cannot reach a backup, which blocks its commands."""
        server = complaint.server
        if sender == self.view.primary and server in self.view.backups:
            if server_to_remove(self.apart, sender, server) == sender:
                self.to_replace = sender
            self.apart = sorted({*self.apart, (sender, server)})

    @on(Reached)
    def hear_of_link(self, host: Host, sender: str, news: Reached) -> None:
        """Record that a link has healed, so that its two ends can share a view again."""
        self.apart = [each for each in self.apart if each != (sender, news.server)]

    def status(self) -> ServerStatus:
        """Return the primary and the members of the latest view."""
        return ServerStatus(self.view.primary, self.view.members)

    def happysim_too_slow(self, peers: tuple[str, ...], round_trip: Callable[[str], float]) -> str:
        """Return an error message if no server can respond before the next ping, or else ""."""
        if self.check_seconds is None:
            return ""
        times = map(round_trip, self.servers)
        return timeout_problem(self.name, "check_seconds", self.check_seconds, times)

    # -- view changes ----------------------------------------------------------------------------

    def begin_epoch(self, host: Host) -> None:
        """Start a view change: ask all servers to stop following the primaries of old epochs."""
        self.epoch += 1
        self.sealed = {}
        host.sync()
        host.broadcast(Seal(self.epoch), to=self.servers)

    @on(Sealed)
    def take_seal(self, host: Host, server: str, answer: Sealed) -> None:
        """Record a server's promise to ignore old epochs; choose the next view once all have."""
        if answer.epoch == self.epoch > self.view.epoch:
            self.sealed = dict(sorted({**self.sealed, server: answer}.items()))
            if len(self.sealed) == len(self.servers):
                self.decide(host)

    def is_enough(self) -> bool:
        """Return whether the servers that joined this view change hold all acknowledged commands.

        Each command is on the primary of the last view that could serve clients, and on as many of
        its backups as the mode requires. So that primary is enough, or so many backups that every
        such set is intersected. With `Mode.ASYNC` any server of the view is enough, and commands
        may be lost.
        """
        if not self.sealed:
            return False
        mode = next(iter(self.sealed.values())).mode
        if mode is Mode.ASYNC:
            return any(server in self.sealed for server in self.settled.members)
        backups = len(self.settled.backups)
        needed = mode.backups_needed(backups)
        answering = sum(backup in self.sealed for backup in self.settled.backups)
        return self.settled.primary in self.sealed or answering > backups - needed

    def decide(self, host: Host) -> None:
        """Choose the next view if enough servers have responded. Its primary has the newest log."""
        if not self.is_enough():
            return
        self.pass_over()
        primary = self.next_primary([each for each in self.settled.members if each in self.sealed])
        others = [each for each in self.servers if each in self.sealed and each != primary]
        backups = tuple(each for each in others if not is_link_cut(self.apart, primary, each))
        self.view = View(self.epoch, primary, backups)
        self.heard = set(self.view.members)
        self.sealed = {}
        host.sync()
        host.broadcast(self.news(), to=self.servers)

    def pass_over(self) -> None:
        """Leave a primary that cannot reach several backups out of the next view, if possible.

        This drops its response to the view change, if the others hold all acknowledged commands.
        """
        sealed, replaced = self.sealed, self.to_replace
        self.to_replace = None
        self.sealed = {each: said for each, said in sealed.items() if each != replaced}
        if not self.is_enough():
            self.sealed = sealed

    def next_primary(self, candidates: list[str]) -> str:
        """Return the first of `candidates` with the newest log, which favours the old primary."""
        return max(candidates, key=lambda server: self.sealed[server].log)

    def news(self) -> CurrentView:
        """Return the message that announces the current view."""
        return CurrentView(self.view, self.view == self.settled)

    @on(Settled)
    def settle(self, host: Host, primary: str, news: Settled) -> None:
        """Mark the current view as settled: it may serve clients, and the next starts from it."""
        if news.epoch == self.view.epoch:
            self.settled = self.view
            host.sync()
            host.reply(self.news())
