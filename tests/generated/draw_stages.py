"""Draws what is done with a file after its check. A costly stage is drawn less often."""

from __future__ import annotations

from tests.generated.draw_checks import strategies
from tests.generated.edits import draw_fix, narrowing_edits, neutral_edits, widening_edits
from tests.generated.model import Dice, Model

# What aimed invariants read beside the fields. It decides which reductions and caches apply.
_READS = [
    *["None"] * 5,
    "len(world.in_flight)",
    "sorted(world.faults_left.items())",
    "sorted((n.is_up, len(n.timers)) for n in world.nodes(Peer))",
]
_LIMITS = [["--seconds", "0.2"], ["--max-worlds", "50"], ["--for", "1s"]]


def draw_stages(dice: Dice, model: Model) -> None:
    def maybe(share: float, stage: str, *arguments: str) -> None:
        if dice.chance(share):
            model.stages[stage] = list(arguments)

    prover = dice.choice(["bfs", "bfs", "portfolio", "portfolio", "dfs", "state_sets"])
    maybe(1, "by_hand", prover, dice.choice(_READS))
    if model.timing:
        maybe(0.15, "timed_proofs")
    rivals = [text for text in strategies(dice, model) if text != model.strategy]
    maybe(0.2, "strategies", dice.choice(rivals))
    # These stages share a breadth-first search with that one, so they are cheaper after it.
    share = 0.35 if "strategies" in model.stages else 0.03
    maybe(share, "same_model", *dice.choice(neutral_edits(model)))
    maybe(share, "wider_model", *dice.choice(widening_edits(dice, model)))
    if edits := narrowing_edits(model):
        maybe(share * 2, "narrower_model", *dice.choice(edits))
    maybe(0.3, "exports")
    maybe(0.08, "graph")
    maybe(model.is_simulated, "in_time")
    maybe("assuming" in model.bounds, "assumption")
    maybe(0.4, "harmless_edit", dice.choice(["file", "file", "folder"]))
    maybe(0.2, "fix", *draw_fix(dice, model))
    maybe(0.04, "pytest")
    maybe(0.04, "pytest_twice", dice.choice(["edit", "undo"]), *draw_fix(dice, model))
    if not model.strategy.startswith(("bfs", "dfs", "smt", "state_sets")):
        maybe(0.06, "workers")
    maybe(0.3 if model.has("grows", "protocol") else 0.05, "limit", *dice.choice(_LIMITS))
    # A slow file skips its last stages, which should not always be the same.
    names = sorted(model.stages, key=lambda name: 0 if name == "by_hand" else dice.random())
    model.stages = {name: model.stages[name] for name in names}
