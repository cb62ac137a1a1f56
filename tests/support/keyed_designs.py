"""Small designs in which a search reaches the number `$N`, each in another way.

As a script, it prints the key of each named design, as JSON.
"""

from __future__ import annotations

import importlib
import json
import re
import sys
import tempfile
from contextlib import contextmanager
from pathlib import Path

import pytest

from happysim.search.search_key import key_of
from happysim.spec.declarations.discovery import stated_in

_IMPORTS = """
import abc, builtins, collections, contextvars, dataclasses, decimal, enum, functools, json
import logging, math, operator, os, pathlib, re, sys, threading, time, types, typing
from unittest import mock
import happysim, keyed_helpers
from happysim import Faults, Node, World, action, always, message, on
from tests.support.keyed_designs import patch
"""
_COUNTER = """
class Counter(Node):
    count: int = 0

    @action
    def add(self, host):
        self.count = int(step())

def pair():
    return World.of(Counter("a"), Counter("b"))
"""
_PROPERTY = """
@always(pair)
def checked(world):
    return type(world["a"]) is not int
"""
_OTHER_FILES = {
    "keyed_helpers.py": "STEP = $N\nTABLE = {}\ndef step_one():\n    return $N\n",
    "keyed_late.py": "STEP = $N\n",
    "keyed_plugin.py": "import keyed_helpers\nkeyed_helpers.TABLE['step'] = $N\n",
}
# A design may define its own `step`, `pair` and `checked`.
_DESIGNS = """
--- constant
def step(): return $N
--- equal number of another type
STEP = [0, 1, True][$N]
def step(): return STEP
--- closure
step = (lambda size: lambda: size)($N)
--- default
def step(size=$N): return size
--- keyword default
def step(*, size=$N): return size
--- function attribute
def step(): return step.size
step.size = $N
--- function annotation
def step() -> $N: return step.__annotations__["return"]
--- decorator
import contextlib
@contextlib.contextmanager
def size(): yield $N
def step():
    with size() as found: return found
--- computed method of a base class
class Base:
    def step_one(self): return $N
class Derived(Base): pass
def step(which="one"): return getattr(Derived(), "step_" + which)()
--- metaclass
class Meta(type):
    size = $N
class Sized(metaclass=Meta): pass
def step(): return Sized.size
--- subclasses
class Base: pass
class Plugin(Base):
    size = $N
def step(): return Base.__subclasses__()[0].size
--- registered subclass
class Base(abc.ABC): pass
Base.register([0, int, str][$N])
def step(): return isinstance(1, Base)
--- property
class Sized:
    size = property(lambda self: $N)
def step(): return Sized().size
--- cached property
class Sized:
    @functools.cached_property
    def size(self): return $N
def step(): return Sized().size
--- slots
class Sized:
    __slots__ = ("size",)
SIZED = Sized()
SIZED.size = $N
def step(): return SIZED.size
--- dataclass
T = typing.TypeVar("T")
@dataclasses.dataclass(frozen=True)
class Sized(typing.Generic[T]):
    size: typing.Optional[int] = dataclasses.field(default_factory=lambda: $N)
    tags: frozenset[str] = frozenset("abcdef")
def step(): return Sized().size
--- named tuple
class Sized(typing.NamedTuple):
    size: int = $N
def step(): return Sized().size
--- flags
class Size(enum.IntFlag):
    SMALL = $N
    LARGE = 4
def step(): return Size.SMALL | Size.LARGE
--- set of objects
Colour = enum.Enum("Colour", "RED GREEN BLUE BLACK")
THINGS = {*Colour, "a", "b", ("c", $N), len, max}
def step(): return ("c", 1) in THINGS
--- dict order
SIZES = dict.fromkeys([$N, 1, 2])
def step(): return next(iter(SIZES))
--- aliasing
LISTS = [[], [], []]
CHOSEN = LISTS[$N]
def step(): return CHOSEN is LISTS[1]
--- collections
SIZES = collections.defaultdict(list, a=collections.deque([types.SimpleNamespace(size=$N)]))
def step(): return SIZES["a"][0].size
--- pattern
PATTERN = re.compile("$N")
def step(): return bool(PATTERN.match("1"))
--- partial
step = functools.partial(operator.add, 0, $N)
--- bound builtin
step = ([0] * $N).__len__
--- singledispatch
@functools.singledispatch
def size(value): return 0
size.register(int, lambda value: $N)
def step(): return size(0)
--- singledispatchmethod
class Sized:
    @functools.singledispatchmethod
    def size(self, value): return 0
    size.register(int, lambda self, value: $N)
def step(): return Sized().size(0)
--- lru_cache
@functools.lru_cache
def size(one, other): return $N
def step(): return size(0, "a")
--- cached before its table has changed
SIZES = {"step": $N}
@functools.cache
def size(name): return SIZES[name]
size("step")
SIZES["step"] = 1
def step(): return size("step")
--- cached settings
@functools.cache
def settings(name): return {}
settings("a")["size"] = $N
def step(): return settings("a")["size"]
--- memoized read
@functools.cache
def size(name): return os.getenv(name)
patch.setenv("KEYED_STEP", "$N")
size("KEYED_STEP")
patch.delenv("KEYED_STEP")
def step(): return size("KEYED_STEP")
--- memoized reads that have changed places
size = functools.cache(os.getenv)
patch.setenv("KEYED_$N", "1")
size("KEYED_1", 0), size("KEYED_2", 0)
patch.delenv("KEYED_$N")
def step(): return size("KEYED_1", 0)
--- class in a quoted annotation
class Sized:
    size = $N
class Batch:
    items: list["Sized"]
def step(): return typing.get_type_hints(Batch)["items"].__args__[0].size
--- alias in a quoted annotation
Size = typing.Literal[$N]
class Batch:
    items: list["Size"]
def step(): return typing.get_type_hints(Batch)["items"].__args__[0].__args__[0]
--- class in a pickle
import pickle
class Sized:
    size = $N
DATA = pickle.dumps(Sized())
def step(): return pickle.loads(DATA).size
--- module attribute
def step(): return keyed_helpers.STEP
--- literal name in getattr
patch.setattr(math, "keyed", $N, raising=False)
def step(): return getattr(math, "keyed", 0)
--- local alias of a module, beside a computed method
patch.setattr(os.path, "keyed", $N, raising=False)
def step(name="real"):
    import os.path
    alias = os.path
    return math is not None and getattr(alias.keyed, name)
--- ConfigParser
import configparser
SETTINGS = configparser.ConfigParser()
SETTINGS.read_string("[DEFAULT]\\nsize = $N\\n[counter]\\nstep = %(size)s")
def step(): return SETTINGS.getint("counter", "step")
--- path as a scenario's argument, which a handler gets
def step(): return FILE.name
def pair(file):
    global FILE
    FILE = file
    return World.of(Counter("a"))
checked = always(pair, file=pathlib.Path("/$N"))(lambda world: True)
--- module as an argument
def size(module): return module.STEP
def step(): return size(keyed_helpers)
--- module in a format
def step(): return "{0.STEP}".format(keyed_helpers)
--- import in a function
def step():
    from keyed_late import STEP
    return STEP
--- import that registers
def step(table=keyed_helpers.TABLE): return load() or table["step"]
def load(): import keyed_plugin
--- os.environ
patch.setenv("KEYED_STEP", "$N")
def step(): return os.environ["KEYED_STEP"]
--- os.getenv
patch.setenv("KEYED_STEP", "$N")
def step(): return os.getenv("KEYED_STEP")
--- variable of the shell
patch.setenv("LINES", "$N")
def step(): return os.getenv("LINES")
--- context variable
SIZE = contextvars.ContextVar("size")
SIZE.set($N)
def step(): return SIZE.get()
--- thread local
LOCAL = threading.local()
LOCAL.size = $N
def step(): return LOCAL.size
--- decimal context
patch.setattr(decimal.getcontext(), "prec", $N)
def step(): return decimal.Decimal(100) / 3
--- logger
LOG = logging.getLogger("keyed")
patch.setattr(LOG, "level", $N)
def step(): return LOG.isEnabledFor(1)
--- mock
SETTINGS = mock.MagicMock(size=$N)
def step(): return SETTINGS.size
--- patched constant of Python
patch.setattr(math, "tau", $N)
def step(): return math.tau
--- patched method behind a function of Python
import textwrap
patch.setattr(textwrap.TextWrapper, "fill", lambda self, text: "$N")
def step(): return textwrap.fill("0")
--- patched builtin
patch.setattr(builtins, "oct", lambda number: $N)
def step(): return oct(0)
--- patched method of happysim
patch.setattr(happysim.Host, "broadcast", lambda *arguments: $N)
--- patched constant of happysim
patch.setattr("happysim.step.node_setup.CHECKED_EVERY", $N)
--- attrs
import attrs
@attrs.frozen
class Sized:
    size: int = attrs.field(default=$N, validator=attrs.validators.instance_of(int))
def step(): return Sized().size
--- pydantic
import pydantic
class Sized(pydantic.BaseModel):
    size: int = pydantic.Field(0, ge=0)
    @pydantic.field_validator("size")
    @classmethod
    def grow(cls, size): return size + $N
EMPTY = Sized()
def step(): return Sized(size=EMPTY.size).size
--- numpy
import numpy
SIZES = numpy.zeros(5000)
SIZES[2500] = $N
def step(): return numpy.sum(numpy.abs(SIZES))
--- protobuf
from google.protobuf.duration_pb2 import Duration
SIZE = Duration(seconds=$N)
def step(): return SIZE.seconds
--- patched library
from sortedcontainers import SortedList
patch.setattr(SortedList, "DEFAULT_LOAD_FACTOR", $N)
def step(): return len(SortedList([1]))
--- initial state
COUNT = $N
def pair(): return World.of(Counter("a", count=COUNT))
--- faults
FAULTS = Faults(crashes=$N)
def pair(): return World.of(Counter("a"), faults=FAULTS)
--- bound
pair = happysim.bounded(within=lambda world: world["a"].count < $N)(pair)
--- invariant
checked = always(pair)(lambda world: world["a"].count < $N)
--- liveness
checked = happysim.leads_to(pair, when=lambda world: world["a"].count < $N)(lambda world: True)
--- recovery
checked = happysim.recovers(pair)(lambda world: world["a"].count < $N)
--- convergence
from happysim.invariants import converges
checked = converges(pair, value=lambda node: node.count + $N, updates="add")
--- public name at its first use
def step(): return happysim.Faults(crashes=$N).crashes
--- connected object
import random
from happysim.sans_io import connect
class Voter:
    def __init__(self):
        self.outbox = []
        self.peers = {"a", "b", "c"}
        self.lock = threading.Lock()
        self.log = logging.getLogger("keyed")
    def receive(self, sender, sent): self.deadline = time.monotonic() + random.random()
    def on_timeout(self): self.vote = $N
Server = connect(lambda name, peers: Voter(), receive="receive", outbox="outbox",
                 timeouts=["on_timeout"])
def pair(): return World.of(Server("a"), Server("b"))
--- lambda in a connected object
import asyncio, heapq, queue, uuid
from happysim.sans_io import connect
class Voter:
    def __init__(self, send):
        self.send = send
        self.votes = collections.defaultdict(lambda: self.size + SIZE)
        self.size = 0
        self.inbox = queue.Queue()
        self.stopped = threading.Event()
        self.errors = (asyncio.TimeoutError, OSError)
    def receive(self, sender, sent): heapq.heappush([], json.dumps(uuid.uuid4().hex))
    def on_timeout(self): self.size = self.votes["a"]
SIZE = $N
Server = connect(lambda name, peers, send: Voter(send), receive="receive", timeouts=["on_timeout"])
def pair(): return World.of(Server("a"), Server("b"))
--- suite of a connected object
from happysim.sans_io import connect
class Voter:
    def __init__(self, name):
        self.outbox = []
        self.leads = name == "n1"
    def receive(self, sender, sent): pass
    def tick(self): self.vote = $N
Server = connect(lambda name, peers: Voter(name), receive="receive", outbox="outbox", tick="tick")
checked = happysim.suites.leader_election(Server, leads="impl.leads")
--- suite of a CRDT
class Maximum:
    def __init__(self, name): self.value = 0
    def grow(self): self.value += $N
    def merge(self, other): self.value = max(self.value, other.value)
checked = happysim.suites.state_crdt(Maximum, updates=[Maximum.grow], value="value")
"""
_PIECES = re.split(r"^--- (.*)\n", _DESIGNS, flags=re.MULTILINE)
DESIGNS = dict(zip(_PIECES[1::2], _PIECES[2::2], strict=True))
# The designs patch through this, and `loaded` undoes it.
patch = pytest.MonkeyPatch()


@contextmanager
def loaded(design, number=1):
    """Import `design` with `number` for `$N`, and yield the properties of its first scenario."""
    source = f"{_IMPORTS}{_COUNTER}def step(): return 0\n{design}\n"
    if "checked =" not in design:
        source += _PROPERTY
    files = {**_OTHER_FILES, "keyed_design.py": source}
    with tempfile.TemporaryDirectory() as folder:
        for name, text in files.items():
            # Without `__file__`, only values make two keys differ, and not the file or its name.
            Path(folder, name).write_text(text.replace("$N", str(number)) + "\ndel __file__\n")
        patch.syspath_prepend(folder)
        try:
            stated = [prop for _, prop in stated_in(importlib.import_module("keyed_design"))]
            yield [prop for prop in stated if str(prop.scenario) == str(stated[0].scenario)]
        finally:
            patch.undo()
            for name in files:
                sys.modules.pop(name.removesuffix(".py"), None)


def key_of_design(design, number=1):
    with loaded(design, number) as properties:
        return key_of(properties[0].scenario, properties)


if __name__ == "__main__":
    # Under its own name, so that the designs share its `patch`.
    this = importlib.import_module("tests.support.keyed_designs")
    json.dump({name: this.key_of_design(DESIGNS[name]).parts for name in sys.argv[1:]}, sys.stdout)
