"""Redisson's lock watchdog, with its default durations. A connected object reads `time.monotonic`.

Sources: https://github.com/redisson/redisson/issues/2515 and
https://github.com/redisson/redisson/issues/3712

A client starts a watchdog for a lock only if its table has no entry for it. A failed renewal ended
the watchdog but left the entry, and so did the unlock of a lock that had expired. No later lock of
that name was renewed. The fix here removes the entry when a renewal fails. A job whose own renewal
has failed has no guarantee in either variant, so the property ignores it.

Why the fix is safe: an entry always has a watchdog. A confirmed command gave the key 30 s after it
was sent. It was confirmed within 3 s, the next renewal starts 10 s later, and that succeeds or
fails within 3 s, each plus a poll. Links are FIFO, so an unlock cannot overtake the next lock.
"""

import random  # noqa: TID251 - a connected object's draws become choices
import time
from dataclasses import dataclass

from benchmarks.planted.timed_bugs.scripting import simulation_of
from happysim import Faults, Node, Timing, World, always, on, ordered
from happysim.faults import Partition
from happysim.sans_io import connect

BUG = "dead_watchdog_stays_registered"
NAMES = ("a", "b")
WATCHDOG_TIMEOUT, COMMAND_TIMEOUT, RETRY, JOBS, POLL = 30.0, 3.0, 2.0, (5.0, 45.0), 0.5


@dataclass(frozen=True)
class Command:
    name: str
    serial: int


@dataclass(frozen=True)
class Reply:
    serial: int
    is_owner: bool


class Worker:
    """Takes the lock, runs a job, unlocks, and starts again."""

    def __init__(self, buggy):
        self.buggy, self.outbox = buggy, []
        self.serial, self.command, self.sent = 0, None, 0.0
        self.is_registered, self.renew_at = False, None
        self.is_working, self.has_failed, self.due = False, False, 0.0

    def poll(self):
        now = time.monotonic()
        if self.command:
            if now - self.sent >= COMMAND_TIMEOUT:
                self.finish(None)
        elif self.renew_at is not None and now >= self.renew_at:
            self.send("renew")
        elif now >= self.due:
            self.send("unlock" if self.is_working else "lock")
            self.is_working = False

    def send(self, command):
        self.serial, self.command, self.sent = self.serial + 1, command, time.monotonic()
        self.outbox.append(("redis", Command(command, self.serial)))

    def receive(self, reply):
        if self.command and reply.serial == self.serial:
            self.finish(reply.is_owner)

    def finish(self, is_owner):
        """Handle the result of the pending command, which is None after a timeout."""
        command, self.command, now = self.command, None, time.monotonic()
        if command == "renew" and is_owner:
            self.renew_at = now + WATCHDOG_TIMEOUT / 3
        elif command == "renew":
            self.is_registered, self.renew_at, self.has_failed = self.buggy, None, True
        elif command == "lock" and is_owner:
            self.is_working, self.has_failed, self.due = True, False, now + random.choice(JOBS)
            if not self.is_registered:
                self.is_registered, self.renew_at = True, now + WATCHDOG_TIMEOUT / 3
        else:
            self.due = now + RETRY
            if command == "unlock" and is_owner is not False:
                self.is_registered, self.renew_at = False, None


class Redis(Node):
    owner: str | None = None

    @on(Command)
    def execute(self, host, sender, msg):
        if msg.name == "lock" and self.owner is None:
            self.owner = sender
        host.reply(Reply(msg.serial, self.owner == sender))
        if self.owner == sender and msg.name == "unlock":
            self.delete(host)
        elif self.owner == sender:
            host.set_timer("ttl", seconds=WATCHDOG_TIMEOUT)

    @on.timer("ttl")
    def delete(self, host):
        self.owner = None
        host.cancel_timer("ttl")


def client_class(buggy):
    class Client(
        connect(
            lambda name: Worker(buggy),
            receive="receive",
            outbox="outbox",
            tick="poll",
            seconds=POLL,
            durable=["serial"],  # It stands for a new connection.
        )
    ):
        def send_elsewhere(self, host, to, message):
            host.send(to, message)

    return Client


CLIENTS = {buggy: client_class(buggy) for buggy in (False, True)}


def cluster(buggy=False):
    return World.of(
        Redis("redis"),
        *map(CLIENTS[buggy], NAMES),
        network=ordered(),
        faults=Faults(crashes=1, partitions=2, crashable=NAMES),
        timing=Timing(latency=(0, 0.05)),
    )


@always(cluster)
def one_job(world):
    workers = [world[name].impl for name in NAMES if world[name].is_up]
    working = sum(each.is_working and not each.has_failed for each in workers)
    return working <= 1 or "both run a job, and no renewal has failed during either"


CORRECT = one_job


def witness(prop, seed):
    """Cut off a client in its first job until its key has expired, and let both go on."""
    run = simulation_of(prop, seed).run(1.2)
    holder = run.world["redis"].owner
    heal = Partition([holder], sorted({"redis", *NAMES} - {holder})).begin(run)
    run.run(32)
    heal()
    return run.run(100)
