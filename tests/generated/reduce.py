"""Delta debugging of a model: deletes its parts for as long as it still breaks its law."""

from __future__ import annotations

import copy
from collections.abc import Callable, Iterator
from dataclasses import replace

from tests.generated import draw_waits
from tests.generated.model import Model
from tests.generated.write import source

# The code that is an error without each feature, and without each handler.
_USES_OF_FEATURES = {"adopt": "self.dial", "parameters": "amount", "store": '"store"'}
_USES_OF_HANDLERS = {
    "ping": "Ping(",
    "ack": "Ack(",
    "tick": '"tick"',
    "later": '"later"',
    "work": '"work"',
    **draw_waits.USES,
}


def reduce(model: Model, still_fails: Callable[[Model], bool]) -> Model:
    """Return a smaller model, from which no single part can be deleted if it is to fail."""
    tried = set()
    has_gained = True
    while has_gained:
        has_gained = False
        position = 0
        candidates = list(_smaller(model))
        while position < len(candidates):
            candidate = candidates[position]
            key = _behavior(candidate)
            is_new = key not in tried and _is_legal(candidate)
            tried.add(key)
            if key == _behavior(model) or (is_new and still_fails(candidate)):
                model = candidate
                candidates = list(_smaller(model))
                has_gained = True
            else:
                position += 1
    return model


def _behavior(model: Model) -> str:
    """Return a text that is equal for models whose trials are."""
    return f"{source(model)} {model.stages} {model.has('coverage')} {model.needs_timing}"


def _is_legal(model: Model) -> bool:
    """Return False if a deletion has made a bug, whose error could pass for the one to keep."""
    if not model.claims or not all(model.scripts.values()):
        return False
    if model.needs_timing and not model.timing:
        return False
    if "Upgrade" in str(model.plans) and "upgrades" not in model.faults:
        return False
    for feature, code in _USES_OF_FEATURES.items():
        if model.mentions(code) and not model.has(feature):
            return False
    missing = _USES_OF_HANDLERS.keys() - model.handlers.keys()
    return not any(model.mentions(_USES_OF_HANDLERS[name]) for name in missing)


def _collections(model: Model) -> list[list | dict]:
    """Return all that has parts to delete. The parts that make a trial slow come first."""
    found = [model.stages, model.claims, model.scripts, model.faults, model.byzantine]
    found += [model.timing, model.bounds, model.plans, model.features]
    for claim in model.claims:
        found += [claim.fair, claim.goal, claim.when, claim.aims]
    found += [*model.handlers.values(), *model.scripts.values()]
    return [*found, model.handlers, model.durable]


def _smaller(model: Model) -> Iterator[Model]:
    for number, collection in enumerate(_collections(model)):
        if len(collection) > 1:
            candidate = copy.deepcopy(model)
            _collections(candidate)[number].clear()
            yield candidate
        for key in collection if isinstance(collection, dict) else range(len(collection)):
            candidate = copy.deepcopy(model)
            del _collections(candidate)[number][key]
            yield candidate
    plain_claims = [replace(claim, style="bool", must_break=False) for claim in model.claims]
    for change in ({"network": "unordered"}, {"strategy": ""}, {"claims": plain_claims}):
        candidate = replace(model, **change)
        if candidate != model:
            yield candidate
