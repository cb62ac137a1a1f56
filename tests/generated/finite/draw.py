"""Draws a design from a seed. The weights favor correct designs, because proofs are under test."""

from __future__ import annotations

from random import Random
from typing import TypeVar

from tests.generated.finite.design import DELETE, ENDLESS, OWN_NODES, Design, Writer

_T = TypeVar("_T")

# Each comes with its weight. A second fault would multiply the states of most designs.
_FAULTS = [
    ({}, 2),
    ({"drops": 1}, 9),
    ({"drops": 2}, 0.5),
    ({"duplicates": 1}, 1),
    ({"crashes": 1}, 3),
    ({"crashes": 1, "restarts": 0}, 0.7),
    ({"partitions": 1}, 2),
    ({"partitions": 1, "heals": 0}, 0.3),
    ({"cuts": 1}, 0.5),
]
_SECOND_FAULTS = ["drops", "crashes", "partitions"]
_STEPS = {
    "action": 5,
    "timer": 2,
    "script": 1.5,
    "start": 0.4,
    "sleep": 1.5,
    "calls": 5,
    "replies": 2.5,
}
# The limit on `_size`, under which nearly all designs have fewer states than the oracle walks.
_SIZE_MAX = 300


def draw(seed: int) -> Design:
    random = Random(f"finite {seed}")
    while True:
        design = _design(random)
        if design.is_legal and _size(design) <= _SIZE_MAX:
            break
    design.about = f"Seed {seed} of the profile finite."
    design.kernel = "reference" if seed % 2 else "native"
    return design


def _pick(random: Random, weights: dict[_T, float]) -> _T:
    return random.choices(list(weights), list(weights.values()))[0]


def _design(random: Random) -> Design:
    design = Design()
    design.data = _pick(random, {"set": 8, "max": 4, "first": 1, "last": 1})
    design.is_durable = random.random() < 0.7
    design.sync = _pick(random, {"": 2.5, "timer": 7, "action": 2, "start": 0.3})
    design.window = _pick(random, {0: 1.5, 1: 1.5, 2: 7})
    design.pushes = not design.sync or random.random() < 0.5
    design.applies_later = design.pushes and random.random() < 0.15
    if design.sync in ("", "start") and random.random() < 0.25:
        design.replicas = ["a", "b", "c"]
    for number in range(_pick(random, {1: 3, 2: 5, 3: 1})):
        design.writers.append(_writer(random, design, number))
    design.network = _pick(random, {"unordered": 3, "ordered": 1})
    faults, weights = zip(*_FAULTS, strict=True)
    design.faults = dict(random.choices(faults, weights)[0])
    if random.random() < 0.15:
        design.faults.setdefault(random.choice(_SECOND_FAULTS), 1)
    if random.random() < 0.25:
        _add_assumption(random, design)
    _add_checks(random, design)
    return design


def _writer(random: Random, design: Design, number: int) -> Writer:
    replicas = design.replicas
    step = _pick(random, _STEPS)
    writer = Writer(f"write_{number}", step, at=[random.choice(replicas)])
    writer.item = random.choice([1, 1, 2])
    writer.times = _pick(random, {1: 3, 2: 1, ENDLESS: 4})
    if step == "start":
        writer.times = 1
    writer.is_declared = step in OWN_NODES and random.random() < 0.3
    writer.is_delayed = step == "sleep" and random.random() < 0.5
    if step in ("script", "sleep") or writer.is_declared:
        writer.times = random.choice([1, 2])  # An endless one has infinitely many states.
    shape = _pick(random, {"own": 3, "everywhere": 3, "sent": 2, "client": 2})
    if step in OWN_NODES:
        writer.at = [writer.name]
        writer.to = random.choice([replicas[:1], list(replicas), replicas[::-1]])
    elif step == "script" or shape == "client":
        writer.at = ["client"]
        writer.to = random.choice([replicas[:1], replicas[-1:], list(replicas)])
    elif shape == "sent":
        writer.to = [name for name in replicas if name not in writer.at]
    elif shape == "everywhere":
        writer.at = list(replicas)
    if number and random.random() < 0.3:
        writer.item = DELETE
    return writer


def _add_assumption(random: Random, design: Design) -> None:
    kinds = {"never": 5, "value": 1, "few_in_flight": 1}
    if "drops" in design.faults:
        kinds["after_drops"] = 2
    design.assumption = _pick(random, kinds)
    if design.assumption not in ("never", "after_drops"):
        return
    steps = [writer.name for writer in design.writers[1:] if writer.step in ("action", "timer")]
    if design.sync in ("action", "timer"):
        steps.append("sync")
    design.assumed_step = random.choice(steps) if steps else "nothing"


def _add_checks(random: Random, design: Design) -> None:
    design.claims = {"converges": ""}
    design.strategy = _pick(random, {"": 4, "bfs": 3, "dfs": 1})
    design.stages = {"unnamed": [], "excluded": []}
    if design.gossips_freely:
        design.strategy = _pick(random, {"": 1, "state_sets": 2})
        return
    design.claims["recovers"] = _pick(random, {"agree": 3, "all_written": 2, "settled": 1})
    design.claims["eventually"] = _pick(random, {"all_written": 3, "b_written": 2, "settled": 1})
    design.fair = list(_pick(random, {(): 2, ("repairs",): 6, ("synchrony",): 1}))
    if random.random() < 0.1:
        design.fair.append(random.choice([*design.updates, "sync"]))
    if random.random() < 0.3:
        design.stages["clock"] = [random.choice(["(0, 2)", "(0, 0.5)", "(0.5, 3)"])]


def _size(design: Design) -> float:
    """Return a rough measure that grows with the number of states of `design`."""
    size = 1.0
    for writer in design.writers:
        size *= 1 + len(writer.at) * max(writer.times, 1) * (1 + 2 * len(writer.to))
        if writer.step == "sleep":
            size *= 1 + len(writer.at) * (0.5 + writer.is_delayed)
    if design.applies_later:
        size *= 1.5
    if design.pushes:
        size *= len(design.replicas) ** 2 / 2
    if design.sync:
        size *= {0: 4, 1: 2, 2: 5}[design.window]
    if design.data == "last" or any(writer.item == DELETE for writer in design.writers):
        size *= 1.5
    for name, budget in design.faults.items():
        size *= 1 + budget * (2 if name in ("crashes", "cuts", "duplicates") else 1)
    return size
