"""Builds the runs of a liveness check by hand, without a search.

These change a setting of the world's tables for good, so each test must make a new world.
"""

from __future__ import annotations

from happysim import Choice, Node, World, action, eventually, message, on
from happysim.search.liveness.prefix import Prefix
from happysim.search.liveness.product_space import ProductSpace
from happysim.search.liveness.walk import Walk
from happysim.spec.liveness.continuation import Continuation, Demand, Steps

FIRST_TIME = Demand()


@message
class Note:
    number: int = 0


class Sink(Node):
    """Keeps the numbers of the last four notes."""

    notes: tuple[int, ...] = ()

    @on(Note)
    def keep(self, host, sender, note):
        self.notes = (*self.notes[-3:], note.number)


class Sender(Node):
    """Sends these `numbers` to the node `sink` when it starts."""

    numbers: tuple[int, ...] = ()

    def on_start(self, host):
        for number in self.numbers:
            host.send("sink", Note(number))


class Ticker(Node):
    """Counts its ticks, and sends each count to the nodes in `listeners`."""

    seconds: float | tuple[float, float] = 1
    listeners: tuple[str, ...] = ()
    ticks: int = 0

    def on_start(self, host):
        host.set_timer("tick", seconds=self.seconds)

    @on.timer("tick")
    def tick(self, host):
        self.ticks += 1
        host.broadcast(Note(self.ticks), to=self.listeners)
        host.set_timer("tick", seconds=self.seconds)


class Machine(Node):
    """Moves along `edges`, each a pair of states. `go(n)` moves to the state n."""

    edges: tuple[tuple[int, int], ...] = ()
    at: int = 0

    @action(over=lambda self: [end for start, end in self.edges if start == self.at])
    def go(self, host, end):
        self.at = end


def never(world: World, **options):
    """Return a liveness property of `world` whose goal is never met."""
    return eventually(world, **options)(lambda world: False)


def texts(choices) -> list[str]:
    return [str(choice) for choice in choices]


def choices(*steps: str) -> list[Choice]:
    return [Choice.parse(step) for step in steps]


def space_of(prop, within=None) -> ProductSpace:
    tables = prop.scenario.worlds[""].tables
    tables.uses_up = True
    return ProductSpace(prop, tables, within, history=True)


def prefix_of(prop, *steps: str, within=None) -> Prefix:
    space = space_of(prop, within)
    prefix = Prefix(space, space.first(prop.scenario.worlds[""])).along(choices(*steps))
    assert prefix is not None
    return prefix


def walk_of(prop, *steps: str, within=None) -> Walk:
    space = space_of(prop, within)
    walk = Walk(space, space.first(prop.scenario.worlds[""]))
    for step in steps:
        assert walk.choose(step), step
    return walk


def continued(prefix, rounds, *, demand=FIRST_TIME, phase=0, seed=0, **changes) -> Continuation:
    """Return a continuation of `prefix` after `rounds` rounds. `changes` apply to its `Start`."""
    steps = Steps(prefix.space.rule, prefix.space.labels.duty, fills_rows=False)
    start = prefix.start._replace(**changes)
    run = (start.kind or Continuation)(steps, start, demand, phase, seed)
    run.advance(rounds, 100_000)
    return run
