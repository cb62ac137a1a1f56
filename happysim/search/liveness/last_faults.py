"""Spends some of a run's remaining fault budgets just before its faults stop.

A fault does the most harm if it comes last: a lost message that nobody sends again, or a node that
stays down although the others have come to depend on it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace

from happysim.content.prng import Random
from happysim.model.choice import Choice, Kind
from happysim.model.tcp.notices import is_notice
from happysim.search.liveness.prefix import Prefix
from happysim.spec.liveness.continuation import Start

# The probabilities that a probe crashes a node, splits the network and cuts links, and that a fault
# is followed by another of its kind.
_CRASH, _PARTITION, _CUT, _AGAIN = 0.5, 0.3, 0.8, 0.6
# The probabilities that it resets a connection, and that notices overtake the data of ended ones.
_RESET = 0.6
_OVERTAKE = 0.8
_SHARES_LOST = (0.0, 0.5, 1.0)
# How many of the last steps are looked at for a broadcast to interrupt.
_STEPS_BACK = 4


def with_last_faults(prefix: Prefix, random: Random) -> Prefix:
    """Return `prefix` with random crashes, resets, partitions and cuts, within its budgets."""
    faults = prefix.space.tables.faults
    if faults.partial_sends and random.unit() < _CRASH:
        prefix = _interrupted(prefix, random)
    if faults.crashes and random.unit() < _CRASH:
        names = [*prefix.state.world.node_classes]
        prefix = _some(prefix, [Choice(Kind.CRASH, name) for name in names], random)
    if faults.resets and random.unit() < _RESET:
        prefix = _some(prefix, _resets(prefix), random)
    if prefix.space.tables.tracks_connections and random.unit() < _OVERTAKE:
        prefix = _some(prefix, _notices(prefix), random)
    if faults.partitions and random.unit() < _PARTITION:
        prefix = _some(prefix, _of_network(prefix, Kind.PARTITION), random)
    if faults.cuts and random.unit() < _CUT:
        prefix = _cut(prefix, random)
    if prefix.space.tables.loses_in_outages:
        prefix = _lost_in_outages(prefix, random)
    return prefix


def _lost_in_outages(prefix: Prefix, random: Random) -> Prefix:
    """Return `prefix` after the loss of a random share of the messages that an outage holds."""
    world, tables = prefix.state.world, prefix.space.tables
    losses = []
    for message, copies in _in_flight(prefix):
        source, target, _, _, text, _ = tables.envelopes.values[message]
        is_up = tables.receives(target, world.state_number(target))
        if not is_up or tables.blocked(world.ledger, source, target):
            ends = tables.names[target], tables.names[source]
            losses += [Choice(Kind.DROP, *ends, text, in_outage=True)] * copies
    share = random.choice(_SHARES_LOST) if losses else 0
    for loss in losses:
        if random.unit() < share:
            prefix = prefix.then(loss) or prefix
    return prefix


def with_needed_losses(
    prefix: Prefix, is_dead: Callable[[Start], bool], random: Random
) -> Prefix | None:
    """If `prefix` is dead once all its messages are lost, add the losses that it needs for that.

    Return None if it is not, or if the budget does not cover them. Few of the messages in flight
    matter as a rule, and a random draw would seldom pick those.
    """
    start, drops = prefix.after_fault().start, drops_of(prefix)
    if not is_dead(start._replace(lost=frozenset(drops))):
        return None
    lost, order, left = set(drops), [*drops], prefix.state.world.faults_left["drops"]
    random.shuffle(order)
    for message in order:
        if is_dead(start._replace(lost=frozenset(lost - {message}))):
            lost.remove(message)
        elif (left := left - 1) < 0:
            return None
    at = prefix
    for message, copies in _in_flight(prefix):
        drop = drops.get(message)
        for _ in range(copies if message in lost else 0):
            assert drop is not None
            if (after := _first_on_link(at, drop).then(drop)) is None:
                return None
            at = after
    return at


def _first_on_link(prefix: Prefix, drop: Choice) -> Prefix:
    """Deliver the messages that precede that of `drop` on an ordered link."""
    if prefix.space.tables.network.kind != "ordered":
        return prefix
    for source, text in [*prefix.state.world.arriving(drop.node)]:
        if (source, text) == (drop.source, drop.what):
            break
        if source == drop.source:
            prefix = prefix.then(Choice(Kind.DELIVER, drop.node, source, text)) or prefix
    return prefix


def _interrupted(prefix: Prefix, random: Random) -> Prefix:
    """Return `prefix` with a crash inside the handler of one of its last steps, if there is one."""
    at, left = prefix, _STEPS_BACK
    while at.parent is not None and left:
        steps = at.parent.state.world.listed_choices()
        crashes = [e for e in steps if e.crashing and replace(e, crashing="") == at.choice]
        if crashes and (after := at.parent.then(random.choice(crashes))):
            return after
        at, left = at.parent, left - 1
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


def _resets(prefix: Prefix) -> list[Choice]:
    world = prefix.state.world
    found = []
    for slot, name in enumerate(world.tables.names):
        for what in world.tables.fault_texts(slot, world.cells[slot], Kind.RESET):
            found.append(Choice(Kind.RESET, name, "", what))
    return found


def _notices(prefix: Prefix) -> list[Choice]:
    """Return the deliveries that end a connection at one end, and lose what is left on it."""
    tables = prefix.space.tables
    found = []
    for message, _ in _in_flight(prefix):
        if is_notice(tables.envelopes.values[message].message):
            _, delivery = tables.arrival(message)
            found.append(delivery)
    return found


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


def drops_of(prefix: Prefix) -> dict[int, Choice]:
    """Map each message that can arrive, and may be lost, to the step that drops it."""
    world, tables = prefix.state.world, prefix.space.tables
    found = {}
    if world.faults_left["drops"]:
        for message, _ in _in_flight(prefix):
            source, target, _, _, text, _ = tables.envelopes.values[message]
            ends = tables.names[source], tables.names[target]
            is_up = tables.receives(target, world.state_number(target))
            if is_up and not tables.blocked(world.ledger, source, target):
                found[message] = Choice(Kind.DROP, ends[1], ends[0], text)
    return {
        at: each for at, each in found.items() if tables.faults.may_drop(each.source, each.node)
    }


def _in_flight(prefix: Prefix) -> Iterator[tuple[int, int]]:
    """Yield the number of each message in flight, and its number of copies."""
    world = prefix.state.world
    for slot in range(len(world.cells)):
        yield from world.tables.network.waiting(world.read(("inbox", slot)))
