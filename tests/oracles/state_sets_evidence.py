"""Checks that the condition of a line "proved while ..." admits the evidence that it stands for."""

from __future__ import annotations

from collections.abc import Sequence

from happysim import Property, World
from happysim.model.choice import Choice, Kind
from happysim.search.state_sets.prover import Prover
from happysim.search.vacuity.facts import Handler, handler_of
from happysim.spec.bounded_proof import BoundedProof
from happysim.spec.property import Sort
from happysim.spec.witness import is_companion
from happysim.worlds.tables.rows import NOWHERE
from tests.oracles.models.phased import Condition

STATES_MAX = 1_000
Fact = Handler | Property


def claimed_facts(prover: Prover, proof: BoundedProof, proved: Sequence[Property]) -> set[Fact]:
    """Return what runs have reached without a bound, and `proof` of `proved` must contain."""
    names = {prop.name for prop in proved}

    def is_claimed(fact: Fact) -> bool:
        if isinstance(fact, Handler):
            return f"{fact.title} never ran" not in proof.text
        return fact.name in names if is_companion(fact) else fact.name not in proof.beyond

    return set(filter(is_claimed, prover._evidence._sizes))


def facts_outside(prover: Prover, within: Condition, facts: set[Fact]) -> set[Fact] | None:
    """Return the `facts` that no run inside `within` reaches, or None if that takes too long."""
    assuming = prover.bounds.assumption

    def is_inside(world: World) -> bool:
        return within(world) and (assuming is None or assuming(world))

    missing = set(facts)
    waiting = list(filter(is_inside, prover.starts.values()))
    seen = {world.numbers for world in waiting}
    for world in waiting:
        missing -= {fact for fact in missing if _is_reached(fact, world)}
        if not missing:
            break
        if len(seen) > STATES_MAX:
            return None
        for choice, after in world.steps():
            if is_inside(after):
                missing.discard(_handler(world, choice))
                if after.numbers not in seen:
                    seen.add(after.numbers)
                    waiting.append(after)
    return missing


def _is_reached(fact: Fact, world: World) -> bool:
    if isinstance(fact, Handler) or (fact.sort is Sort.QUIESCENT and not fact.applies_to(world)):
        return False
    return fact.judge(world) is not None


def _handler(world: World, choice: Choice) -> Handler | None:
    tables = world.tables
    if choice.kind not in (Kind.DELIVER, Kind.FIRE, Kind.ACT):
        return None
    slot = tables.slot_of[choice.node]
    envelope = NOWHERE
    if choice.kind is Kind.DELIVER:
        envelope = tables.envelopes.with_text(tables.slot_of[choice.source], slot, choice.what)
    return handler_of(tables, slot, world.state_number(slot), envelope, choice)
