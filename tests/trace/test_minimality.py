"""A replay calls a run minimal only if its trace does, and the current code agrees."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from happysim import Node, World, action, always, bfs, check
from happysim import replay as replay_of
from happysim.front.reporting.replay_text import verdict_of
from happysim.trace.bug_search import Effort
from happysim.trace.file.record import trace_of
from happysim.trace.file.storage import NOT_SHRUNK
from happysim.trace.replay import replay
from properties.crdt.bugs.safety import registers_never_converge

NEEDED = 2


class Valve(Node):
    pumped: int = 0
    is_open: bool = False

    @action(when=lambda self: self.pumped < 2 and not self.is_open)
    def pump(self, host):
        self.pumped += 1

    @action
    def turn(self, host):
        self.is_open = True


def valve():
    return World.of(Valve("a"))


@always(valve)
def stays_dry(world):
    return not world["a"].is_open or world["a"].pumped < NEEDED


@pytest.mark.parametrize(
    ("found", "needed", "claims"),
    [
        ("shortest", 2, (True, True)),
        ("1-minimal", 2, (False, True)),
        (NOT_SHRUNK, 2, (False, False)),
        ("shortest", 1, (False, False)),
    ],
)
def test_the_claims_of_a_replay(monkeypatch, found, needed, claims):
    trace = replace(trace_of(check(stays_dry, by=bfs())), found=found)
    monkeypatch.setitem(globals(), "NEEDED", needed)
    replayed = replay(trace, Path.cwd())
    verdict = verdict_of(replayed)
    assert replayed.as_recorded
    assert (verdict.shortest, verdict.minimal) == claims


def test_a_claim_about_the_whole_run_of_converges_is_not_made_for_its_cause():
    gossip = "(entries=((('register', 'r'), ('LWWRegister', 1, '{}', ('str', '{}'))),))"
    steps = [
        "invoke at_a -> a Set(key='r', value='x') as call 1",
        "deliver at_a -> a Set(key='r', value='x') as call 1",
        "fire a gossip",
        "deliver a -> at_a answer None to call 1",
        "invoke at_b -> b Set(key='r', value='y') as call 1",
        "deliver at_b -> b Set(key='r', value='y') as call 1",
        "deliver a -> b Gossip" + gossip.format("a", "x"),
        "deliver b -> a GossipAck" + gossip.format("b", "y"),
        "deliver b -> at_b answer None to call 1",
    ]
    found = check(registers_never_converge, by=replay_of(steps))
    replayed = replay(replace(trace_of(found), found="shortest"), Path.cwd(), Effort.FULL)
    assert replayed.as_recorded
    assert not verdict_of(replayed).shortest
