"""Makes a model's properties fail only after its features have been used.

A feature in the file is seldom in the shortest counterexample, so the shrinker, the replay and the
diagram would never see it. Each of a claim's `aims` is true only in a run that has such a feature.
"""

from __future__ import annotations

from tests.generated.model import Dice, Model

# These strategies have no fault budgets in their states.
_WITHOUT_BUDGETS = ("simulated", "swarm", "smt", "state_sets", "bfs(reduce")


def aim(dice: Dice, model: Model) -> None:
    if not model.protocol:
        _aim_at_handlers(dice, model)
    budgets = [name for name, value in model.faults.items() if value == "1"]
    budgets = [name for name in budgets if name not in ("down_max", "pauses")]
    if budgets and not model.strategy.startswith(_WITHOUT_BUDGETS):
        for claim in model.claims:
            if dice.chance(0.35):
                claim.aims.append(f'world.faults_left["{dice.choice(budgets)}"] == 0')


def forbid_shortcut(dice: Dice, model: Model) -> None:
    """Assume that the aims are reached only after the peers have worked.

    The other constraints are upper limits, which a run still obeys if steps are removed from it.
    """
    aims = [aim for aim in model.claims[0].aims if "faults_left" not in aim]
    if aims and "assuming" in model.bounds and dice.chance(0.6):
        workers = "any" if model.has("one_worker") else "all"
        have_worked = f"{workers}(n.turns for n in peers(world))"
        model.bounds["assuming"] = f"lambda world: {have_worked} or not {aims[0]}"


def _aim_at_handlers(dice: Dice, model: Model) -> None:
    if model.has_liveness and dice.chance(0.6):
        _never_stop(dice, model)
    makers = [_handler_ran, _handler_ran]
    if model.has("crashes"):
        makers += [_restarted, _crashed_inside, _crashed_inside]
    chosen = dice.sample(makers, 2 if dice.chance(0.25) else 1)
    aims = [make(dice, model) for make in dict.fromkeys(chosen)]
    for claim in model.claims:
        claim.aims = list(aims)
        if dice.chance(0.7):  # Only the aims decide.
            claim.goal = []
            claim.when = []


def _never_stop(dice: Dice, model: Model) -> None:
    """Add a cycle, so that a counterexample is a lasso or a stall."""
    if model.has("connect") or dice.chance(0.3):
        model.features.append("spins")
    elif not model.has("endless"):
        again = f'host.set_timer("tick", seconds={dice.choice(["1", "1", "(1, 2)"])})'
        model.handlers["on_start"].append(again)
        model.handlers.setdefault("tick", dice.some(["self.flag = not self.flag"], 0, 1))
        model.handlers["tick"].append(again)


def _handler_ran(dice: Dice, model: Model) -> str:
    names = model.handlers.keys() - {"on_start"}
    if not model.mentions("Ack(") and not model.has("store"):
        names.discard("ack")
    if not model.faults.keys() & {"resets", "crashes"}:
        names.discard("lost")
    name = dice.choice(sorted(names))
    model.handlers[name].append("self.done = min(self.done + 1, 2)")
    if dice.chance(0.6):
        model.durable.append("done")
    has_copies = model.network == "duplicating" or "duplicates" in model.faults
    times = 2 if has_copies and name in ("ping", "ack") else 1
    return f"any(n.done >= {times} for n in peers(world))"


def _restarted(dice: Dice, model: Model) -> str:
    model.handlers["on_start"].append("self.boots = min(self.boots + 1, 2)")
    model.durable.append("boots")
    return "any(n.boots > 1 for n in peers(world))"


def _crashed_inside(dice: Dice, model: Model) -> str:
    names = [name for name in ("ping", "write") if name in model.handlers]
    if not model.has("prefix"):
        names += ["work", "work"]
    name = dice.choice(names)
    body = model.handlers[name]
    place = dice.randint(min(1, len(body)), len(body))  # An action must choose before it syncs.
    body[place:place] = ["self.busy = True", "host.sync()"]
    body += ["self.busy = False", "host.sync()"]
    model.durable.append("busy")
    if name == "ping":  # The node `a` may get no ping.
        model.faults.pop("crashable", None)
    return "any(n.busy for n in peers(world))"
