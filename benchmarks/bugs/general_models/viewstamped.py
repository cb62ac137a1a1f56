"""Viewstamped Replication as a node, checked by `suites.replicated_log`.

The log is only in memory, and a restarted replica recovers it from the others. The disk has the
view number and a count of starts, which is the nonce of a recovery.
Each witness takes the class of the replica, and returns True if two logs disagree.
"""

from functools import partial

from happysim import Faults, Node, Script, World, durable, message, on, suites
from happysim.clients import post


@message
class Request:
    command: str


@message
class Prepare:
    view: int
    start: int
    entries: tuple
    commit: int


@message
class PrepareOk:
    view: int
    length: int


@message
class ViewChange:
    view: int
    normal_view: int
    log: tuple


@message
class GetState:
    view: int


@message
class State:
    view: int
    log: tuple


@message
class Recover:
    view: int
    nonce: int


@message
class Recovered:
    view: int
    nonce: int
    log: tuple


class Replica(Node):
    view: int = durable(0)
    starts: int = durable(0)
    status: str = "recovering"
    normal_view: int = 0
    log: tuple = ()
    commit: int = 0
    acks: dict = {}
    reports: dict = {}

    def primary(self, host, view):
        names = sorted([self.name, *host.peers])
        return names[view % len(names)]

    def leads(self, host):
        return self.status == "normal" and self.primary(host, self.view) == self.name

    def quorum(self, host):
        return (len(host.peers) + 1) // 2 + 1

    def joins_view_changes(self):
        return self.status != "recovering"

    def on_start(self, host):
        self.starts += 1
        host.sync()
        if self.starts == 1:
            self.status = "normal"
        else:
            host.broadcast(Recover(self.view, self.starts))
        self.wait(host)

    def wait(self, host):
        host.set_timer("timeout", seconds=0.3 if self.leads(host) else (1, 2))

    def install(self, host, view, log):
        self.view, self.normal_view, self.status, self.log = view, view, "normal", log
        self.acks, self.reports = {}, {}
        host.sync()
        self.wait(host)

    @on.timer("timeout")
    def timeout(self, host):
        if self.leads(host):
            host.broadcast(Prepare(self.view, len(self.log), (), self.commit))
        elif self.status == "recovering":
            host.broadcast(Recover(self.view, self.starts))
        else:
            self.change_view(host, self.view + 1)
        self.wait(host)

    def change_view(self, host, view):
        self.view, self.status = view, "changing"
        host.sync()
        self.reports = {self.name: (self.normal_view, len(self.log), self.log)}
        host.broadcast(ViewChange(view, self.normal_view, self.log))
        self.wait(host)

    @on(ViewChange)
    def view_change(self, host, sender, m):
        if m.view > self.view and self.joins_view_changes():
            self.change_view(host, m.view)
        is_mine = m.view == self.view and self.primary(host, m.view) == self.name
        if is_mine and self.status == "changing":
            self.reports[sender] = (m.normal_view, len(m.log), m.log)
            if len(self.reports) >= self.quorum(host):
                self.install(host, m.view, max(self.reports.values())[2])
                host.broadcast(State(self.view, self.log))

    @on(Request)
    def request(self, host, sender, m):
        if self.leads(host):
            self.log += (m.command,)
            host.broadcast(Prepare(self.view, len(self.log) - 1, (m.command,), self.commit))

    @on(Prepare)
    def prepare(self, host, sender, m):
        if self.status == "recovering" or m.view < self.view:
            return
        self.wait(host)
        if m.view > self.view or self.status != "normal" or m.start > len(self.log):
            return host.reply(GetState(m.view))
        self.log += m.entries[len(self.log) - m.start :]
        self.commit = max(self.commit, min(m.commit, len(self.log)))
        host.reply(PrepareOk(self.view, len(self.log)))

    @on(PrepareOk)
    def prepare_ok(self, host, sender, m):
        if m.view == self.view and self.leads(host):
            self.acks[sender] = max(self.acks.get(sender, 0), m.length)
            lengths = sorted([len(self.log), *self.acks.values()], reverse=True)
            if len(lengths) >= self.quorum(host):
                self.commit = max(self.commit, lengths[self.quorum(host) - 1])

    @on(GetState)
    def get_state(self, host, sender, m):
        if m.view == self.view and self.leads(host):
            host.reply(State(self.view, self.log))

    @on(State)
    def state(self, host, sender, m):
        is_newer = (m.view, len(m.log)) > (self.normal_view, len(self.log))
        if self.status != "recovering" and m.view >= self.view and is_newer:
            self.install(host, m.view, m.log)
            host.reply(PrepareOk(self.view, len(self.log)))

    @on(Recover)
    def recover(self, host, sender, m):
        if m.view > self.view and self.status != "recovering":
            self.change_view(host, m.view)
        elif self.status == "normal":
            host.reply(Recovered(self.view, m.nonce, self.log))

    @on(Recovered)
    def recovered(self, host, sender, m):
        if self.status != "recovering" or m.nonce != self.starts:
            return
        self.reports[sender] = (m.view, m.log)
        latest = max(view for view, _ in self.reports.values())
        view, log = self.reports.get(self.primary(host, latest), (-1, ()))
        if len(self.reports) >= self.quorum(host) and view == latest >= self.view:
            self.install(host, view, log)


class ChangesViewWhileRecovering(Replica):
    """A replica that has lost its log takes part in a view change before it has recovered.

    Modelled on https://github.com/UWSysLab/tapir/issues/15
    """

    def joins_view_changes(self):
        return True


class TruncatesBeforeStateTransfer(Replica):
    """A replica that sees a later view cuts its log to the commit number, then asks for the rest.

    Modelled on
    https://jack-vanlightly.com/analyses/2022/12/28/paper-vr-revisited-state-transfer-part-3
    """

    def prepare(self, host, sender, m):
        if m.view > self.view and self.status != "recovering":
            self.install(host, m.view, self.log[: self.commit])
        super().prepare(host, sender, m)


def committed(replica):
    return list(replica.log[: replica.commit])


def suite(kind):
    return suites.replicated_log(
        kind, request=Request, committed=committed, faults=Faults(crashes=1)
    )


def play(world, steps):
    """Take each of the comma-separated `steps`, or skip it if it is not enabled."""
    for step in map(str.strip, steps.split(",")):
        enabled = [choice for choice in world.choices() if str(choice).startswith(step)]
        if enabled:
            world = world.after(enabled[0])
    return world


def client(server, command):
    yield post(server, Request(command))


def cluster(kind):
    names = ["n1", "n2", "n3"]
    clients = [Script(f"c{name[1]}", client, name, f"for {name}") for name in names]
    return World.of(*map(kind, names), *clients, faults=Faults(crashes=1))


def disagree(one, other):
    return any(a != b for a, b in zip(committed(one), committed(other), strict=False))


def empty_log_completes_a_view_change(kind=ChangesViewWhileRecovering):
    world = play(
        cluster(kind),
        """invoke c1, invoke c2, invoke c3,
        deliver c1 -> n1, deliver n1 -> n3 Prepare, deliver n3 -> n1 PrepareOk,
        crash n3, restart n3, fire n2, deliver n2 -> n3 ViewChange, deliver n3 -> n2 ViewChange,
        deliver n2 -> n3 State, deliver c2 -> n2, deliver n2 -> n3 Prepare,
        deliver n3 -> n2 PrepareOk(view=1, deliver n3 -> n2 PrepareOk""",
    )
    return disagree(world["n1"], world["n2"])


def truncated_log_wins_a_view_change(kind=TruncatesBeforeStateTransfer):
    world = play(
        cluster(kind),
        """invoke c1, invoke c2, invoke c3,
        deliver c1 -> n1, deliver n1 -> n3 Prepare, deliver n3 -> n1 PrepareOk,
        fire n2, deliver n2 -> n1 ViewChange, deliver n1 -> n2 ViewChange,
        fire n2, deliver n2 -> n3 Prepare, fire n3, deliver n3 -> n1 ViewChange,
        deliver n1 -> n3 ViewChange(view=2, deliver c3 -> n3, deliver n3 -> n2 State,
        deliver n3 -> n2 Prepare, deliver n2 -> n3 PrepareOk, deliver n2 -> n3 PrepareOk""",
    )
    return disagree(world["n1"], world["n3"])


CORRECT = partial(suite, Replica)
BUGS = {
    "changes_view_while_recovering": partial(suite, ChangesViewWhileRecovering),
    "truncates_before_state_transfer": partial(suite, TruncatesBeforeStateTransfer),
}
WITNESSES = {
    "changes_view_while_recovering": empty_log_completes_a_view_change,
    "truncates_before_state_transfer": truncated_log_wins_a_view_change,
}
