"""The view service: it names a primary for each epoch, and never two.

**Source**, **Assumes**, **Deviates**: see `server.py`. The service is the configuration master of
Lamport, Malkhi and Zhou, PODC 2009, section 3.
"""

from __future__ import annotations

from collections.abc import Callable

from happysim.errors import ProtocolError
from happysim.model.host import Host
from happysim.model.node import Node, durable, on
from happysim.protocols.cluster import no_answer_in
from happysim.protocols.links import Reached, TryLink, Unreachable, are_apart, to_blame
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
    # The newest view, and the newest that has begun to answer clients.
    view: View = durable(default=None)  # type: ignore[assignment]
    settled: View = durable(default=None)  # type: ignore[assignment]
    sealed: dict[str, Sealed] = {}  # who has sealed `epoch`, and what it said
    heard: set[str] = set()  # who has answered since the last ping
    apart: list[tuple[str, str]] = []  # which primary does not reach which server
    to_replace: str | None = None  # a primary that seems to reach nobody

    def __post_init__(self) -> None:
        if not isinstance(self.servers, tuple):
            raise ProtocolError(f"{self.name}: servers={self.servers!r}; give a tuple of names")
        first = first_view(*self.servers)
        self.view, self.settled = self.view or first, self.settled or first

    def on_start(self, host: Host) -> None:
        """Nobody is suspected before a ping has gone unanswered."""
        self.heard = set(self.view.members)
        if self.check_seconds is not None:
            host.set_timer("check", seconds=self.check_seconds)

    # -- who is alive ----------------------------------------------------------------------------

    @on.timer("check")
    def check(self, host: Host) -> None:
        """Ping; or move to a new view, if the last ping says so; or go on with doing that."""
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
        """The server is up, or was a while ago: a late answer delays suspicion and no more."""
        self.heard.add(server)

    def present(self) -> set[str]:
        """Who can be in a view with the primary."""
        primary = self.view.primary
        return {each for each in self.heard if not are_apart(self.apart, primary, each)}

    @on(Unreachable)
    def hear_complaint(self, host: Host, sender: str, complaint: Unreachable) -> None:
        """A backup that the primary does not reach keeps it from answering."""
        server = complaint.server
        if sender == self.view.primary and server in self.view.backups:
            if to_blame(self.apart, sender, server) == sender:
                self.to_replace = sender
            self.apart = sorted({*self.apart, (sender, server)})

    @on(Reached)
    def hear_of_link(self, host: Host, sender: str, news: Reached) -> None:
        """The two can be in one view again."""
        self.apart = [each for each in self.apart if each != (sender, news.server)]

    def status(self) -> ServerStatus:
        """Who is primary, and who is in the newest view."""
        return ServerStatus(self.view.primary, self.view.members)

    def happysim_too_slow(self, peers: tuple[str, ...], round_trip: Callable[[str], float]) -> str:
        """Who answers after the next ping is taken for dead."""
        if self.check_seconds is None:
            return ""
        times = map(round_trip, self.servers)
        return no_answer_in(self.name, "check_seconds", self.check_seconds, times)

    # -- from view to view -----------------------------------------------------------------------

    def begin_epoch(self, host: Host) -> None:
        """Have the older epochs sealed."""
        self.epoch += 1
        self.sealed = {}
        host.sync()
        host.broadcast(Seal(self.epoch), to=self.servers)

    @on(Sealed)
    def take_seal(self, host: Host, server: str, answer: Sealed) -> None:
        """Once all have answered there is nobody to wait for."""
        if answer.epoch == self.epoch > self.view.epoch:
            self.sealed = dict(sorted({**self.sealed, server: answer}.items()))
            if len(self.sealed) == len(self.servers):
                self.decide(host)

    def is_enough(self) -> bool:
        """Rule 3: whether each answered command is held by one who has sealed.

        It is on the primary of the settled view and on as many of its backups as the mode needs, so
        the primary will do, or so many backups that no such set is left out. In mode `ASYNC` any
        server of the view will do, and a command may be lost.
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
        """Rule 3: the server with the newest log leads, and all others that answered back it up."""
        if not self.is_enough():
            return
        self.pass_over()
        primary = self.next_primary([each for each in self.settled.members if each in self.sealed])
        others = [each for each in self.servers if each in self.sealed and each != primary]
        backups = tuple(each for each in others if not are_apart(self.apart, primary, each))
        self.view = View(self.epoch, primary, backups)
        self.heard = set(self.view.members)
        self.sealed = {}
        host.sync()
        host.broadcast(self.news(), to=self.servers)

    def pass_over(self) -> None:
        """Leave out a primary that reached no backup, where the others will do."""
        sealed, replaced = self.sealed, self.to_replace
        self.to_replace = None
        self.sealed = {each: said for each, said in sealed.items() if each != replaced}
        if not self.is_enough():
            self.sealed = sealed

    def next_primary(self, candidates: list[str]) -> str:
        """Of those with the newest log, the first: the primary of before, if it is one of them."""
        return max(candidates, key=lambda server: self.sealed[server].log)

    def news(self) -> CurrentView:
        """What the servers are to know."""
        return CurrentView(self.view, self.view == self.settled)

    @on(Settled)
    def settle(self, host: Host, primary: str, news: Settled) -> None:
        """From now on the next view has to start from this one."""
        if news.epoch == self.view.epoch:
            self.settled = self.view
            host.sync()
            host.reply(self.news())
