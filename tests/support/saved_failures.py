"""Small buggy systems as source text, with their fixes and with refactorings that keep each bug.

Every system of one family uses the same names and helpers, so a refactoring is a list of text
replacements that applies to all of them. `FIXED = True` is the fix.
"""

from __future__ import annotations

from typing import NamedTuple

Edits = tuple[tuple[str, str], ...]


class Failure(NamedTuple):
    """The source of a module whose property `correct` fails with these options of `check`."""

    source: str
    refactorings: dict[str, Edits]
    options: tuple[str, ...] = ()


_NODES = """
from happysim import *

FIXED = False
UNIT = 1
LINK = Link(uniform_latency(0.1, 1))

@message
class Request:
    client: str
    amount: int
    # more fields

@message
class Reply:
    amount: int
    # more fields

@message
class Envelope:
    to: str
    body: object

class Relay(Node):
    @on(Envelope)
    def forward(self, host, sender, envelope):
        host.send(envelope.to, envelope.body)

def transmit(host, to, body):
    host.send(to, body)

class Starter(Node):
    def on_start(self, host):
        host.set_timer("wake", seconds=(UNIT, 2 * UNIT))

    @on.timer("wake")
    def wake(self, host):
        self.begin(host)

def world_of(*nodes, link=LINK, **faults):
    given = {"network": Network("net", default=link), "faults": Faults(**faults)}
    return World.of(*nodes, Relay("relay"), allows=["unused:Relay"], **given)
"""

_NODE_REFACTORINGS: dict[str, Edits] = {
    "rename": (("Request", "Ask"), ("amount", "cents"), ("wake", "rise"), ("serve(", "handle(")),
    "rename a node": (('"server"', '"primary"'),),
    "change delays and values": (("UNIT = 1", "UNIT = 2"),),
    "add a field": (("# more fields", "serial: int = 7"),),
    "add a hop": (("host.send(to, body)", 'host.send("relay", Envelope(to, body))'),),
    "split a handler": (
        (
            "        self.begin(host)\n",
            '        host.set_timer("later", seconds=0.3)\n\n'
            '    @on.timer("later")\n    def later(self, host):\n        self.begin(host)\n',
        ),
    ),
}

_LOST_UPDATE = """
class Server(Node):
    total: int = 0
    writes: int = 0

    @on(Request)
    def serve(self, host, sender, request):
        if not request.amount:
            transmit(host, request.client, Reply(self.total))
        else:
            self.total = self.total + UNIT if FIXED else request.amount
            self.writes += 1

class Client(Starter):
    def begin(self, host):
        transmit(host, "server", Request(self.name, 0))

    @on(Reply)
    def write(self, host, sender, reply):
        transmit(host, "server", Request(self.name, reply.amount + UNIT))

POLICY
def system():
    return world_of(Server("server"), Client("a"), Client("b"))

@quiescent(system)
def correct(world):
    return world["server"].total == world["server"].writes * UNIT
"""

_PAID_TWICE = """
class Server(Node):
    total: int = 0

    @on(Request)
    def serve(self, host, sender, request):
        if not (FIXED and self.total):
            self.total += request.amount

class Client(Starter):
    def begin(self, host):
        transmit(host, "server", Request(self.name, 5 * UNIT))

POLICY
def system():
    return world_of(Server("server"), Client("a"), link=LINK.with_(duplicate=0.2), duplicates=1)

@always(system)
def correct(world):
    return world["server"].total <= 5 * UNIT
"""

_TWO_WRITES = """
class Client(Starter):
    def begin(self, host):
        transmit(host, "server", Request(self.name, UNIT))
        transmit(host, "server", Request(self.name, 2 * UNIT))

POLICY
def system():
    return world_of(Server("server"), Client("a"))
"""

_LAST_WRITE_WINS = """
class Server(Node):
    version: int = 0

    @on(Request)
    def serve(self, host, sender, request):
        self.version = max(self.version * FIXED, request.amount)
"""

_STALE_WRITE = f"""{_LAST_WRITE_WINS}{_TWO_WRITES}
@step_always(system)
def correct(before, after):
    return before["server"].version <= after["server"].version
"""

_STALE_WRITE_MONITOR = f"""{_LAST_WRITE_WINS}{_TWO_WRITES}
@monitor(system)
class correct:
    def __init__(self):
        self.highest = 0

    def __call__(self, world, name):
        self.highest = max(self.highest, world["server"].version)
        return world["server"].version == self.highest
"""

_HANDLER_RAISES = f"""
class Server(Node):
    opened: dict[str, int] = {{}}

    @on(Request)
    def serve(self, host, sender, request):
        if request.amount == UNIT or FIXED:
            self.opened[request.client] = 0
        self.opened[request.client] += 1
{_TWO_WRITES}
@always(system)
def correct(world):
    return True
"""

_NO_RETRY = """
class Server(Node):
    @on(Request)
    def serve(self, host, sender, request):
        transmit(host, request.client, Reply(UNIT))

class Client(Starter):
    is_answered: bool = False
    tries: int = 0

    def begin(self, host):
        if not self.is_answered:
            transmit(host, "server", Request(self.name, UNIT))
            self.tries += 1
            if FIXED and self.tries < TRIES:
                host.set_timer("wake", seconds=1)

    @on(Reply)
    def hear(self, host, sender, reply):
        self.is_answered = True

POLICY
def system():
    return world_of(Server("server"), Client("a"), link=LINK.with_(loss=0.1), drops=1)

@eventually(system)
def correct(world):
    return world["a"].is_answered
"""

_NOT_DURABLE = """
class Server(Node):
    stored: int = durable(0) if FIXED else 0

    @on(Request)
    def serve(self, host, sender, request):
        self.stored = request.amount
        host.sync()
        transmit(host, request.client, Reply(request.amount))

class Client(Starter):
    acknowledged: int = 0

    def begin(self, host):
        transmit(host, "server", Request(self.name, UNIT))

    @on(Reply)
    def hear(self, host, sender, reply):
        self.acknowledged = reply.amount

POLICY
def system():
    return world_of(Server("server"), Client("a"), crashes=1, crashable=("server",))

@always(system)
def correct(world):
    return world["server"].stored >= world["a"].acknowledged
"""

_PROGRAMS = """
import asyncio
from happysim import *

FIXED = False
DELAY = 0.01

@message
class Request:
    amount: int
    # more fields

async def pause():
    await asyncio.sleep(DELAY)

async def tick():
    for _ in range(3):
        await asyncio.sleep(0.004)

async def both(first, second):
    others = []
    await asyncio.gather(first, second, *others)
"""

_PROGRAM_REFACTORINGS: dict[str, Edits] = {
    "rename": (("pause", "rest"), ("worker(", "clerk(")),
    "change a sleep": (("DELAY = 0.01", "DELAY = 0.025"),),
    "add a field and a variable": (
        ("# more fields", "serial: int = 7"),
        ("def pause():", "def pause(attempt=1):"),
    ),
    "add a task": (("others = []", "others = [tick()]"),),
    "split a sleep": (
        ("asyncio.sleep(DELAY)", "asyncio.sleep(DELAY / 2)\n    await asyncio.sleep(DELAY / 2)"),
    ),
}

_DOUBLE_BOOKING = """
async def worker(seats):
    if not seats:
        await pause()
        if not (FIXED and seats):
            seats.append(1)

async def main(seats):
    await both(worker(seats), worker(seats))

POLICY
def system():
    return World.of(program("office", main, []))

@always(system)
def correct(world):
    return len(world["office"].arguments[0]) <= 1
"""

_FAILED_ASSERTION = """
async def worker(account):
    seen = account["total"]
    await pause()
    account["total"] = (account["total"] if FIXED else seen) + 1

async def main():
    account = {"total": 0}
    await both(worker(account), worker(account))
    assert account["total"] == 2

POLICY
def system():
    return World.of(program("bank", main))

@always(system)
def correct(world):
    return True
"""

_DEADLOCK = """
async def worker(first, second):
    async with first:
        await pause()
        async with second:
            pass

async def main():
    one, two = asyncio.Lock(), asyncio.Lock()
    await both(worker(one, two), worker(one, two) if FIXED else worker(two, one))

POLICY
def system():
    return World.of(program("locks", main))

@always(system)
def correct(world):
    return True
"""

_BESIDE_A_NODE = """
class Store(Node):
    total: int = 0
    writes: int = 0

    @on(Request)
    def serve(self, host, sender, request):
        if request.amount:
            self.total = self.total + 1 if FIXED else request.amount
            self.writes += 1
        host.reply(self.total)

async def worker():
    seen = await call("store", Request(0))
    await pause()
    await call("store", Request(seen + 1))

async def main():
    await both(worker(), worker())

POLICY
def system():
    return World.of(Store("store"), program("front", main))

@always(system)
def correct(world):
    return world["store"].total == world["store"].writes
"""


def _variants(
    name: str, source: str, refactorings: dict[str, Edits], timed: str = "until=20"
) -> dict[str, Failure]:
    policy = f"@bounded(by=simulated(runs=30, workers=1, {timed}), unknown_passes=True)"
    return {
        name: Failure(source.replace("POLICY", "TRIES = 2"), refactorings),
        f"{name}, timed": Failure(source.replace("POLICY", f"TRIES = 40\n{policy}"), refactorings),
    }


def _of_nodes(name: str, source: str, timed: str = "until=20") -> dict[str, Failure]:
    return _variants(name, _NODES + source, _NODE_REFACTORINGS, timed)


def _of_programs(name: str, source: str) -> dict[str, Failure]:
    return _variants(name, _PROGRAMS + source, _PROGRAM_REFACTORINGS)


_CRASHES = 'until=20, faults=[randomly(Crash("server"), every=8, lasting=1)]'
FAILURES = {
    **_of_nodes("lost update", _LOST_UPDATE),
    **_of_nodes("paid twice", _PAID_TWICE),
    **_of_nodes("stale write", _STALE_WRITE),
    **_of_nodes("monitor", _STALE_WRITE_MONITOR),
    **_of_nodes("handler raises", _HANDLER_RAISES),
    **_of_nodes("no retry", _NO_RETRY, "until=10, calm=30"),
    **_of_nodes("not durable", _NOT_DURABLE, _CRASHES),
    **_of_programs("double booking", _DOUBLE_BOOKING),
    **_of_programs("failed assertion", _FAILED_ASSERTION),
    **_of_programs("deadlock", _DEADLOCK),
    **_of_programs("beside a node", _BESIDE_A_NODE),
}
# Simulations that the command line asked for, of scenarios that declare none.
FAILURES |= {
    f"{name}, simulated on request": FAILURES[name]._replace(
        options=("--by", "simulated", "--runs", "30", "--until", "20", "--workers", "1")
    )
    for name in ("paid twice", "lost update", "beside a node")
}

# Only one order of its twelve digits opens the lock, among far more states than a search visits.
COMBINATION_LOCK = (
    _NODES
    + """
CODE = [7, 3, 11, 1, 9, 5, 12, 2, 8, 4, 10, 6]

class Server(Node):
    typed: list[int] = []

    @on(Request)
    def serve(self, host, sender, request):
        self.typed.append(request.amount)

class Client(Starter):
    def begin(self, host):
        for digit in sorted(CODE):
            transmit(host, "server", Request(self.name, digit))

def system():
    return world_of(Server("server"), Client("a"))

@always(system)
def correct(world):
    return FIXED or world["server"].typed != CODE

SCHEDULE = ["fire a wake"]
SCHEDULE += [f"deliver a -> server Request(client='a', amount={digit})" for digit in CODE]
"""
)
