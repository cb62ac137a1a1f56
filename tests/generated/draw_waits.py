"""Makes some handlers of a model wait: for calls, quorums, timers, conditions and locks."""

from __future__ import annotations

from textwrap import indent

from tests.generated.model import Dice, Model

# The share of the models with plain nodes that get the feature "waits".
_SHARE = 0.25
# These have no handlers of their own, or are documented to reject a class that waits.
_EXCLUDED_BY = ("byzantine", "connect", "protocol")
_EFFECTS = ["self.value = min(self.value + 1, 2)", "self.flag = True", "self.flag = not self.flag"]
_REFUSAL = "if self.flag:\n    raise KeyError(value)"
_PAUSES = [
    "await host.sleep(0.5)",
    "await host.sleep((1, 2))",
    "await host.until(lambda: self.flag)",
    "await host.until(lambda: self.value > 0, timeout=1)",
    "seen = self.value\nawait host.until(lambda: self.value != seen, timeout=1)",
]
_CALL_OPTIONS = ["", "", "", ", timeout=1", ", timeout=1", ", resend=1", ", timeout=2, resend=1"]

# The first lines of each method that this module adds, and its last statement.
HEADS = {
    "get": "@remote\ndef get(self, host):",
    "put": "@remote(raises=KeyError)\ndef put(self, host, value):",
    "step": "async def step(self, host):",
    "background": "async def background(self, host):",
}
RETURNS = {"get": "return self.value", "step": "return self.value"}
# The code that is an error without each of them.
USES = {"get": "Peer.get(", "put": "Peer.put(", "step": "self.step(", "background": ".background"}


def head_for(head: str, body: list[str]) -> str:
    """Return `head`, as that of an `async def` if `body` needs one."""
    needs_async = any("await " in line or "async with" in line for line in body)
    if needs_async and "async def" not in head:
        return head.replace("def ", "async def ", 1)
    return head


def draw_waits(seed: int, model: Model) -> None:
    """Perhaps add waits to `model`. It has its own dice, so other models stay as they are."""
    dice = Dice(f"waits {seed}")
    if model.has(*_EXCLUDED_BY) or not dice.chance(_SHARE):
        return
    model.features = sorted([*model.features, "waits"])
    others = [name for name in model.handlers if name != "work"]
    for name in ["work", *dice.some(others, 0, 1)]:
        for _ in range(dice.choice([1, 1, 2])):
            _insert(dice, model.handlers[name], _statement(dice, model))
    if dice.chance(0.3):
        model.handlers["background"] = [_caught(dice, _wait(dice, model)), dice.choice(_EFFECTS)]
        starter = dice.choice(["on_start", "work"])
        _insert(dice, model.handlers[starter], "host.start(self.background(host))")
        if dice.chance(0.6):
            canceller = dice.choice(["work", "ping"])
            _insert(dice, model.handlers[canceller], "host.cancel(self.background)")
    if model.mentions(USES["step"]):
        model.handlers["step"] = [_caught(dice, _wait(dice, model)), dice.choice(_EFFECTS)]
    _add_remote_methods(dice, model)


def _insert(dice: Dice, body: list[str], statement: str) -> None:
    # An action must choose before it has any effect.
    first = int(bool(body) and ("host.choose" in body[0] or "host.random" in body[0]))
    body.insert(dice.randint(first, len(body)), statement)


def _add_remote_methods(dice: Dice, model: Model) -> None:
    bodies = {"get": [], "put": [*dice.some([_REFUSAL], 0, 1), "self.value = value"]}
    for name, body in bodies.items():
        if model.mentions(USES[name]):
            if dice.chance(0.25):
                _insert(dice, body, _caught(dice, dice.choice(_PAUSES)))
            model.handlers[name] = body


def _statement(dice: Dice, model: Model) -> str:
    """Return a statement that waits, and that may await the method `step`."""
    [form] = dice.choices(["wait", "method", "gather", "lock", "loop"], [6, 1, 3, 2, 1])
    wait = _wait(dice, model)
    if form == "method":
        return "self.value = await self.step(host)"
    if form == "gather":
        options = [_call(dice, model, "Peer.get()"), _call(dice, model, "Peer.put(2)")]
        parts = dice.some([*options, "self.step(host)", "host.sleep(1)"], 2, 3)
        parts += dice.some(["return_exceptions=True"], 0, 1)
        wait = f"self.flag = 2 in await host.gather({', '.join(parts)})"
    if form == "lock":
        wait = _below("async with host.lock():", wait)
    if form == "loop":
        return _below("for _ in range(2):", _caught(dice, wait))
    return _caught(dice, wait)


def _wait(dice: Dice, model: Model) -> str:
    """Return statements that await the host once or twice."""
    quorum = dice.choice(["", ", quorum=1", ", quorum=lambda answers: 2 in answers.values()"])
    options = quorum + dice.choice(_CALL_OPTIONS)
    everyone = f"host.call_all([host.name, *host.peers], Peer.get(){options})"
    read = _call(dice, model, "Peer.get()")
    waits = [
        f"self.value = await {read}",
        f"await {_call(dice, model, 'Peer.put(1)')}",
        f"seen = await {read}\nawait {_call(dice, model, 'Peer.put(min(seen + 1, 2))')}",
        f"self.value = max((await {everyone}).values())",
        f"await host.call_all(host.peers, Peer.put(2){dice.choice(_CALL_OPTIONS)})",
        *dice.some(_PAUSES, 2, 2),
    ]
    return dice.choice(waits)


def _call(dice: Dice, model: Model, request: str) -> str:
    # The first of several peers would depend on their names.
    to = "host.name" if model.has("three") or dice.chance(0.15) else "host.peers[0]"
    return f"host.call({to}, {request}{dice.choice(_CALL_OPTIONS)})"


def _caught(dice: Dice, statement: str) -> str:
    """Return `statement`, nearly always with a handler for the exceptions of its waits."""
    if dice.chance(0.05):
        return statement
    clause = "except (TimeoutError, ConnectionError, KeyError):"
    text = f"{_below('try:', statement)}\n{_below(clause, dice.choice([*_EFFECTS, 'pass']))}"
    if dice.chance(0.15):
        text += f"\n{_below('finally:', dice.choice(_EFFECTS))}"
    return text


def _below(head: str, statement: str) -> str:
    return f"{head}\n{indent(statement, '    ')}"
