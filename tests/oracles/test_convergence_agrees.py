"""`converges` gives the verdicts of a brute-force search, on every network and kernel."""

from __future__ import annotations

from collections import Counter
from itertools import product

import pytest

from happysim import World, bfs
from happysim.invariants import converges
from happysim.networks import causal, duplicating, tcp
from happysim.proofs import state_sets
from happysim.spec.liveness import dead_states
from happysim.spec.liveness.counting import Forecast, Outlook
from properties.support.sizes import sized
from tests.oracles.models.merging import NAMES, VALUES, Design, Packet, Share, Values
from tests.support.without_doubts import check

# The searches stop at the first depth that has this many states.
_STATES = sized(20, 80)
_BATCH = sized(5, 30)


@pytest.fixture(autouse=True)
def _short_evidence(monkeypatch):
    """Shorten the evidence of a stall. That can only add accusations, which are all checked."""
    monkeypatch.setattr(dead_states, "_LONG_WORK", 200)
    monkeypatch.setattr(dead_states, "_LONG_ROUNDS", 32)
    monkeypatch.setattr(dead_states, "forecast", lambda run: Forecast(Outlook.STUCK, 0))


def values_in(design: Design, world: World) -> Values:
    will_restart = design.faults.restarts > 0
    return tuple(node.value if node.is_up or will_restart else None for node in world.nodes())


def packets_in(world: World) -> tuple[Packet, ...]:
    packets = []
    for sent in world.in_flight:
        if isinstance(sent.message, Share):
            packets.append((NAMES.index(sent.source), NAMES.index(sent.target), sent.message.value))
    return tuple(packets)


def first_states(design: Design) -> tuple[set[World], int]:
    """Return the states up to some depth, and that depth."""
    states = {design.world()}
    depth = 1
    while len(states) < _STATES and depth < 10:
        states |= {after for world in states for _, after in world.steps()}
        depth += 1
    return states, depth


def compare(seed: int) -> tuple[str, str]:
    """Assert that both kinds of search are right about design `seed`. Return their verdicts."""
    design = Design(seed)
    about = f"seed {seed}: {design}"
    prop = converges(lambda: design.world(), value="value", updates="write")  # noqa: PLW0108
    states, depth = first_states(design)
    searched = check(prop, by=bfs(), max_depth=depth)
    proved = check(prop, by=state_sets(), max_worlds=30 if design.style == "counting" else 5000)

    for verdict in searched, proved:
        if verdict.broken:
            end = design.world().after(*verdict.schedule)
            values = values_in(design, end)
            assert not design.can_agree(values), f"accused; {about}"
            coming = [packet for packet in packets_in(end) if values[packet[1]] is not None]
            assert design.network is duplicating or not coming, f"ends too early; {about}"

    ends = [design.drained(values_in(design, world), packets_in(world)) for world in states]
    if not all(any(map(design.can_agree, possible)) for possible in ends):
        assert not searched.holds, f"a dead state has passed; {about}"
        assert not proved.holds, f"falsely proved; {about}"
    # A timer that counts or chooses, and then ends an agreement, looks like an undeclared write.
    is_idempotent = all(design.table[value][value] == value for value in VALUES)
    can_be_sure = is_idempotent or design.style not in ("counting", "random peer")
    if can_be_sure and any(all(map(design.is_hopeless, possible)) for possible in ends):
        assert searched.broken, f"missed; {about}"
    if not all(map(design.can_agree, design.prompt_states())):
        assert not proved.holds, f"falsely proved; {about}"

    every = product([*VALUES, None] if design.faults.crashes else VALUES, repeat=design.size)
    if all(design.can_agree(values) for values in every if values.count(None) < 2):
        assert searched.holds, f"{searched}; {about}"
        has_proof = design.network not in (tcp, causal) and design.style != "counting"
        assert proved.holds or not has_proof, f"{proved}; {about}"
    return str(searched), str(proved)


@pytest.mark.parametrize("first", range(0, sized(1, 4) * _BATCH, _BATCH))
def test_verdicts_are_those_of_brute_force(first):
    verdicts = [compare(seed) for seed in range(first, first + _BATCH)]
    kinds = Counter(verdict.split()[0] for pair in verdicts for verdict in pair)
    assert min(kinds["Holds"], kinds["Broken"]) >= 1
