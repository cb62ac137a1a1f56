"""Models in every style, each with a deep and a shallow bug of its one property, `sane`.

In most, a run to the deep bug becomes one to the shallow bug if steps are deleted. `DEEP` and
`SHALLOW` stand for whether each bug is present, and a failure's reason has its bug's name.
"""

from __future__ import annotations

_COMMON = """
import asyncio, sys, threading
from happysim import *
from happysim import suites
from happysim.sans_io import connect

def damage_at(count):
    if DEEP and count >= 3:
        return 2
    return 1 if SHALLOW and count < 3 else 0

def judged(damage):
    return [True, "a shallow bug", "a deep bug"][damage]
"""

_NODE = """
class Till(Node):
    count: int = 0
    damage: int = 0
    is_open: bool = True

    @action(when=lambda self: self.is_open and self.count < 3)
    def add(self, host):
        self.count += 1

    @action(when=lambda self: self.is_open)
    def close(self, host):
        self.is_open = False
        self.damage = damage_at(self.count)

def shop():
    return World.of(Till("t"))
"""

_MESSAGES = """
@message
class Add:
    number: int

@message
class Close: ...

class Sender(Node):
    def on_start(self, host):
        for number in range(3):
            host.send("t", Add(number))
        host.send("t", Close())

class Till(Node):
    count: int = 0
    damage: int = 0

    @on(Add)
    def add(self, host, sender, request):
        self.count += 1

    @on(Close)
    def close(self, host, sender, request):
        self.damage = damage_at(self.count)

def shop():
    return World.of(Till("t"), Sender("s"))
"""
_TIMED = _MESSAGES.replace('Sender("s")', 'Sender("s"), timing=Timing(latency=(0.1, 1))')
_SIMULATED = _TIMED.replace("def shop", "@bounded(by=simulated(until=3, runs=40))\ndef shop")

_OBJECT = """
class Books:
    def __init__(self, name=""):
        self.count = 0
        self.damage = 0

    def add(self):
        self.count = min(3, self.count + 1)

    def close(self):
        self.damage = damage_at(self.count)
"""

_ADOPTED = """
class Till(Node):
    impl: Books

    @action(over=["add", "close"])
    def use(self, host, method):
        getattr(self.impl, method)()

def shop():
    return World.of(Till("t", adopt(Books)))
"""

_CONNECTED = """
class Till(connect(Books, tick="add")):
    @action
    def close(self, host):
        self.impl.close()

def shop():
    return World.of(Till("t"))
"""

_PROGRAM = """
books = Books()

async def add():
    for _ in range(3):
        await asyncio.sleep(1)
        books.add()

async def close():
    await asyncio.sleep(3)
    books.close()

async def main():
    await asyncio.gather(add(), close())

def shop():
    return World.of(program("t", main))
"""

_THREADS = """
books = Books()

def add(lock):
    for _ in range(3):
        with lock:
            books.add()

def main():
    lock = threading.Lock()
    thread = threading.Thread(target=add, args=[lock])
    thread.start()
    with lock:
        books.close()
    thread.join()

def shop():
    return World.of(program("t", main))
"""

_DEADLOCKS = """
async def shallow():
    await asyncio.Event().wait()

async def deep():
    await asyncio.Event().wait()

async def close():
    await asyncio.sleep(3)
    if damage := damage_at(books.count):
        await [shallow, deep][damage - 1]()

sane = no_deadlock(shop, name="sane")
"""

_EXTERNAL = """
SOURCE = '''
import json, sys
for event in map(json.loads, sys.stdin):
    count = 0 if event["do"] == "start" else min(3, count + (event["name"] == "add"))
    done = {"done": True, "timers": {"add": 1, "close": 1}, "key": count}
    if event.get("name") == "close" and (DEEP if count == 3 else SHALLOW):
        done["failed"] = "a deep bug" if count == 3 else "a shallow bug"
    print(json.dumps(done), flush=True)
'''

def shop():
    return World.of(external("t", [sys.executable, "-S", "-c", SOURCE]))
"""

_CRDT = """
class Largest:
    def __init__(self, name):
        self.value = 0

    def add(self):
        self.value += 1

    def merge(self, other):
        if other.value > max(1, self.value):
            assert damage_at(other.value) != 1, "shallow"
            assert damage_at(other.value) != 2, "deep"
        self.value = max(self.value, other.value)

laws = suites.state_crdt(
    Largest, updates=[Largest.add], merge=Largest.merge, value="value", replicas=2, operations=3
)
sane = laws.converges
"""

_ASSERTIONS = """
@always(shop)
def sane(world):
    shallow = world["t"].damage == 1
    deep = world["t"].damage == 2
    assert not shallow
    assert not deep
"""

_PARTS = """
@always(shop)
def shallow1(world):
    return world["t"].damage != 1

@always(shop)
def deep1(world):
    return world["t"].damage != 2

sane = together(shop, shallow1, deep1, name="sane")
"""

_MONITOR = """
@monitor(shop)
class sane:
    def __call__(self, world, name):
        return judged(world["t"].damage)
"""

_RAISES = """
        if self.damage == 1:
            {}["shallow"]
        if self.damage == 2:
            {}["deep"]"""


def _sane(decorator="always", answer='judged(world["t"].damage)', parameters="world"):
    return f"\n@{decorator}(shop)\ndef sane({parameters}):\n    return {answer}\n"


def _raising(model, lines=_RAISES):
    last = "self.damage = damage_at(self.count)"
    return model.replace(last, last + lines) + _sane(answer="True")


_OF_OBJECT = _sane(answer='judged(getattr(world["t"].impl, "damage", 0))')
_OF_PROGRAM = _sane(answer='judged(world["t"].read(lambda: books.damage))')
_CLOSES = '"it is open" if world["t"].is_open else judged(world["t"].damage)'
_ARRIVES = '"it waits" if world.in_flight else judged(world["t"].damage)'

MODELS = {
    "specification": _NODE + _sane(),
    "assertions": _NODE + _ASSERTIONS,
    "together": _NODE + _PARTS,
    "step property": _NODE + _sane("step_always", parameters="before, world"),
    "monitor": _NODE + _MONITOR,
    "liveness": _NODE + _sane("eventually", _CLOSES),
    "recovery": _NODE + _sane("recovers"),
    "exceptions": _raising(_NODE),
    "library exceptions": "from collections import UserDict\n"
    + _raising(_NODE, _RAISES.replace("{}", "UserDict()")),
    "nodes": _MESSAGES + _sane(),
    "quiescence": _MESSAGES + _sane("quiescent"),
    "timed": _TIMED + _sane(),
    "timed liveness": _TIMED + _sane("eventually", _ARRIVES),
    "simulation": _SIMULATED + _sane(),
    "simulated exceptions": _raising(_SIMULATED),
    "simulated liveness": _SIMULATED + _sane("eventually", _ARRIVES),
    "adopted object": _OBJECT + _ADOPTED + _OF_OBJECT,
    "connected object": _OBJECT + _CONNECTED + _OF_OBJECT,
    "program": _OBJECT + _PROGRAM + _OF_PROGRAM,
    "program exceptions": _raising(_OBJECT + _PROGRAM),
    "program deadlocks": _OBJECT + _PROGRAM + _DEADLOCKS,
    "threads": _OBJECT + _THREADS + _OF_PROGRAM,
    "external node": _EXTERNAL + _sane(answer="True"),
    "CRDT suite": _CRDT,
}


def source_with(style: str, *bugs: str) -> str:
    """Return the model of `style` with `bugs`. Its line numbers depend on those, as after a fix."""
    source = "\n" * len("".join(bugs)) + _COMMON + MODELS[style]
    return source.replace("DEEP", str("deep" in bugs)).replace("SHALLOW", str("shallow" in bugs))
