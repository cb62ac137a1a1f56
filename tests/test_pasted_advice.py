"""The code that a verdict advises is accepted if it is pasted in, and ends that advice.

Each case has a model with plain handlers, and one whose handlers wait. The advice is copied from
the output of the command into the model, in place of the comment `#ADVICE`.
"""

import re
from typing import NamedTuple

import pytest

from tests.support.project import Project

IMPORTS = "from happysim import *\nfrom happysim.invariants import converges\n"


class Case(NamedTuple):
    """The group of the pattern `advice` is pasted into a model, which `check` completes."""

    advice: str
    plain: str
    waiting: str
    check: str
    options: tuple[str, ...] = ()


def goal(world="", fair=""):
    return f"""
@eventually(lambda: World.of(Main("a"), {world}), fair=[{fair}
    #ADVICE
])
def ends(world):
    return world["a"].is_done
"""


FAIR = r"unless fair=(\w+\(.*?\))"
PING = """
@message
class Ping: ...

class Main(Node):
    is_done: bool = False
    def on_start(self, host):
        host.send("b", Ping())
    @on(Ping)
    def pong(self, host, sender, ping):
        self.is_done = True

class Echo(Node):
    @on(Ping)
    def ping(self, host, sender, ping):
        host.reply(ping)
"""
CALL = """
class Main(Node):
    is_done: bool = False
    async def on_start(self, host):
        self.is_done = await host.call("b", Echo.ping())

class Echo(Node):
    @remote
    def ping(self, host):
        return True
"""
POSTPONED = """
class Main(Node):
    is_done: bool = False
    def on_start(self, host):
        self.postpone(host)
    @action
    def postpone(self, host):
        host.set_timer({arguments}, seconds=5)
    @on.timer("{name}")
    def expire(self, host{data}):
        self.is_done = True
"""
WATCHED = """
class Main(Node):
    is_done: bool = False
    is_poked: bool = False
    {decorator}
    async def {name}(self, host):
        while not self.is_done:
            try:
                await host.until(lambda: self.is_poked, timeout=5)
            except TimeoutError:
                self.is_done = True
            self.is_poked = False
    @action
    def poke(self, host):
        self.is_poked = True
"""
LAMP = """
class Main(Node):
    is_done: bool = False
    @action{over}
    {prefix}def press(self, host{parameter}):
        {wait}
        self.is_done = not self.is_done
"""
RECURS = """
@leads_to(lambda: World.of(Main("a")), when=lambda world: True, fair=[eventual_synchrony(),
    #ADVICE
])
def ends(world):
    return not world["a"].is_done
"""
TICKS = """
class Main(Node):
    first: str = ""
    count: int = 0
    def on_start(self, host):
        host.set_timer("short", seconds=1)
        host.set_timer("long", seconds=9)
    @on.timer("short")
    def short(self, host):
        self.first = self.first or "short"
    @on.timer("long")
    def long(self, host):
        self.first = self.first or "long"
"""
SLEEPS = """
class Main(Node):
    first: str = ""
    def on_start(self, host):
        host.start(self.run(host, "short", 1))
        host.start(self.run(host, "long", 9))
    async def run(self, host, name, seconds):
        await host.sleep(seconds)
        self.first = self.first or name
"""
COUNTS_IN_A_FIELD = """
class Main(Node):
    count: int = 0
    def on_start(self, host):
        host.set_timer("tick", seconds=1)
    @on.timer("tick")
    def tick(self, host):
        self.count += 1
        self.is_odd = self.count % 2 == 1
        host.set_timer("tick", seconds=1)
    is_odd: bool = False
"""
COUNTS_IN_A_LOCAL = """
class Main(Node):
    is_odd: bool = False
    async def on_start(self, host):
        count = 0
        while True:
            await host.sleep(1)
            count += 1
            self.is_odd = count % 2 == 1
"""
BOUNDED = """
#ADVICE
def alone():
    return World.of(Main("a"))

@always(alone)
def ends(world):
    return world["a"].is_odd in (False, True)
"""
GIVES_UP = """
class Main(Node):
    is_done: bool = False
    def on_start(self, host):
        host.set_timer("work", seconds=1)
        host.set_timer("retry", seconds=5)
    @on.timer("work")
    def work(self, host):
        self.is_done = True
    @on.timer("retry")
    def retry(self, host):
        self.on_start(host)
"""
RETRIES = """
class Main(Node):
    is_done: bool = False
    async def on_start(self, host):
        while not self.is_done:
            host.start(self.work(host))
            await host.sleep(5)
            host.cancel(self.work)
    async def work(self, host):
        await host.sleep(1)
        self.is_done = True
"""
BROADCAST = """
@message
class Ping: ...

class Echo(Node):
    has_heard: bool = False
    @on(Ping)
    def ping(self, host, sender, ping):
        self.has_heard = True

class Main(Node):
    {prefix}def on_start(self, host):
        {wait}
        host.broadcast(Ping(),
            #ADVICE
        )
"""
HEARS = """
@always(lambda: World.of(Main("a"), Echo("b")))
def ends(world):
    return world["b"].has_heard in (False, True)
"""
GOSSIP = """
@message
class Items:
    items: frozenset

class Main(Node):
    items: frozenset = frozenset()
    def on_start(self, host):
        host.set_timer("write", seconds=1)
    @on.timer("write")
    def write(self, host):
        self.items |= {self.name}
    @action
    def gossip(self, host):
        host.broadcast(Items(self.items))
    @on(Items)
    def merge(self, host, sender, news):
        self.items |= news.items
"""
GOSSIP_BY_CALLS = """
class Main(Node):
    items: frozenset = frozenset()
    def on_start(self, host):
        host.start(self.write(host))
    async def write(self, host):
        await host.sleep(1)
        self.items |= {self.name}
    @action
    async def gossip(self, host):
        await host.call(host.peers[0], Main.merge(self.items))
    @remote
    def merge(self, host, items):
        self.items |= items
"""
AGREES = """
def pair():
    return World.of(Main("a"), Main("b"))

ends = converges(pair, value="items",
    #ADVICE
)
"""
PLAIN = {"prefix": "", "wait": "pass"}
WAITING = {"prefix": "async ", "wait": "await host.sleep(1)"}
TIMER = POSTPONED.format(arguments='"expire"', name="expire", data="")
HANDLER = WATCHED.format(decorator="", name="on_start")
ACTION = WATCHED.format(decorator="@action", name="watch")

CASES = {
    "restart": Case(FAIR, PING, CALL, goal('Echo("b"), faults=Faults(crashes=1, restarts=1)')),
    "heal": Case(FAIR, PING, CALL, goal('Echo("b"), faults=Faults(partitions=1, heals=1)')),
    "mend": Case(FAIR, PING, CALL, goal('Echo("b"), faults=Faults(cuts=1, mends=1)')),
    "reset": Case(FAIR, TIMER, HANDLER, goal()),
    "reset with data": Case(
        FAIR,
        POSTPONED.format(arguments='"expire", 1', name="expire", data=", data"),
        ACTION,
        goal(),
    ),
    "endless action": Case(
        r"add (unfair\(.*?\)) to fair=",
        LAMP.format(over="", parameter="", **PLAIN),
        LAMP.format(over="", parameter="", **WAITING),
        RECURS,
    ),
    "endless action with values": Case(
        r"add (unfair\(.*?\)) to fair=",
        LAMP.format(over="(over=[1, 2])", parameter=", value", **PLAIN),
        LAMP.format(over="(over=[1])", parameter=", value", **WAITING),
        RECURS,
    ),
    "timing": Case(
        r"add `(timing=.*?)` to",
        TICKS,
        SLEEPS,
        """
@always(lambda: World.of(Main("a"),
    #ADVICE
))
def ends(world):
    return world["a"].first != "long"
""",
    ),
    "bound": Case(
        r"write (bounded\(within=.*?\)) at the end",
        COUNTS_IN_A_FIELD,
        COUNTS_IN_A_LOCAL,
        BOUNDED.replace("#ADVICE", "") + "#ADVICE\n",
    ),
    "sample": Case(
        r"add (unknown_passes=True) to",
        COUNTS_IN_A_FIELD,
        COUNTS_IN_A_LOCAL,
        BOUNDED.replace("#ADVICE", "@bounded(max_worlds=100,\n#ADVICE\n)"),
        options=("--by", "bfs"),
    ),
    "synchrony": Case(r"; fair=(eventual_synchrony\(\)) rules", GIVES_UP, RETRIES, goal()),
    "updates": Case(r"""(updates=("[^"]*"|\[.*?\]))""", GOSSIP, GOSSIP_BY_CALLS, AGREES),
    "broadcast": Case(
        r"write host.broadcast\(message, (to=.*?)\)",
        BROADCAST.format(**PLAIN),
        BROADCAST.format(**WAITING),
        HEARS,
    ),
}


@pytest.mark.parametrize("style", ["plain", "waiting"])
@pytest.mark.parametrize("name", CASES)
def test_the_advice_is_accepted(name, style, tmp_path, monkeypatch, capsys):
    case = CASES[name]
    monkeypatch.chdir(tmp_path)
    project = Project(tmp_path, capsys)
    source = IMPORTS + getattr(case, style) + case.check

    def output_of(file, text):
        project.write(file, text)
        said = project.run("check", file, "-v", "--workers=1", "--budget=1", *case.options)
        assert said.code != 2, said.out + said.err
        return " ".join(said.out.split())

    before = output_of("before.py", source)
    advice = re.search(case.advice, before)
    assert advice, before
    assert advice[0] not in output_of("after.py", source.replace("#ADVICE", advice[1]))


def test_a_timing_is_not_advised_for_a_network_that_takes_none(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    project = Project(tmp_path, capsys)
    check = CASES["timing"].check.replace("#ADVICE", "network=causal()")
    project.write("model.py", f"{IMPORTS}from happysim.networks import causal\n{TICKS}{check}")
    said = " ".join(project.run("check", "model.py", "-v", "--workers=1").out.split())
    assert "Broken" in said
    assert "timing=" not in said
