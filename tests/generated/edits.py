"""Edits of a model. An edit is a list of texts, so that it is saved with its model."""

from __future__ import annotations

import copy
import re
from collections.abc import Sequence

from tests.generated.draw_checks import constraint
from tests.generated.draw_faults import link_faults, narrow_faults
from tests.generated.model import FAIR_KINDS, PREFIX_KINDS, Dice, Model

Edit = Sequence[str]

# Without one of these faults, each other run still ends or goes on in the same way.
_OPTIONAL_FAULTS = {
    "drops",
    "duplicates",
    "lies",
    "partial_sends",
    "resets",
    "restores",
    "stales",
    "tears",
    "unsynced_loss",
    "wipes",
}


def edited(original: Model, edit: Edit) -> Model:  # noqa: C901, PLR0912 - one case for each edit
    """Return a copy of `original` after `edit`."""
    model = copy.deepcopy(original)
    match edit:
        case ["toggle", feature]:
            model.features = sorted({*model.features} ^ {feature})
        case ["other kernel"]:
            model.kernel = model.other_kernel
        case ["last property"]:
            model.claims = model.claims[-1:]
        case ["add fault", name]:
            model.faults.setdefault(name, "1")
        case ["remove fault", name]:
            model.faults.pop(name, None)
        case ["network", network]:
            model.network = network
            model.is_narrow = False
        case ["narrow faults"]:
            narrow_faults(model)
        case ["untimed"]:
            model.timing = {}
        case ["timed"]:
            model.timing = {"latency": "(0, 1)", "loses": "False"}
            model.strategy = ""
        case ["latency", latency]:
            model.timing["latency"] = latency
            model.is_narrow = False
        case ["unbounded"]:
            model.bounds = {}
        case ["assume", condition]:
            model.bounds["assuming"] = f"lambda world: {condition}"
        case ["remove statement", handler, statement]:
            if statement in model.handlers.get(handler, []):
                model.handlers[handler].remove(statement)
        case ["all durable"]:
            model.durable = sorted({*model.durable, "flag", "log", "turns", "value"})
        case ["fair", rule]:
            for claim in model.claims:
                if claim.kind in FAIR_KINDS:
                    claim.fair = [rule]
        case _:
            raise ValueError(f"unknown edit: {edit}")
    return model


def neutral_edits(model: Model) -> list[Edit]:
    """Return edits that change no verdict."""
    if model.has("symmetry"):
        return [["toggle", "symmetry"]]
    edits: list[Edit] = [["toggle", "unread"], ["other kernel"]]
    if not model.protocol:  # Those break ties by name.
        edits.append(["toggle", "renamed"])
    if len(model.claims) > 1:
        edits.append(["last property"])
    return edits


def widening_edits(dice: Dice, model: Model) -> list[Edit]:
    """Return edits that keep every run of `model`."""
    crash = "partial_sends" if "crashes" in model.faults else "crashes"
    faults = link_faults(model.network)
    if not model.has("prefix"):
        faults.append(crash)
    edits: list[Edit] = [["add fault", dice.choice(faults)]]
    if model.network in ("ordered", "causal") and not model.mentions("in_flight"):
        edits.append(["network", "unordered"])
    if model.timing and not model.needs_timing:
        edits.append(["untimed"])
    if model.bounds:
        edits.append(["unbounded"])
    return edits


def narrowing_edits(model: Model) -> list[Edit]:
    """Return edits that add no run to `model`, and no way for a run to end."""
    names = [name for name in _unread_faults(model) if name in _OPTIONAL_FAULTS]
    edits: list[Edit] = [["remove fault", name] for name in names]
    if model.faults.keys() & {"crashes", "partitions", "cuts"}:
        edits.append(["narrow faults"])
    can_be_timed = not model.timing and not model.bounds and model.network != "causal"
    if can_be_timed and model.kinds & (FAIR_KINDS | PREFIX_KINDS):
        edits.append(["timed"])
    return edits


def _unread_faults(model: Model) -> list[str]:
    return [name for name in model.faults if not model.mentions(f'faults_left["{name}"]')]


def draw_fix(dice: Dice, model: Model) -> Edit:
    """Return an edit such as a user makes to fix a failure, or to excuse it."""
    removals: list[Edit] = []
    for handler, body in model.handlers.items():
        for statement in body:
            if "_timer" not in statement:
                weight = 4 if re.search("done|boots|busy|sync", statement) else 1
                removals += [["remove statement", handler, statement]] * weight
    edits = [*dice.some(removals, 2, 2), ["all durable"]]
    if model.is_simulated or model.strategy.startswith(("smt", "bfs(reduce")):
        return dice.choice(edits)
    excuses = [f"not ({condition})" for condition in model.claims[0].aims] * 2
    edits += [["assume", dice.choice([*excuses, constraint(dice, model)])]] * 2
    needed = ("crashes", "pauses", "fills", "upgrades")
    faults = [name for name in _unread_faults(model) if name not in needed]
    if faults:
        edits.append(["remove fault", dice.choice(faults)])
    if model.has_liveness:
        edits.append(["fair", "eventual_synchrony()"])
    if model.network in ("unordered", "duplicating"):
        edits.append(["network", "ordered"])
    if model.network != "causal":
        edits.append(["latency", "(0.01, 0.02)"])
    return dice.choice(edits)
