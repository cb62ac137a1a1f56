"""Draws a model's bounds, its properties and its search strategy."""

from __future__ import annotations

from tests.generated.draw_faults import draw_plans
from tests.generated.model import FAIR_KINDS, Claim, Dice, Model
from tests.generated.protocols import PROTOCOLS

_SAFETY = [
    *["always"] * 2,
    "monitor",
    "no_deadlock",
    "quiescent",
    "reachable",
    "refines",
    "step_always",
    "together",
]
_LIVENESS = ["eventually", "eventually", "eventually_always", "hot_monitor", "leads_to", "recovers"]
# The arguments that each kind may get. `$` is the path from a node to its fields.
_STANDARD = {
    "agreement": ["decided=lambda n: n.$value or None, of=Peer"],
    "committed_on_quorum": ['committed=lambda n: n.$log[: n.$value], log="$log"'],
    "converges": ['value="$value"', 'value="$value", updates="work"'],
    "fencing_monotonic": ['token=lambda n: n.$value or None, order="$turns", of=Peer'],
    "logs_agree": ['committed="$log"'],
    "monotonic": ['"$value"', '"$log"', '"$value", across_crashes=False'],
    "mutual_exclusion": ['holds="$flag"'],
    "single_leader_per_term": ['term="$value", leads="$flag"'],
}
_OF_CLIENTS = {
    "consistent": ["Register()"],
    "every_call_is_answered": ["", "may_give_up=True"],
    "isolated": ['"serializable"', '"snapshot isolation"', '"strict serializable"'],
    "linearizable": ["Register()"],
}


def constraint(dice: Dice, model: Model) -> str:
    """Return a condition on `world` for `within` or `assuming`."""
    limits = [
        "all(n.value < 2 for n in peers(world))",
        "not any(n.flag and n.value == 2 for n in peers(world))",
        f"len(world.in_flight) <= {6 if model.has('three', 'store', 'protocol') else 2}",
    ]
    if not model.protocol:
        limits += [
            "all(len(n.log) < 2 for n in peers(world))",
            "not any(n.flag and n.turns for n in peers(world))",
            "not any(n.value and n.turns for n in peers(world))",
            "sum(n.turns for n in peers(world)) < 2",
        ]
    return dice.choice(limits)


def draw_bounds(dice: Dice, model: Model) -> None:
    for option in ("within", "assuming"):
        if model.has(option):
            model.bounds[option] = f"lambda world: {constraint(dice, model)}"
    if model.has("max_depth"):
        model.bounds["max_depth"] = str(dice.randint(4, 8))


def draw_claims(dice: Dice, model: Model) -> None:
    rules = ["eventual_synchrony()", 'weakly_fair("restart", "heal", "mend")'] * 2
    rules.append('strongly_fair("deliver")')
    if not model.protocol:
        rules.append('unfair("work")')
    if model.has("timers"):
        rules.append("patient()")
    for kind in dict.fromkeys(dice.some(_kinds(dice, model), 1, 2)):
        claim = Claim(kind)
        claim.goal = _conditions(dice, model, kind)
        claim.when = _conditions(dice, model, "when")
        claim.arguments = _arguments(dice, model, kind)
        if kind in FAIR_KINDS:
            claim.fair = sorted(set(dice.some(rules, 0, 2)))
        if kind != "reachable":
            # A goal fails in most states, and each failed assertion is explained, which is slow.
            weights = [3, 3, 1] if kind in _LIVENESS else None
            [claim.style] = dice.choices(["bool", "text", "assert"], weights)
            claim.must_break = dice.chance(0.08)
        model.claims.append(claim)


def _kinds(dice: Dice, model: Model) -> list[str]:
    kinds = _SAFETY + _LIVENESS
    if model.protocol:
        kinds += _SAFETY + list(PROTOCOLS[model.protocol].claims) * 4
    else:
        kinds += ["converges", *dice.some(_STANDARD, 3, 3)]
        if model.timing:
            kinds += _LIVENESS
    if model.has("transactions"):
        kinds += ["isolated"] * 12
    elif model.has("clients"):
        kinds += ["linearizable", "linearizable", "consistent"] * 2
    if model.scripts:
        kinds += ["every_call_is_answered"] * 2
    if model.network == "causal":
        return [kind for kind in kinds if kind not in FAIR_KINDS | {"recovers"}]
    return kinds


def _arguments(dice: Dice, model: Model, kind: str) -> str:
    if kind == "recovers":  # It may search this many states from each state.
        return "calm_worlds=100"
    if model.protocol:
        return PROTOCOLS[model.protocol].claims.get(kind, "")
    arguments = dice.choice((_STANDARD | _OF_CLIENTS).get(kind, [""]))
    return arguments.replace("$", "impl." if model.has("connect") else "")


def _conditions(dice: Dice, model: Model, kind: str) -> list[str]:
    tests = []
    if model.protocol or model.mentions("self.value"):
        tests += ["n.value == 2", "n.value >= 1", "n.value == 1", "n.value and not n.flag"]
    if model.protocol or model.mentions("self.flag"):
        tests += ["n.flag", "n.flag and not n.value"]
    if model.mentions("self.log"):
        tests += ["n.log"]
    if not model.protocol:
        tests += ["n.turns", "n.value and not n.turns"]
        if model.has("grows"):
            tests += ["n.value + len(n.log) > 4"] * 3
    found = [f"{dice.choice(['any', 'all'])}({test} for n in peers(world))" for test in tests]
    found += ["len({n.value for n in peers(world)}) == 1", "not world.in_flight"]
    if model.has("store"):
        found += ['world["store"].highest > 0'] * 2
    is_of_states = kind in ("always", "reachable", "together")
    found = dice.some(found, 1, 2 if is_of_states else 1)
    if (is_of_states or kind in ("monitor", "when")) and model.has("crashes") and dice.chance(0.6):
        has_ghost = not model.has("connect", "protocol") and dice.chance(0.7)
        test = "n.lives > 1" if has_ghost else "not n.is_up"
        found.append(f"any({test} for n in world.nodes(Peer))")
    if is_of_states and model.has("clock") and dice.chance(0.3):
        found.append("world.now_seconds > 2")
    return found


def strategies(dice: Dice, model: Model) -> list[str]:
    """Return strategies that accept `model`, and inject only the faults of its budgets."""
    seed = dice.randint(1, 99)
    sampler = dice.choice(["uniform", "uniform", "pct", "delays"])
    found = ["", "", "", "dfs()", f"guided({seed}, runs=40)"]
    found.append(f"{sampler}({seed}, runs=40, steps=30)")
    if dice.chance(0.3):  # It declines a property that it does not cover.
        found.append("state_sets()")
    if model.mentions("faults_left"):
        return found
    if not model.kinds & {*FAIR_KINDS, "recovers", "monitor", "quiescent", "no_deadlock"}:
        found += ["state_sets()"] * 2
        if model.network in ("unordered", "duplicating") and not model.mentions("in_flight"):
            found.append("bfs(reduce=True)")
        fits_smt = model.network not in ("tcp", "causal") and not model.protocol
        if fits_smt and model.kinds & {"always", "step_always", "reachable", "together"}:
            found += ["smt(seconds=1, search=False)"] * 2
    if _can_simulate(model):
        found.append(f"simulated({seed}, runs=3, until={_seconds(model)})")
    return found


def _can_simulate(model: Model) -> bool:
    # A refinement also maps the state before a step, whose messages a simulation does not keep.
    if any(claim.kind == "refines" and "in_flight" in str(claim) for claim in model.claims):
        return False
    return model.network != "causal" and not model.kinds & {"leads_to", "recovers"}


def _seconds(model: Model) -> int:
    """Return the length of a simulation. The shipped protocols take many more steps a second."""
    return 1 if model.protocol else 5


def draw_strategy(dice: Dice, model: Model) -> None:
    # Without faults or without a clock, these would seldom find anything.
    weak: tuple[str, ...] = ()
    if model.has("crashes"):
        weak += ("simulated",)
    if model.has("clock"):
        weak += ("bfs", "dfs", "state_sets", "smt")
    found = [text for text in [*strategies(dice, model), "bfs()"] if not text.startswith(weak)]
    if _can_simulate(model):
        seconds = _seconds(model)
        arguments = f"{dice.randint(1, 99)}, runs=10, until={seconds}, calm={seconds}"
        found += [f"simulated({arguments}, faults=[PLANS])", f"swarm({arguments})"]
    model.strategy = dice.choice(found)
    if "PLANS" in model.strategy:
        draw_plans(dice, model)
