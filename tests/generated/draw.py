"""Swarm testing: a seed gives a few features, and then a model that uses only those.

A combination is left out only if the manual says that it is rejected. Any change to what is drawn
changes the meaning of the seeds, so keep a find as a file in `kept/`.
"""

from __future__ import annotations

from tests.generated.aim import aim, forbid_shortcut
from tests.generated.draw_checks import draw_bounds, draw_claims, draw_strategy
from tests.generated.draw_code import draw_handlers, draw_scripts
from tests.generated.draw_faults import draw_faults, draw_timing, narrow_faults
from tests.generated.draw_stages import draw_stages
from tests.generated.draw_waits import draw_waits
from tests.generated.model import Dice, Model
from tests.generated.protocols import PROTOCOLS

# The probability of each feature.
_FEATURES = {
    "adopt": 0.12,
    "assuming": 0.2,
    "byzantine": 0.12,
    "choose": 0.25,
    "clients": 0.28,
    "clock": 0.4,
    "connect": 0.15,
    "coverage": 0.1,
    "crashes": 0.6,
    "disk": 0.55,
    "endless": 0.15,
    "grows": 0.12,
    "link_faults": 0.45,
    "links": 0.1,
    "max_depth": 0.05,
    "max_worlds": 0.5,
    "one_worker": 0.6,
    "parameters": 0.25,
    "prefix": 0.12,
    "prints": 0.1,
    "protocol": 0.06,
    "raises": 0.2,
    "self_send": 0.1,
    "starts": 0.08,
    "store": 0.15,
    "symmetry": 0.15,
    "three": 0.07,
    "timer_data": 0.15,
    "timers": 0.55,
    "timing": 0.5,
    "transactions": 0.15,
    "two_clients": 0.3,
    "upgrade": 0.12,
    "within": 0.2,
}
_NETWORK_WEIGHTS = {"unordered": 4, "ordered": 2, "tcp": 3, "duplicating": 2, "causal": 1}
# The features that a network or a feature rules out, in this order.
_EXCLUDES = {
    "causal": "byzantine symmetry timing endless",
    "protocol": "byzantine clients clock connect prefix starts store symmetry upgrade",
    "connect": "adopt symmetry upgrade starts timer_data self_send transactions",
    "byzantine": "symmetry",
    "clients": "symmetry",
    "upgrade": "symmetry",
    "starts": "symmetry",
    "symmetry": "one_worker prefix",
    # The prefix must name exactly one step, which must succeed without a clock.
    "choose": "prefix",
    "parameters": "prefix",
    "raises": "prefix",
    "clock": "prefix",
}
_NEEDS = {
    "clock": "timing",
    "endless": "timers",
    "transactions": "clients",
    "two_clients": "clients",
    "upgrade": "crashes",
}


def draw(seed: int) -> Model:
    """Return the model of `seed`. Odd seeds run on the reference kernel."""
    dice = Dice(seed)
    model = Model(about=f"Generated from the seed {seed}.")
    model.kernel = "reference" if seed % 2 else "native"
    [model.network] = dice.choices(list(_NETWORK_WEIGHTS), list(_NETWORK_WEIGHTS.values()))
    model.features = _features(dice, model.network)
    draw_faults(dice, model)
    if model.has("prefix"):  # With this budget, a node may have to start in a step of its own.
        model.faults.pop("partial_sends", None)
    if model.has("symmetry"):  # An atlas picks nodes by their names.
        model.faults.pop("atlas", None)
    if model.has("protocol"):
        model.protocol = dice.choice(list(PROTOCOLS))
    else:
        draw_handlers(dice, model)
    draw_waits(seed, model)
    draw_timing(dice, model)
    draw_scripts(dice, model)
    draw_bounds(dice, model)
    draw_claims(dice, model)
    draw_strategy(dice, model)
    if dice.chance(0.85):
        aim(dice, model)
    draw_stages(dice, model)
    forbid_shortcut(dice, model)
    if dice.chance(0.15):
        narrow_faults(model)
    return model


def _features(dice: Dice, network: str) -> list[str]:
    features = {name for name, share in _FEATURES.items() if dice.chance(share)}
    for name, excluded in _EXCLUDES.items():
        if name in features or name == network:
            features -= set(excluded.split())
    for name, needed in _NEEDS.items():
        if needed not in features:
            features.discard(name)
    return sorted(features)
