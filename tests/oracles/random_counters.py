"""Random designs of two nodes whose counters grow without end, as source text."""

from random import Random

_SOURCE = """
from contextlib import suppress

from happysim import *
from happysim.networks import *


@message
class Note:
    flag: bool
    n: int


class Peer(Node):
    x: int = {x}
    y: int = {y}
    f: bool = {f}
    g: bool = False
    t: float = 0.0

    def on_start(self, host):
        {start}

    @on.timer("tick")
    def tick(self, host):
        if self.name == "a" or {both}:
            {count}
        {own}
        host.broadcast(Note(self.f, {sent}))
        {sync}
        host.set_timer("tick")

    @on.timer("late")
    def late(self, host, n):
        {fired}

    @on(Note)
    def get(self, host, sender, note):
        n = note.n
        {received}
        {received_too}

    @action(when=lambda self: {guard})
    def act(self, host):
        {acted}
{waits}

def cluster():
    faults = Faults(crashes={crashes}, unsynced_loss={loses})
    return World.of(Peer("a"), Peer("b"), faults=faults, network={network}(){timing})
"""
_WAITS = """
    @remote
    def ask(self, host):
        return self.{asked}

    @action(when=lambda self: self.name == "b")
    async def fetch(self, host):
        with suppress(TimeoutError):
            n = await host.call("a", Peer.ask(), timeout=1)
            {answered}
"""
_COUNTS = (
    "self.x += 1",
    "self.x += 1",
    "self.x += 2",
    "self.x += 0 if self.g else 1",
    "self.x = max(self.x, self.y) + 1",
)


class Design:
    """The design of a `seed`. If it `is_timed`, its handlers read their clocks."""

    def __init__(self, seed):
        self._random = Random(seed)
        self.is_timed = seed % 5 == 4
        self._has_timers = self._random.random() < 0.3
        self.source = self._source()

    def _source(self):
        pick = self._random.choice
        own = ["self.x", "self.y"]
        given = ["n", "n", "self.y"]
        crashes = pick([0, 0, 1])
        waits = _WAITS.format(asked=pick("xy"), answered=self._line(given))
        return _SOURCE.format(
            x=pick(["0", "durable(0)", "durable(1)"]),
            y=pick(["0", "durable(0)"]),
            f=pick(["False", "durable(False)"]),
            start=pick(['host.set_timer("tick")', 'self.name == "b" or host.set_timer("tick")']),
            both=pick([False, False, True]),
            count=pick(_COUNTS),
            own=self._line(own),
            sent=pick(["self.x", "self.x", "self.y", "self.x + 1", "self.x - 1"]),
            sync=pick(["pass", "host.sync()"]),
            fired=self._line(given),
            received=self._line(given),
            received_too=self._line(given),
            guard=self._test(own, reads_clock=False),
            acted=pick(["self.g = True", "self.f = not self.f", "self.y = self.x"]),
            waits=pick(["", "", waits]),
            crashes=crashes,
            loses=bool(crashes) and pick([False, True]),
            network=pick(["unordered", "unordered", "ordered", "duplicating"]),
            timing=", timing=Timing()" if self.is_timed else "",
        )

    def _line(self, numbers):
        pick = self._random.choice
        number = pick(numbers)
        statements = [
            "self.f = not self.f",
            "self.g = True",
            "self.g = self.f = False",
            f"self.y = {number}",
            f"self.y = {number}",
            f"self.x = max(self.x, {number})",
            f"self.y = {number} + 1",
        ]
        if self._has_timers:
            statements += [f'host.set_timer("late", {number}, seconds=1)'] * 3
            statements += [f'host.cancel_timer("late", {number})']
        if self.is_timed:
            statements += ["self.t = host.now_seconds + 2"] * 2
        return f"if {self._test(numbers, self.is_timed)}: {pick(statements)}"

    def _test(self, numbers, reads_clock):
        pick = self._random.choice
        left = pick(numbers)
        right = f"self.{pick('xy')}"
        operator = pick(["<", "<=", "==", ">=", ">", "!="])
        tests = [
            f"{left} {operator} {right}",
            f"{left} {operator} {right}",
            f"{left} {operator} {right} + 1",
            f"{left} - {right} {operator} {pick([1, 2])}",
            f"{left} {operator} {pick([1, 3, 7])}",
            f"(self.f, {left}) {operator} (self.g, {right})",
            f"2 * {left} + 1 {operator} 2 * {right}",
            "self.f",
            "not self.g",
            "True",
        ]
        if reads_clock:
            tests += [f"host.now_seconds {pick(['<', '>='])} self.t"] * 3
        return pick(tests)
