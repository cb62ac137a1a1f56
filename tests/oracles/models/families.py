"""Families of random protocols. Each aims at other parts of the search over sets of states."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from itertools import pairwise
from random import Random

from happysim import Faults, duplicating, ordered, unlimited, unordered
from happysim.networks import tcp
from tests.oracles.models.calling import calling
from tests.oracles.models.phased import (
    COUNT_MAX,
    FIELDS,
    PHASES,
    Connected,
    Protocol,
    random_constraint,
    random_protocol,
)
from tests.oracles.models.voting import DETAILS, Voter


def on_ordered_links(seed: int) -> Protocol:
    """Return the `random_protocol` of `seed` on `ordered()`."""
    return random_protocol(seed)._replace(network=ordered)


def on_tcp(seed: int) -> Protocol:
    """Return a small `random_protocol` on `tcp()`, with closes and rules for notices."""
    random = Random(f"tcp {seed}")
    protocol = random_protocol(seed)
    # Connections multiply the local states.
    while len(protocol.rules) + len(protocol.clients) > 3 or protocol.faults.crashes > 2:
        protocol = random_protocol(random.randrange(1 << 30))
    names = [f"n{at}" for at in range(len(protocol.rules))]
    closes = random.choice([0, 0.3]) if protocol.faults.crashes else 0.4
    all_rules = []
    for name, text in zip(names, protocol.rules, strict=True):
        peers = [peer for peer in names if peer != name]
        rules = text.split("; ")
        for phase, later in pairwise(PHASES):
            resend = f"send {random.choice(peers)} x, go {later}"
            effect = random.choice(["count", "count", "keep 7", f"go {later}", resend])
            rules += [f"lost {phase}: {effect}"] * (random.random() < 0.6)
        for at, rule in enumerate(rules):
            if random.random() < closes:
                close = f"close {random.choice(peers)}"
                rules[at] = random.choice([f"{rule}, {close}", rule.replace(": ", f": {close}, ")])
        all_rules.append("; ".join(rules))
    resets = random.choice(
        [0, 0, 0, 1] if protocol.faults.crashes else [0, 0, 0, 1, 1, 2, unlimited]
    )
    faults = replace(protocol.faults, drops=0, duplicates=0, resets=resets)
    return protocol._replace(rules=tuple(all_rules), faults=faults, network=tcp, kind=Connected)


def voting(seed: int) -> Protocol:
    """Return an election, on any network."""
    random = Random(f"voting {seed}")
    names = [f"n{at}" for at in range(random.choice([2, 2, 2, 3]))]
    details = [detail for detail in DETAILS if random.random() < 0.5]
    details += [detail for detail in ("resends", "unanimous") if random.random() < 0.15]
    campaigns = [["term1 term2", "", ""], ["term1", "term2", ""], ["term1", "term1", ""]]
    if len(names) == 2:
        campaigns = [
            ["term1 term2", "term1 term2"],
            ["term1 term2 term3", ""],
            ["term1 term3", "term1 term2"],
            ["term1 term2", "term1"],
        ]
    return Protocol(
        rules=tuple(" ".join([terms, *details]) for terms in random.choice(campaigns)),
        faults=Faults(crashes=random.choice([0, 0, 1])),
        network=random.choice([unordered] * 5 + [duplicating, ordered, tcp]),
        within=random_constraint(random, names) if random.random() < 0.3 else "",
        kind=Voter,
        fields=(*FIELDS, *random.choice([(), (), ("refusals",), ("acked",)])),
    )


def gossip(seed: int) -> Protocol:
    """Return replicas of `kept` that push or pull, to all or in a ring. Some lose an update."""
    random = Random(f"gossip {seed}")
    names = [f"n{at}" for at in range(random.choice([2, 2, 3]))]
    pulls = random.random() < 0.3
    # Only the last node has a timer then, so a state without it may be quiescent.
    has_hub = len(names) == 3 and random.random() < 0.4
    all_rules = []
    for at in range(len(names)):
        neighbour = names[at - 1]
        sends = random.choice(["tell x", f"push {neighbour} x", f"send {neighbour} y, tell x"])
        if pulls:
            sends = f"send {neighbour} y"
        if has_hub:
            sends = "tell x, tell y"
        rules = {}
        if not has_hub or at == len(names) - 1:
            rules = {"start a": "set", "restart a": "set"}
        for phase in PHASES[:3]:
            rules[f"timer {phase}"] = f"{sends}, set"
            rules[f"x {phase}"] = "merge"
            rules[f"y {phase}"] = "answer x"
        if at == 0 or random.random() < 0.3:
            rules["act a"] = f"keep {random.choice([1, 7])}, go b"
            rules["act b"] = random.choice(["", "", "keep 9, go c", "keep 0, go a", "count, go c"])
        for cause in random.sample(sorted(rules), random.choice([0, 0, 1, 1, 2])):
            rule = rules[cause] or "sync"
            once = rule.replace("set", "cancel")
            flaws = ["", "", once, f"if kept, {rule}", f"{rule}, go c", f"count, {rule}"]
            rules[cause] = random.choice([*flaws, f"{rule}, tell x" if "act" in cause else "copy"])
        all_rules.append("; ".join(f"{cause}: {rule}" for cause, rule in rules.items() if rule))
    faults = [
        *[Faults()] * 4,
        Faults(drops=1),
        Faults(partitions=1),
        Faults(fills=1),
        Faults(crashes=1),
        Faults(crashes=1, restarts=0),
        Faults(crashes=1, wipes=1),
    ]
    return Protocol(
        rules=tuple(all_rules),
        clients=((("write", names[-1]),),) * (random.random() < 0.15),
        faults=random.choice(faults[-4:] if has_hub else faults),
        network=random.choice([duplicating] * 5 + [unordered] * 4 + [ordered]),
        within=random_constraint(random, names) if random.random() < 0.2 else "",
        is_replicated=True,
    )


def ticking(seed: int) -> Protocol:
    """Return two nodes that act only after some ticks, and read their `count` in few phases.

    A small bound on `count` or `log` then leaves out handlers and violations.
    """
    random = Random(f"ticking {seed}")
    ticks = random.randint(1, COUNT_MAX)
    first = f"act a: count, after {ticks}, tell x, go b; y b: go c"
    growth = random.choice(["count", "append", "append"])
    second = f"act a: {growth}; x a: reply y, go b; act b: go c"
    endings = ["if count, keep 1, go d", "after 2, go d", "append", "tell y, go d", "go d"]
    unread = random.choice(["count", ""])
    return Protocol(
        rules=tuple(f"{rules}; act c: {random.choice(endings)}" for rules in (first, second)),
        network=random.choice([unordered, unordered, duplicating, ordered, tcp]),
        fields=tuple(field for field in FIELDS if field != unread),
    )


FAMILIES: dict[str, Callable[[int], Protocol]] = {
    "phased": random_protocol,
    "ordered": on_ordered_links,
    "tcp": on_tcp,
    "voting": voting,
    "gossip": gossip,
    "ticking": ticking,
    "calling": calling,
}
