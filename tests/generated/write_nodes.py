"""Writes a model's classes: as nodes, as connected objects, or as a shipped protocol.

Each form has the class `Peer`, and the function `peers`, through which properties read its fields.
"""

from __future__ import annotations

from textwrap import indent

from tests.generated import draw_waits
from tests.generated.model import Model
from tests.generated.protocols import PROTOCOLS

# The type and the initial value of each field.
_FIELDS = {
    "value": ("int", "0"),
    "flag": ("bool", "False"),
    "log": ("list[int]", "[]"),
    "turns": ("int", "0"),
}
_OPTIONAL_FIELDS = {
    "done": ("int", "0"),
    "boots": ("int", "0"),
    "busy": ("bool", "False"),
    "counts": ("dict[int, int]", "{}"),
}
_HEADS = {
    "on_start": "def on_start(self, host):",
    "ping": "@on(Ping)\ndef ping(self, host, sender, got):",
    "ack": "@on(Ack)\ndef ack(self, host, sender, got):",
    "tick": '@on.timer("tick")\ndef tick(self, host):',
    "later": '@on.timer("later")\ndef later(self, host, data):',
    "write": "@on(Write)\ndef write(self, host, sender, got):",
    "read": "@on(Read)\ndef read(self, host, sender, got):",
    "lost": "@on(Disconnected)\ndef lost(self, host, sender, notice):",
    "spin": "@action\ndef spin(self, host):",
}
_CONNECTED_PARAMETERS = {
    "ping": ", sender, got",
    "ack": ", sender, got",
    "write": ", got",
    "lost": ", peer",
}
# What a connected object writes in place of a node's calls.
_WITHOUT_HOST = {
    "host.reply(": "self.send(sender, ",
    "host.choose": "random.choice",
    "host.random": "random",
    "host.now_seconds": "time.monotonic() % 3",
    "host.": "self.",
}
_DIAL = """class Dial:
    def __init__(self):
        self.position = 0

    def turn(self):
        self.position = (self.position + 1) % 3
        return self.position"""
_STORE = """class Store(Node):
    highest: int = durable(0)

    @on(Save)
    def save(self, host, sender, got):
        self.highest = max(self.highest, got.value)
        host.reply(Ack(self.highest))"""
_NEW_PEER = """class NewPeer(Peer):
    version: int = durable(2)

    def ping(self, host, sender, got):
        self.value = self.version"""
_TRANSACT = """@on(Transact)
def transact(self, host, sender, got):
    read = ("r", "x", self.items)
    appends = got.operations[1:]
    self.items += tuple(item for _, _, item in appends if item not in self.items)
    host.respond((read, *appends))"""


def block(head: str, lines: list[str], gap: str = "\n") -> str:
    return f"{head}\n{indent(gap.join(lines) or 'pass', '    ')}"


def keywords(options: dict[str, str]) -> str:
    return ", ".join(f"{name}={value}" for name, value in options.items())


def node_sources(model: Model) -> list[str]:
    if model.protocol:
        return _shipped(model)
    parts = [_message("Ping"), _message("Ack")]
    if model.has("store"):
        parts += [_message("Save"), _STORE]
    return parts + (_connected(model) if model.has("connect") else _plain(model))


def _message(name: str) -> str:
    return f"@message\nclass {name}:\n    value: int"


def _peers(expression: str) -> str:
    return block("def peers(world):", [f"return {expression}"])


def _amount(model: Model) -> str:
    return ", amount" if model.has("parameters") else ""


def _work_head(model: Model, state: str) -> str:
    guards = []
    if not model.has("grows"):
        guards.append(f"not {state}.turns")
    if model.has("one_worker"):
        guards.append('self.name == "a"')
    options = {}
    if model.has("parameters"):
        options["over"] = "[1, 2]"
    if guards:
        options["when"] = f"lambda self: {' and '.join(guards)}"
    decorator = f"@action({keywords(options)})" if options else "@action"
    return f"{decorator}\ndef work(self, host{_amount(model)}):"


def _fields(model: Model) -> dict[str, tuple[str, str]]:
    fields = dict(_FIELDS)
    for name, form in _OPTIONAL_FIELDS.items():
        if model.mentions(f".{name}") or name in model.durable:
            fields[name] = form
    if model.has("transactions"):
        fields["items"] = ("tuple[int, ...]", "()")
    if model.has("unread"):
        return {"unread": ("int", "7")} | fields
    return fields


def _bodies(model: Model) -> dict[str, list[str]]:
    bodies = dict(model.handlers)
    if "work" in bodies:
        bodies["work"] = ["self.turns = 1", *bodies["work"]]
    if model.has("spins"):
        bodies["spin"] = ["self.flag = not self.flag"]
    return bodies


def _plain(model: Model) -> list[str]:
    fields = []
    for name, (kind, first) in _fields(model).items():
        # Initial states may differ only in what a crash does not reset.
        is_durable = name in model.durable or (name == "value" and model.has("starts"))
        default = f"durable({first})" if is_durable else first
        fields.append(f"{name}: {kind} = {default}")
    parts = []
    if model.has("adopt"):
        parts.append(_DIAL)
        fields.append("dial: Dial = adopt(Dial())")
    bodies = _bodies(model)
    if model.mentions("n.lives"):
        fields.append("lives: int = ghost(0)")
        bodies["on_start"] = ["self.lives += 1", *bodies.get("on_start", [])]
    if "write" in bodies:
        bodies["read"] = ["host.respond(self.value or None)"]
    heads = _HEADS | draw_waits.HEADS | {"work": _work_head(model, "self")}
    for name in bodies.keys() & draw_waits.RETURNS.keys():
        bodies[name] = [*bodies[name], draw_waits.RETURNS[name]]
    methods = [block(draw_waits.head_for(heads[name], body), body) for name, body in bodies.items()]
    if model.has("transactions"):
        methods.append(_TRANSACT)
    parts.append(block("class Peer(Node):", ["\n".join(fields), *methods], "\n\n"))
    if model.has("upgrade"):
        parts.append(_NEW_PEER)
    return [*parts, _peers("world.nodes(Peer)")]


def _core(model: Model) -> str:
    callbacks = ["send", "broadcast"]
    if model.durable:
        callbacks.append("sync")
    fields = [f"self.{name} = {name}" for name in callbacks]
    fields += [f"self.{name} = {first}" for name, (_, first) in _fields(model).items()]
    dispatch = ["handle = self.ping if isinstance(got, Ping) else self.ack", "handle(sender, got)"]
    methods = [
        block(f"def __init__(self, name, {', '.join(callbacks)}):", fields),
        block("def receive(self, sender, got):", dispatch),
    ]
    parameters = _CONNECTED_PARAMETERS | {"work": _amount(model)}
    for name, body in _bodies(model).items():
        methods.append(block(f"def {name}(self{parameters.get(name, '')}):", body))
    core = block("class Core:", methods, "\n\n")
    for old, new in _WITHOUT_HOST.items():
        core = core.replace(old, new)
    return core


def _connected(model: Model) -> list[str]:
    options = {"receive": '"receive"', "start": '"on_start"'}
    if model.durable:
        options["durable"] = repr(model.durable)
    if "tick" in model.handlers:
        options["timeouts"] = '[Timeout("tick", when=lambda it: it.value < 2, seconds=1)]'
    if model.has("spins"):
        options["tick"] = '"spin"'
        options["seconds"] = "1"
    if "lost" in model.handlers:
        options["disconnected"] = '"lost"'
    methods = []
    if "work" in model.handlers:
        body = [f'self.call("work"{_amount(model)})']
        methods.append(block(_work_head(model, "self.impl"), body))
    if "write" in model.handlers:
        methods.append(block(_HEADS["write"], ['self.call("write", got)', "host.respond(None)"]))
        methods.append(block(_HEADS["read"], ["host.respond(self.impl.value or None)"]))
    if model.has("store"):
        methods.append("def send_elsewhere(self, host, to, message):\n    host.send(to, message)")
    peer = block(f"class Peer(connect(Core, {keywords(options)})):", methods, "\n\n")
    return [_core(model), peer, _peers("[n.impl for n in world.nodes(Peer) if n.is_up]")]


def _shipped(model: Model) -> list[str]:
    protocol = PROTOCOLS[model.protocol]
    fields = ["unread: int = 7"] if model.has("unread") else []
    summary = f"SimpleNamespace(value={protocol.value}, flag={protocol.flag})"
    return [
        block(f"class Peer({model.protocol}):", fields),
        _peers(f"[{summary} for n in world.nodes(Peer) if n.is_up]"),
    ]
