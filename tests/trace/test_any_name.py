"""A run is saved, replays as recorded and is drawn, whatever its nodes and timers are called."""

from __future__ import annotations

import random
from pathlib import Path

import pytest

from happysim import (
    Choice,
    Faults,
    Node,
    Script,
    World,
    action,
    always,
    at,
    call,
    check,
    message,
    on,
    simulated,
    tcp,
)
from happysim.faults import Bridge, Clog, Crash, Echo, Partition, Pause, Reset, Ring, Skew, Slow
from happysim.search.schedule import follow
from happysim.trace.file.format import dumps
from happysim.trace.file.parser import loads
from happysim.trace.file.record import record, trace_of
from happysim.trace.render.diagram import diagram
from happysim.trace.replay import followed_run, replay
from happysim.trace.timed.strict import replay_trace
from properties.support.sizes import sized

ROOT = Path(__file__).resolve().parents[2]
WORDS = (
    *("choosing", "reading", "crashing", "drawing", "but", "for", "ring", "on", "connection"),
    *("as", "call", "answer", "losing", "at", "s", "none", "(links:", "->", "@", "=", "#", "1"),
    *("O'Brien", "'", '"', "'a'", '"a"', "'a", "b'", "\\", "a,", "(", ")", "a.b", "Москва", "東京"),
)
# The test of a seed sets these, so that they need not be arguments of the scenario.
NAMES: dict[str, str] = {}


def draw_names(seed: int) -> None:
    draw = random.Random(seed)
    NAMES.update(zip(("a", "b", "c", "d", "client"), draw.sample(WORDS, 5), strict=True))
    NAMES["timer"] = " ".join(draw.choices([*WORDS, "", "choosing 1"], k=draw.randint(1, 3))) or " "
    NAMES["action"] = draw.choice(["choosing", "reading", "crashing", "drawing", "голос"])


@message
class Note:
    text: str


def peer_class():
    def on_start(self, host):
        host.set_timer(NAMES["timer"], seconds=1)

    @on.timer(NAMES["timer"])
    def tick(self, host):
        self.ticks += 1
        host.send(host.peers[0], Note(host.choose([self.name, "it's choosing 1"])))
        host.set_timer(NAMES["timer"], seconds=1)

    @on(Note)
    def hear(self, host, sender, note):
        self.heard = host.choose([sender, note.text])
        if sender == NAMES["client"]:
            host.respond(note.text)

    def act(self, host):
        self.heard = host.choose(["'", '"'])

    members = {"on_start": on_start, "tick": tick, "hear": hear, "ticks": 0, "heard": ""}
    members[NAMES["action"]] = action(when=lambda self: not self.heard)(act)
    members["__annotations__"] = {"ticks": int, "heard": str}
    return type("Peer", (Node,), members)


def visit(server):
    yield call(server, Note(server))


def peers():
    kind = peer_class()
    nodes = [kind(NAMES[key]) for key in "abcd"]
    faults = Faults(crashes=1, restarts=1, partitions=1, heals=1, cuts=1, mends=1, resets=1)
    return World.of(
        *nodes, Script(NAMES["client"], visit, NAMES["a"]), network=tcp(), faults=faults
    )


@always(peers)
def ticks_seldom(world):
    return world[NAMES["d"]].ticks < 4


@pytest.mark.parametrize("seed", range(sized(25, 300)))
def test_each_step_of_a_search_is_read_as_it_was_written(seed):
    draw_names(seed)
    draw, world, schedule = random.Random(seed), peers(), []
    for _ in range(20):
        choices = world.choices()
        for choice in choices:
            assert Choice.parse(str(choice)) == choice
        kind = draw.choice(sorted({choice.kind for choice in choices}))
        schedule.append(draw.choice([choice for choice in choices if choice.kind is kind]))
        world = world.step(str(schedule[-1]))
    run = follow(peers(), schedule)
    trace = loads(dumps(record(run, prop=f"{__name__}:ticks_seldom", scenario=f"{__name__}:peers")))
    again = followed_run(trace, peers())
    assert list(again.schedule) == schedule
    assert again.world.digest() == world.digest()
    assert all(NAMES[key] in diagram(again, width=200) for key in "abcd")


@pytest.mark.parametrize("seed", range(sized(8, 100)))
def test_a_simulated_run_replays_as_recorded(seed):
    draw_names(seed)
    a, b, c, d = (NAMES[key] for key in "abcd")
    faults = [Crash(a), Pause(b), Slow(c), Skew(a), Clog(b, a), Echo(c, a), Reset(b, a)]
    faults += [Partition([a, b], [c, d]), Partition([a, c], [b], one_way=True)]
    faults += [Partition(), Partition(one_way=True), Bridge(b, [a], [c, d]), Ring((a, b, c, d))]
    plans = [at(0.3 * place, fault, lasting=0.25) for place, fault in enumerate(faults, 1)]
    ticks_seldom.scenario.renew()
    found = check(ticks_seldom, by=simulated(seed=seed, runs=1, until=9, calm=None, faults=plans))
    for choice in found.schedule:
        assert Choice.parse(str(choice)) == choice
    trace = loads(dumps(trace_of(found)))
    assert replay(trace, ROOT).as_recorded
    assert replay_trace(trace, ROOT).run.schedule == found.schedule
