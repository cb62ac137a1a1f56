"""A register with a primary and a backup. A client writes 1 and 2, and then reads the backup.

Bugs:
    acks early: The primary answers a write before the backup has it.
    takes old values: A replica lets a late copy overwrite a newer value.
    skips a copy: The primary does not copy the second write.
    expires: The backup forgets its value after 10 s, which only a client that pauses can see.
"""

from happysim import (
    Node,
    Script,
    World,
    call,
    consistent,
    eventually,
    eventually_always,
    every_call_is_answered,
    leads_to,
    linearizable,
    message,
    monitor,
    on,
    quiescent,
    reachable,
    recovers,
    remote,
)
from happysim.invariants import converges
from happysim.objects import Read, Register, Write


class Replica(Node):
    bug: str = ""
    resend: float | None = None
    value: int = 0

    def keep(self, value):
        if value > self.value or "takes old values" in self.bug:
            self.value = value

    def skips(self, value):
        return "skips a copy" in self.bug and value == 2


# -- scripts and plain handlers -------------------------------------------------------------------


@message
class Copy:
    value: int


@message
class Copied:
    value: int


class PlainReplica(Replica):
    waiting: frozenset = frozenset()

    @on(Write)
    def write(self, host, sender, request):
        self.keep(request.value)
        if self.skips(request.value):
            host.respond(None)
        elif "acks early" in self.bug:
            host.send("backup", Copy(request.value))
            host.respond(None)
        else:
            self.waiting |= {(request.value, host.operation)}
            self.replicate(host, request.value)

    @on.timer("replicate")
    def replicate(self, host, value):
        host.send("backup", Copy(value))
        if self.resend:
            host.set_timer("replicate", value, seconds=self.resend)

    @on(Copied)
    def answer(self, host, sender, copied):
        host.cancel_timer("replicate", copied.value)
        for value, operation in sorted(self.waiting):
            if value == copied.value:
                self.waiting -= {(value, operation)}
                host.respond(None, to=operation)

    @on(Copy)
    def copy(self, host, sender, copy):
        self.keep(copy.value)
        host.reply(Copied(copy.value))
        if "expires" in self.bug:
            host.set_timer("expire", seconds=10)

    @on.timer("expire")
    def expire(self, host):
        self.value = 0

    @on(Read)
    def read(self, host, sender, request):
        host.respond(self.value)


def client():
    yield call("primary", Write(1))
    yield call("primary", Write(2))
    yield call("backup", Read())


# -- calls ----------------------------------------------------------------------------------------


class CallingReplica(Replica):
    @remote
    async def write(self, host, value):
        self.keep(value)
        if self.skips(value):
            return
        if "acks early" in self.bug:
            host.send("backup", CallingReplica.copy(value))
        else:
            await self.replicate(host, value)

    async def replicate(self, host, value):
        await host.call("backup", CallingReplica.copy(value), resend=self.resend)

    @remote
    def copy(self, host, value):
        self.keep(value)
        if "expires" in self.bug:
            host.cancel(self.expire)
            host.start(self.expire(host))

    async def expire(self, host):
        await host.sleep(10)
        self.value = 0

    @remote
    def read(self, host):
        return self.value


class Client(Node, client=True):
    async def on_start(self, host):
        await host.call("primary", CallingReplica.write(1))
        await host.call("primary", CallingReplica.write(2))
        await host.call("backup", CallingReplica.read())


# -- the scenario and its properties --------------------------------------------------------------


def store(style="plain", bug="", resend=None, **options):
    kind = PlainReplica if style == "plain" else CallingReplica
    user = Script("client", client) if style == "plain" else Client("client")
    return World.of(kind("primary", bug, resend), kind("backup", bug), user, **options)


def backup_has_all(world):
    return world["backup"].value == 2


def primary_has_all(world):
    return world["primary"].value == 2


def have_one_value(world):
    return world["primary"].value == world["backup"].value or "the replicas differ"


is_linearizable = linearizable(store, Register(0))
reads_its_writes = consistent(store, Register(0), "read your writes")
agrees_at_rest = quiescent(store)(have_one_value)
agrees = converges(store, value="value", updates="client")
can_catch_up = reachable(store)(backup_has_all)
catches_up = eventually(store)(backup_has_all)
stays_caught_up = eventually_always(store)(backup_has_all)
follows = leads_to(store, when=primary_has_all)(backup_has_all)
can_always_catch_up = recovers(store)(backup_has_all)
is_answered = every_call_is_answered(store)


@quiescent(store)
def has_all_at_rest(world):
    if not world.is_quiescent:  # The client waits forever, so its write was not acknowledged.
        return True
    return backup_has_all(world) or "the backup lacks a write"


@monitor(store)
class owes_no_copy:
    def __init__(self):
        self.is_behind = False

    def __call__(self, world, moved):
        self.is_behind = world["backup"].value < world["primary"].value
        return True

    def is_hot(self):
        return self.is_behind
