"""Draws the statements of a model's handlers and clients."""

from __future__ import annotations

from tests.generated.model import Dice, Model
from tests.generated.protocols import PROTOCOLS

_GROWTH = [
    "self.value += 1",
    "self.log.append(self.value)",
    "self.counts[self.value] = self.counts.get(self.value, 0) + 1",
]
_CAREFUL_SYNC = "try:\n    host.sync()\nexcept DiskFull:\n    self.flag = False"
_PICKS = ["self.value = host.choose([0, 2])", "self.flag = host.random.randint(0, 1) == 1"]


def draw_handlers(dice: Dice, model: Model) -> None:
    names = ["on_start", "work", "ping", "ack"]
    if model.has("timers"):
        names.append("tick")
    if model.has("clients") and not model.has("transactions"):
        names.append("write")
    if model.network == "tcp" and dice.chance(0.7):
        names.append("lost")
    for name in names:
        least = 0 if name in ("on_start", "write") else 1
        model.handlers[name] = dice.some(_statements(model, name), least, least + 1)
    _add_messages(dice, model)
    _add_timers(dice, model)
    _add_disk(dice, model)
    if model.has("parameters"):
        _insert(dice, model, "work", "self.value = amount")
    if model.has("grows"):
        _insert(dice, model, dice.choice(["work", "ping"]), dice.choice(_GROWTH))
    if model.has("raises"):
        test = dice.choice(["self.value == 2", "self.flag", "self.value and not self.turns"])
        statement = f'if {test}:\n    raise ValueError("unexpected")'
        _insert(dice, model, dice.choice(names[1:]), statement)
    if model.has("choose"):  # An action must choose before it has any effect.
        model.handlers[dice.choice(names)].insert(0, dice.choice(_PICKS))


def _insert(dice: Dice, model: Model, handler: str, statement: str) -> None:
    body = model.handlers[handler]
    body.insert(dice.randint(0, len(body)), statement)


def _statements(model: Model, handler: str) -> list[str]:
    """Return the statements that `handler` may have. They give each field only a few values."""
    found = ["self.value = min(self.value + 1, 2)"] * 2
    found += ["self.flag = True", "self.flag = not self.flag"]
    found += ["if len(self.log) < 2:\n    self.log.append(self.value)"]
    if handler in ("ping", "ack"):
        found += ["self.value = max(self.value, got.value)", "self.value = got.value"]
    if model.has("clock"):
        found += ["self.flag = host.now_seconds > 1.5"] * 2
    if model.has("adopt"):
        found += ["self.value = self.dial.turn()"] * 3
    if model.has("prints"):
        found += ['print("value", self.value)']
    if model.has("connect"):
        return found
    if model.has("timers") and handler != "tick":
        found += ['host.set_timer("tick", seconds=1)', 'host.cancel_timer("tick")']
    if model.network == "tcp" and handler in ("ping", "ack"):
        found += ["host.disconnect(sender)", "self.flag = host.connection > 1"]
    if handler == "on_start" and model.faults.keys() & {"tears", "rots", "misdirects"}:
        found += ["self.flag = bool(host.torn or host.damaged)"] * 3
    return found


def _add_messages(dice: Dice, model: Model) -> None:
    senders = ["on_start", "work", "work", "work"]
    if model.has("endless"):
        senders += ["tick", "tick"]
    if "write" in model.handlers:
        senders.append("write")
        _insert(dice, model, "write", "self.value = got.value")
        if not model.has("connect"):
            _insert(dice, model, "write", "host.respond(None)")
    _insert(dice, model, dice.choice(senders), "host.broadcast(Ping(self.value))")
    if dice.chance(0.6):
        _insert(dice, model, "ping", "host.reply(Ack(self.value))")
    if model.has("self_send"):
        _insert(dice, model, "work", "host.send(host.name, Ack(self.value))")
    if model.has("store"):
        _insert(dice, model, dice.choice(senders), 'host.send("store", Save(self.value))')


def _add_timers(dice: Dice, model: Model) -> None:
    if model.has("timers") and not model.has("connect"):
        delay = dice.choice(["", ", seconds=0.5", ", seconds=2", ", seconds=(1, 2)"])
        statement = f'host.set_timer("tick"{delay})'
        _insert(dice, model, dice.choice(["on_start", "work"]), statement)
        if model.has("endless"):
            _insert(dice, model, "tick", statement)
    if model.has("timer_data"):
        model.handlers["later"] = ["self.value = data"]
        statement = 'host.set_timer("later", self.value, seconds=1)'
        _insert(dice, model, dice.choice(["work", "ping"]), statement)


def _add_disk(dice: Dice, model: Model) -> None:
    if not model.has("disk"):
        return
    model.durable = sorted(dice.some(["value", "flag", "log", "turns"], 1, 4))
    for name in dice.some(list(model.handlers) * 2, 1, 4):
        is_careful = "fills" in model.faults and dice.chance(0.4)
        _insert(dice, model, name, _CAREFUL_SYNC if is_careful else "host.sync()")
    if "crashes" in model.faults and dice.chance(0.25):  # A crash point inside each start.
        model.durable = sorted({*model.durable, "flag"})
        model.handlers["on_start"][:0] = ["self.flag = True", "host.sync()"]


def draw_scripts(dice: Dice, model: Model) -> None:
    if model.protocol and PROTOCOLS[model.protocol].script:
        model.scripts["user"] = list(PROTOCOLS[model.protocol].script)
    if model.has("clients"):
        model.scripts["user"] = _script(dice, model, 1)
    if model.has("two_clients"):
        model.scripts["guest"] = dice.some(_script(dice, model, 2), 1, 2)


def _script(dice: Dice, model: Model, value: int) -> list[str]:
    write = f"Write({value})"
    read = "Read()"
    if model.has("transactions"):
        write = f'Transact((("r", "x", None), ("append", "x", {value})))'
        read = 'Transact((("r", "x", None),))'
    timeout = dice.choice(["", ", timeout=1.0"])
    server = dice.choice(['"a"', '"a"', '"b"', '(yield choose(["a", "b"]))'])
    script = [f'yield call("a", {write}{timeout})', f"yield call({server}, {read}{timeout})"]
    if dice.chance(0.25):
        script.insert(1, "yield sleep(0.5)")
    return script
