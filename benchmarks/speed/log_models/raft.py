"""Logs of the shipped Raft, as simulations under faults write them, and the model to check them."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import count
from typing import Any

from happysim import (
    ClientRequest,
    Faults,
    Link,
    Network,
    NotLeader,
    RaftNode,
    Register,
    Script,
    World,
    Write,
    always,
    constant,
    duplicating,
    simulate,
    unlimited,
)
from happysim.clients import TimedOut, call, sleep
from happysim.content.json_form import json_form
from happysim.faults import Crash, Partition, at
from happysim.model.choice import OF_HANDLERS, Choice, Kind
from happysim.steps import Step
from happysim.worlds.schedule_steps import schedule_step
from happysim.worlds.step_lookup import find
from happysim.worlds.tables.rows import is_ignored

NAMES = "n1", "n2", "n3"
FIELDS = "current_term", "voted_for", "role", "commit_index", "timers"
LOSSY = Link(constant(0.002), loss=0.05, duplicate=0.05, reorder=0.1, reorder_by=constant(0.2))


def writer() -> Iterator[Any]:
    server = 0
    for number in count():
        answer = yield call(NAMES[server % 3], ClientRequest(Write(number)), timeout=0.3)
        server += isinstance(answer, TimedOut | NotLeader)
        yield sleep(0.1)


def cluster(kind: type[RaftNode] = RaftNode, is_real: bool = False) -> World:
    servers = [kind(name, Register(), snapshot_entries=8, trailing_entries=2) for name in NAMES]
    network = Network(default=LOSSY) if is_real else duplicating()
    faults = Faults(crashes=unlimited)
    return World.of(*servers, Script("c", writer), faults=faults, network=network)


@always(cluster)
def one_leader_per_term(world: World) -> bool:
    terms = [each.current_term for each in world.nodes() if each.is_leader]
    return len(terms) == len(set(terms))


def schedule_of(kind: type[RaftNode], seconds: int, seed: int) -> list[Choice]:
    """Simulate servers of `kind`, with a crash and a partition every 3 seconds and lossy links."""
    faults = []
    for turn, start in enumerate(range(0, seconds, 3)):
        one = NAMES[turn % 3]
        faults.append(at(start + 0.7, Crash(NAMES[(turn + seed) % 3]), lasting=0.4))
        faults.append(at(start + 1.5, Partition([one], [*{*NAMES} - {one}]), lasting=0.9))
    run = simulate(cluster(kind, True), seed=seed, until=seconds, faults=faults, trace=True)
    logged = OF_HANDLERS | {Kind.CRASH, Kind.INVOKE}
    return [each for each in run.schedule if each.kind in logged]


def lines_of(kind: type[RaftNode], schedule: list[Choice]) -> Iterator[dict[str, Any]]:
    """Yield the line that servers of `kind` write for each step of `schedule`."""
    world = cluster(kind)
    for choice in schedule:
        step, after = Step(world, choice), world.step(choice)
        line = {"node": step.node, "name": step.name, "arguments": step.arguments}
        if step.source:
            line["source"] = step.source
        if step.node in NAMES and step.kind in OF_HANDLERS:
            line["state"] = {name: getattr(after[step.node], name) for name in FIELDS}
            slot = world.tables.slot_of[step.node]
            line["sent"] = [
                _sent(after, e) for e in schedule_step(world, after, choice, slot).sends
            ]
        yield json_form(line)
        # A message that is ignored may arrive again, so it has to stay in flight.
        world = world if is_ignored(find(world, choice)[2]) else after


def _sent(world: World, sent: Any) -> dict[str, Any]:
    text = world.tables.envelopes.text(sent.message, sent.operation)
    step = Step(world, Choice(Kind.DELIVER, sent.target, sent.source, text))
    return {"name": step.name, "target": sent.target, "arguments": step.arguments}
