"""`consul lock`, with Consul's default durations. A connected object reads `time.monotonic`.

Source: https://github.com/hashicorp/consul/issues/1843

A holder that was cut off kept its child process running for minutes, long after the servers had
invalidated its session and the lock delay had passed. In this model it stops only if an answer says
that the lock is lost, or its request times out after the five minutes of a blocking query. The fix
is our own: it also stops a TTL after it sent the last request that was confirmed.

Why the fix is safe: the holder stops at the first poll that is 15 s after a confirmed request was
sent, and polls are under a second apart. The servers keep its session for 30 s after receiving that
request, or after a restart, which covers the drift. They never revive or reuse a session.
"""

import time
from dataclasses import dataclass

from benchmarks.planted.timed_bugs.scripting import simulation_of
from happysim import Faults, Node, Timing, World, always, durable, on
from happysim.faults import Partition
from happysim.sans_io import connect

BUG = "holder_outlives_session"
NAMES = ("a", "b")
TTL, LOCK_DELAY, QUERY_WAIT, RETRY, POLL = 15.0, 15.0, 300.0, 5.0, 0.5


@dataclass(frozen=True)
class Renew:
    """Creates or renews a session, and acquires the lock for it if that is free."""

    session: int
    sent: float


@dataclass(frozen=True)
class Status:
    request: Renew
    is_valid: bool
    is_holder: bool


class Lock:
    def __init__(self, buggy):
        self.buggy, self.outbox = buggy, []
        self.session, self.is_held, self.confirmed, self.due = 0, False, 0.0, 0.0

    def new_session(self):
        self.session, self.is_held, self.due = self.session + 1, False, time.monotonic()

    def poll(self):
        now = time.monotonic()
        if self.is_held and now - self.confirmed >= (QUERY_WAIT if self.buggy else TTL):
            self.new_session()
        if now >= self.due:
            self.due = now + (TTL / 2 if self.is_held else RETRY)
            self.outbox.append(("servers", Renew(self.session, now)))

    def receive(self, status):
        if status.request.session != self.session:
            return
        if not status.is_valid:
            self.new_session()
        elif status.is_holder and time.monotonic() - status.request.sent < TTL:
            self.is_held, self.confirmed = True, max(self.confirmed, status.request.sent)


class Servers(Node):
    newest: dict[str, int] = durable(dict.fromkeys(NAMES, 0))
    sessions: set[tuple[str, int]] = durable(set())
    holder: tuple[str, int] | None = durable(None)
    is_delayed: bool = False

    def on_start(self, host):
        for session in sorted(self.sessions):
            host.set_timer("ttl", session, seconds=2 * TTL)

    @on(Renew)
    def renew(self, host, sender, msg):
        session = (sender, msg.session)
        if msg.session > self.newest[sender]:
            self.newest[sender] = msg.session
            self.sessions.add(session)
        if session in self.sessions:
            host.set_timer("ttl", session, seconds=2 * TTL)
            if self.holder is None and not self.is_delayed:
                self.holder = session
        host.reply(Status(msg, session in self.sessions, self.holder == session))

    @on.timer("ttl")
    def invalidate(self, host, session):
        self.sessions.remove(session)
        if self.holder == session:
            self.holder, self.is_delayed = None, True
            host.set_timer("lock_delay", seconds=LOCK_DELAY)

    @on.timer("lock_delay")
    def end_delay(self, host):
        self.is_delayed = False


def agent_class(buggy):
    class Agent(
        connect(
            lambda name: Lock(buggy),
            receive="receive",
            outbox="outbox",
            start="new_session",
            tick="poll",
            seconds=POLL,
            durable=["session"],  # It stands for a random session id.
        )
    ):
        def send_elsewhere(self, host, to, message):
            host.send(to, message)

    return Agent


AGENTS = {buggy: agent_class(buggy) for buggy in (False, True)}


def cluster(buggy=False):
    return World.of(
        Servers("servers"),
        *map(AGENTS[buggy], NAMES),
        faults=Faults(crashes=1, partitions=2),
        timing=Timing(drift=0.01),
    )


@always(cluster)
def one_child(world):
    holders = [name for name in NAMES if world[name].is_up and world[name].impl.is_held]
    return len(holders) <= 1 or "both run their child process"


CORRECT = one_child


def witness(prop, seed):
    """Cut the holder off from the servers."""
    run = simulation_of(prop, seed).run(2)
    holder, _ = run.world["servers"].holder
    Partition([holder], ["servers"]).begin(run)
    return run.run(60)
