"""Spends some of a run's remaining fault budgets just before its faults stop.

A fault does the most harm if it comes last: a lost message that nobody sends again, or a node that
stays down although the others have come to depend on it.
"""

from __future__ import annotations

from happysim.content.prng import Random
from happysim.model.choice import Choice, Kind
from happysim.search.liveness.prefix import Prefix

# The probabilities that a probe crashes a node, splits the network, cuts links and loses messages,
# and that it does so once more.
_CRASH, _PARTITION, _CUT, _DROP, _AGAIN = 0.5, 0.3, 0.8, 0.7, 0.6


def with_last_faults(prefix: Prefix, random: Random) -> Prefix:
    """Return `prefix` with random faults added, as far as its budgets allow."""
    faults = prefix.space.tables.faults
    if faults.crashes and random.unit() < _CRASH:
        names = [*prefix.state.world.node_classes]
        prefix = _some(prefix, [Choice(Kind.CRASH, name) for name in names], random)
    if faults.partitions and random.unit() < _PARTITION:
        prefix = _some(prefix, _of_network(prefix, Kind.PARTITION), random)
    if faults.cuts and random.unit() < _CUT:
        prefix = _cut(prefix, random)
    if faults.drops and random.unit() < _DROP:
        prefix = _some(prefix, _drops(prefix), random)
    return prefix


def _some(prefix: Prefix, faults: list[Choice], random: Random) -> Prefix:
    """Add one or more of the `faults` that are allowed to `prefix`."""
    random.shuffle(faults)
    for fault in faults:
        if (after := prefix.then(fault)) is not None:
            prefix = after
            if random.unit() >= _AGAIN:
                break
    return prefix


def _of_network(prefix: Prefix, kind: Kind) -> list[Choice]:
    world = prefix.state.world
    options = world.tables.fault_budgets.network_faults(world.ledger)
    return [choice for _, choice in options if choice.kind is kind]


def _cut(prefix: Prefix, random: Random) -> Prefix:
    """Make a node deaf or mute, cut both directions of a link, or cut any links."""
    cuts = _of_network(prefix, Kind.CUT)
    links = [each.link or ("", "") for each in cuts]
    shape = random.below(4)
    if not cuts or shape == 3:
        return _some(prefix, cuts, random)
    drawn = random.choice(links)
    for cut, link in zip(cuts, links, strict=True):
        if {*link} == {*drawn} if shape == 2 else link[shape] == drawn[shape]:
            prefix = prefix.then(cut) or prefix
    return prefix


def _drops(prefix: Prefix) -> list[Choice]:
    """Return the losses of the messages that would otherwise arrive, now or after a repair."""
    ended, world = prefix.repaired() or prefix, prefix.state.world
    tables, found = world.tables, list[Choice]()
    for slot, name in enumerate(tables.names):
        if tables.receives(slot, ended.state.world.state_number(slot)):
            found += (
                Choice(Kind.DROP, name, source, text)
                for source, text in world.arriving(name)
                if not tables.blocked(ended.state.world.ledger, tables.slot_of[source], slot)
            )
    return found
