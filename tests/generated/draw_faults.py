"""Draws a model's fault budgets, its timing, and the fault plans of its simulation."""

from __future__ import annotations

from tests.generated.model import Dice, Model

# Each disk fault of a search, with its twin in a simulation.
_DISK_FAULTS = {
    "tears": "TearWrites",
    "lies": "LyingSync",
    "wipes": "Wipe",
    "stales": "RollBack",
    "rots": "Rot",
    "misdirects": "Misdirect",
    "restores": "Restore",
    "fills": "FillDisk",
}
_TWINS = _DISK_FAULTS | {"crashes": "Crash", "unsynced_loss": "LoseUnsynced", "pauses": "Pause"}
_REPAIRS = {"partitions": "heals", "cuts": "mends", "fills": "frees"}


def link_faults(network: str) -> list[str]:
    """Return the budgets for links that `network` accepts. A repeated one is drawn more often."""
    own = {"tcp": ["resets"] * 3, "causal": []}.get(network, ["drops", "duplicates"])
    return [*own, "partitions", "cuts"]


def draw_faults(dice: Dice, model: Model) -> None:
    faults = model.faults
    if model.has("crashes"):
        _draw_crashes(dice, model)
    if model.has("link_faults"):
        _draw_link_faults(dice, model)
    for fault, repair in _REPAIRS.items():
        if fault in faults and dice.chance(0.25):
            faults[repair] = "0"
    if model.has("timing") and dice.chance(0.3):
        faults["pauses"] = "1"
        if dice.chance(0.6):
            faults["pause_max"] = "2"
    if model.has("byzantine"):
        options = ["traitor=True", "equivocates=1", "silent=1", "replays=1"]
        if model.network != "tcp":
            options.append("forges=1")
        model.byzantine = dice.some(options, 1, 2)


def _draw_crashes(dice: Dice, model: Model) -> None:
    faults = model.faults
    [faults["crashes"]] = dice.choices(["1", "2", "unlimited"], [20, 4, 1])
    if not model.has("symmetry") and dice.chance(0.6):
        faults["crashable"] = '("a",)'
    if dice.chance(0.1):
        faults["down_max"] = "1"
    if dice.chance(0.25):
        faults["partial_sends"] = "1"
    if model.has("disk"):
        if dice.chance(0.5):
            faults["unsynced_loss"] = "True"
        faults.update(dict.fromkeys(dice.some(_DISK_FAULTS, 0, 2), "1"))
    if model.has("upgrade"):
        faults["upgrades"] = '(("a", NewPeer),)'
        if dice.chance(0.3):
            faults["ignores_unknown"] = "True"
    elif faults.keys() & _DISK_FAULTS:
        if dice.chance(0.15):
            faults["atlas"] = "Atlas(1)"
    elif dice.chance(0.25):
        faults["restarts"] = "0"


def _draw_link_faults(dice: Dice, model: Model) -> None:
    faults = model.faults
    for name in dice.some(link_faults(model.network), 1, 2):
        faults[name] = "unlimited" if dice.chance(0.05) else "1"
    if model.has("symmetry"):
        return
    if "partitions" in faults and dice.chance(0.2):
        faults["splits"] = '(("a",),)'
    if faults.keys() & {"drops", "resets"} and dice.chance(0.2):
        faults["droppable"] = '("a", "b")'


def narrow_faults(model: Model) -> None:
    """Give `model` each option that leaves out some steps of its crashes and partitions."""
    words = [word for stage in model.stages.values() for word in stage]
    is_timed_later = any(word.startswith(("timed", "simulated")) for word in words)
    is_timed = bool(model.timing) or model.is_simulated or is_timed_later
    # Virtual time rejects `unordered(loses=False)`.
    model.is_narrow = not (is_timed and model.network == "unordered")
    if "crashes" in model.faults:
        model.faults["start_crashes"] = "False"
    if "unsynced_loss" in model.faults:
        model.faults["unsynced_loss"] = '"in order"'


def draw_timing(dice: Dice, model: Model) -> None:
    if not model.has("timing"):
        return
    options = {"drift": "0.01", "offset": "(0, 0.5)", "loses": "False"}
    if not model.has("symmetry"):
        options["links"] = '{("a", "b"): (0.2, 0.4)}'
        options["drifts"] = '{"a": 0.1}'
    if model.mentions('set_timer("tick"'):
        options["timers"] = '{"tick": (0.5, 1)}'
    model.timing = dict(dice.some(options.items(), 0, 2))
    latencies = ["(0, 0.1)", "(0.1, 0.1)", "(0.5, 2)", "(0, None)"]
    if model.protocol:  # Their timeouts are made for a local network.
        latencies = ["(0, 0.01)", "(0.01, 0.05)"]
    model.timing["latency"] = dice.choice(latencies)


def draw_plans(dice: Dice, model: Model) -> None:
    faults = [f'{_TWINS[name]}("a")' for name in model.faults if name in _TWINS]
    if "resets" in model.faults:
        faults.append("Reset()")
    if "upgrades" in model.faults:
        faults.append('Upgrade("a", NewPeer)')
    if not model.timing:
        others = ["Pause()", "Clog()", "Echo()", "Slow()", "Partition()", "SlowDisk()", "Drift()"]
        faults += dice.some(others, 1, 2)
    for fault in faults:
        forms = ["at(0.5, nemesis.{}, lasting=1)", "randomly(nemesis.{}, every=1, lasting=0.5)"]
        if fault.startswith("Crash"):
            forms += ["randomly(nemesis.{}, every=0.3, lasting=0.5, at_work=True)"] * 4
        model.plans.append(dice.choice(forms).format(fault))
