"""Viewstamped Replication (Liskov and Cowling 2012), with view changes and recovery.

The log is in memory. Unlike in the paper, a replica writes its view number to disk.
"""

from enum import Enum
from itertools import combinations

from happysim import Faults, Node, World, action, always, durable, message, on

REPLICAS = ("r0", "r1", "r2")
F = 1


class Status(Enum):
    NORMAL = 1
    VIEW_CHANGE = 2
    RECOVERING = 3


@message
class Prepare:
    view: int
    number: int
    op: str
    commit: int


@message
class PrepareOk:
    view: int
    number: int


@message
class StartViewChange:
    view: int


@message
class DoViewChange:
    view: int
    last_normal: int
    log: tuple[str, ...]
    commit: int


@message
class StartView:
    view: int
    log: tuple[str, ...]
    commit: int


@message
class GetState:
    view: int


@message
class Recovery:
    nonce: int


@message
class RecoveryResponse:
    nonce: int
    state: StartView


def primary(view):
    return REPLICAS[view % len(REPLICAS)]


class Replica(Node):
    boots: int = durable(0)
    saved_view: int = durable(0)
    status: Status = Status.NORMAL
    view: int = 0
    last_normal: int = 0
    log: tuple[str, ...] = ()
    commit: int = 0
    replies: dict = {}

    def on_start(self, host):
        self.boots += 1
        if self.boots > 1:
            self.status = Status.RECOVERING
            host.broadcast(Recovery(self.boots))
        if not self.is_primary():
            host.set_timer("timeout")

    def is_primary(self):
        return self.status is Status.NORMAL and primary(self.view) == self.name

    def enter(self, host, view, status):
        self.view = self.saved_view = view
        self.status, self.replies = status, {}
        if status is Status.NORMAL:
            self.last_normal = view
        if self.is_primary():
            host.cancel_timer("timeout")
        else:
            host.set_timer("timeout")

    @action(when=lambda self: self.is_primary())
    def request(self, host):
        self.log += (f"op{self.view}.{len(self.log) + 1}",)
        host.broadcast(Prepare(self.view, len(self.log), self.log[-1], self.commit))

    @on(Prepare)
    def prepare(self, host, sender, m):
        if self.status is Status.RECOVERING or m.view < self.view:
            return
        if m.view > self.last_normal or m.number > len(self.log) + 1:
            self.request_state(host, m.view)
        elif m.number == len(self.log) + 1:
            self.log += (m.op,)
            self.commit = max(self.commit, m.commit)
            host.reply(PrepareOk(m.view, m.number))

    def request_state(self, host, view):
        host.reply(GetState(view))

    @on(GetState)
    def get_state(self, host, sender, m):
        if self.is_primary() and m.view == self.view:
            host.reply(StartView(self.view, self.log, self.commit))

    @on(PrepareOk)
    def prepare_ok(self, host, sender, m):
        if self.is_primary() and m.view == self.view:  # With F = 1, one backup makes a quorum.
            self.commit = max(self.commit, m.number)

    @on.timer("timeout")
    def timeout(self, host):
        if self.status is Status.RECOVERING:
            host.broadcast(Recovery(self.boots))
            host.set_timer("timeout")
        else:
            self.change_view(host, self.view + 1)

    def change_view(self, host, view):
        self.enter(host, view, Status.VIEW_CHANGE)
        host.broadcast(StartViewChange(view))

    def joins(self, host, view):
        if self.status is not Status.RECOVERING and view > self.view:
            self.change_view(host, view)
        return self.status is Status.VIEW_CHANGE and view == self.view

    @on(StartViewChange)
    def start_view_change(self, host, sender, m):
        if self.joins(host, m.view) and primary(m.view) != self.name:
            report = DoViewChange(m.view, self.last_normal, self.log, self.commit)
            host.send(primary(m.view), report)

    @on(DoViewChange)
    def do_view_change(self, host, sender, m):
        if self.joins(host, m.view):
            own = DoViewChange(m.view, self.last_normal, self.log, self.commit)
            self.log = max(own, m, key=self.rank).log
            self.commit = max(self.commit, m.commit)
            self.enter(host, m.view, Status.NORMAL)
            host.broadcast(StartView(self.view, self.log, self.commit))

    def rank(self, report):
        return report.last_normal, len(report.log)

    @on(StartView)
    def start_view(self, host, sender, m):
        is_newer = (m.view, len(m.log)) > (self.last_normal, len(self.log))
        if self.status is not Status.RECOVERING and m.view >= self.view and is_newer:
            self.install(host, m)

    def install(self, host, state):
        self.log, self.commit = state.log, max(self.commit, state.commit)
        self.enter(host, state.view, Status.NORMAL)
        if len(self.log) > self.commit:
            host.send(primary(self.view), PrepareOk(self.view, len(self.log)))

    @on(Recovery)
    def recovery(self, host, sender, m):
        if self.status is Status.NORMAL:
            host.reply(RecoveryResponse(m.nonce, StartView(self.view, self.log, self.commit)))

    @on(RecoveryResponse)
    def recovery_response(self, host, sender, m):
        if self.status is Status.RECOVERING and m.nonce == self.boots:
            self.replies[sender] = m.state
            view = max(state.view for state in self.replies.values())
            state = self.replies.get(primary(view))
            if len(self.replies) > F and state and state.view == view and self.may_rejoin(view):
                self.install(host, state)

    def may_rejoin(self, view):
        return view >= self.saved_view


class LongestLog(Replica):
    """Starts a view with the longest log, even if that log is from an older view."""

    def rank(self, report):
        return len(report.log)


class TruncatesBeforeTransfer(Replica):
    """Enters a new view with only its committed operations, before the state transfer ends."""

    def request_state(self, host, view):
        if view > self.last_normal:
            self.log = self.log[: self.commit]
            self.enter(host, view, Status.NORMAL)
        super().request_state(host, view)


class ForgetsViewChange(Replica):
    """Recovers into a view that it had left (Michael, Ports, Sharma and Szekeres 2017)."""

    def may_rejoin(self, view):
        return True


def group(replica=Replica):
    return World.of(*map(replica, REPLICAS), faults=Faults(crashes=2, down_max=1))


@always(group)
def committed_operations_agree(world):
    for one, other in combinations(world.nodes(Replica), 2):
        common = min(one.commit, len(one.log), other.commit, len(other.log))
        assert one.log[:common] == other.log[:common]


CORRECT = committed_operations_agree
BUGS = {
    "longest_log": CORRECT.over(group, replica=LongestLog),
    "truncates_before_transfer": CORRECT.over(group, replica=TruncatesBeforeTransfer),
    "forgets_view_change": CORRECT.over(group, replica=ForgetsViewChange),
}
