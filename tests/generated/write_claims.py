"""Writes a model's properties."""

from __future__ import annotations

from tests.generated.model import Claim
from tests.generated.write_nodes import block

_TOTAL = "sum(n.value for n in peers({}))"
_LATCH = """class Latch(Node):
    is_set: bool = False

    @action
    def set(self, host):
        self.is_set = True


def latch():
    return World.of(Latch("latch"))"""


def claim_source(claim: Claim) -> str:
    text = _WRITERS.get(claim.kind, _call)(claim)
    if claim.must_break:
        text += f"\n\n\n{claim.name} = must_break({claim.name})"
    return text


def _reached(claim: Claim) -> str:
    """Return the condition that a run must make true, if the claim is about one such state."""
    return " and ".join(claim.goal + claim.aims) or "True"


def _required(claim: Claim, conditions: list[str]) -> str:
    """Return the condition that one of `conditions` is true, or an aim of `claim` is not."""
    if claim.aims:
        conditions = [*conditions, f"not ({' and '.join(claim.aims)})"]
    return " or ".join(conditions) or "False"


def _trigger(claim: Claim) -> str:
    return " and ".join(claim.when or claim.aims) or "True"


def _answer(claim: Claim, condition: str) -> str:
    if claim.style == "assert":
        return f"assert {condition}"
    if claim.style == "text":
        message = 'f"the values are {sorted(n.value for n in peers(world))}"'
        return f"return bool({condition}) or {message}"
    return f"return bool({condition})"


def _arguments(claim: Claim, *more: str) -> str:
    arguments = ["cluster", *more]
    if claim.arguments:
        arguments.append(claim.arguments)
    if claim.fair:
        arguments.append(f"fair=[{', '.join(claim.fair)}]")
    return ", ".join(arguments)


def _call(claim: Claim, *more: str) -> str:
    return f"{claim.name} = {claim.kind}({_arguments(claim, *more)})"


def _function(claim: Claim, condition: str, *more: str, parameters: str = "world") -> str:
    head = f"@{claim.kind}({_arguments(claim, *more)})\ndef {claim.name}({parameters}):"
    return block(head, [_answer(claim, condition)])


def _always(claim: Claim) -> str:
    return _function(claim, f"not ({_reached(claim)})")


def _reachable(claim: Claim) -> str:
    return _function(claim, _reached(claim))


def _goal(claim: Claim) -> str:
    return _function(claim, _required(claim, claim.goal))


def _eventually(claim: Claim) -> str:
    # No aim is true at first, so `_required` would be true from the start.
    return _function(claim, " or ".join(claim.goal or claim.aims) or "False")


def _leads_to(claim: Claim) -> str:
    trigger = f"when=lambda world: {_trigger(claim)}"
    return _function(claim, _required(claim, claim.goal), trigger)


def _step_always(claim: Claim) -> str:
    rules = [f"{_TOTAL.format('before')} <= {_TOTAL.format('world')}"] if claim.goal else []
    return _function(claim, _required(claim, rules), parameters="before, world")


def _no_deadlock(claim: Claim) -> str:
    if claim.style == "bool":
        return _call(claim)
    return _call(claim, f"done=lambda world: {_required(claim, claim.goal)}")


def _together(claim: Claim) -> str:
    parts = [
        block("def is_small(world):", [f"return {_TOTAL.format('world')} < 4"]),
        block("def is_safe(world):", [_answer(claim, f"not ({_reached(claim)})")]),
        _call(claim, "always(cluster)(is_small)", "always(cluster)(is_safe)"),
    ]
    return "\n\n\n".join(parts)


def _refines(claim: Claim) -> str:
    head = f"{_LATCH}\n\n\n@refines(cluster, latch)\ndef {claim.name}(world):"
    return block(head, [f'return Latch("latch", is_set=bool({_reached(claim)}))'])


def _monitor(claim: Claim) -> str:
    methods = ["def __init__(self):\n    self.seen = False"]
    body = [f"self.seen = self.seen or ({_trigger(claim)})"]
    if claim.kind == "hot_monitor":
        body.append(f"self.seen = self.seen and not ({_required(claim, claim.goal)})")
        body.append("return True")
        methods.append("def is_hot(self):\n    return self.seen")
    else:
        body.append(_answer(claim, f"not (self.seen and {_reached(claim)})"))
    methods.append(block("def __call__(self, world, moved):", body))
    return block(f"@monitor({_arguments(claim)})\nclass {claim.name}:", methods, "\n\n")


_WRITERS = {
    "always": _always,
    "eventually": _eventually,
    "eventually_always": _goal,
    "hot_monitor": _monitor,
    "leads_to": _leads_to,
    "monitor": _monitor,
    "no_deadlock": _no_deadlock,
    "quiescent": _goal,
    "reachable": _reachable,
    "recovers": _goal,
    "refines": _refines,
    "step_always": _step_always,
    "together": _together,
}
