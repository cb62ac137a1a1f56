"""Writes the model file of a design, which uses only the public API."""

from __future__ import annotations

from dataclasses import dataclass, field
from textwrap import indent

from tests.generated.finite.design import DELETE, ENDLESS, OWN_NODES, Design, Writer

# The bound of a search in which replicas gossip without waiting.
IN_FLIGHT_MAX = 2
GOALS = {
    "agree": "len(values(world)) == 1",
    "all_written": "EMPTY not in values(world)",
    "b_written": 'world["b"].value != EMPTY',
    "settled": "len(values(world)) == 1 and EMPTY not in values(world)",
}
_IS_MARKED = "any(node.is_marked for node in world.nodes(Base))"
# The assumed step marks its node. `ITEM` is the value that the item 2 writes.
ASSUMPTIONS = {
    "never": f"not {_IS_MARKED}",
    "after_drops": f'not {_IS_MARKED} or world.faults_left["drops"] == 0',
    "value": 'world["b"].value != ITEM',
    "few_in_flight": "sum(sent.target in REPLICAS for sent in world.in_flight) <= 2",
}
_MERGES = {
    "set": "self.value | other",
    "max": "max(self.value, other)",
    "first": "self.value or other",
    "last": "other",
}
_FAIR = {"repairs": 'weakly_fair("restart", "heal", "mend")', "synchrony": "eventual_synchrony()"}
_HEAD = '''\
"""{about}"""

from happysim import *
from happysim.invariants import converges
from happysim.networks import ordered, unordered
from happysim.proofs import state_sets

REPLICAS = {replicas}
EMPTY = {empty}'''
_BASE = "class Base(Node):\n    is_marked: bool = durable(False)"
_VALUES = "return {node.value for node in world.nodes(Replica) if node.is_up}"


@dataclass
class _Class:
    """The code of the class of nodes `name`. `starts` are the statements of its `on_start`."""

    name: str
    design: Design
    is_client: bool = False
    fields: list[str] = field(default_factory=list)
    starts: list[str] = field(default_factory=list)
    methods: list[str] = field(default_factory=list)

    def add_method(self, head: str, body: list[str]) -> None:
        self.methods += ["", _block(head, body)]

    def add_handler(self, message: str, body: list[str]) -> None:
        head = f"@on({message})\ndef on_{message.lower()}(self, host, sender, message)"
        self.add_method(head, body)

    def add_step(
        self, name: str, step: str, nodes: list[str], guards: list[str], body: list[str]
    ) -> None:
        """Add an action, a timer, a loop or a part of `on_start`, to run `body` at `nodes`."""
        place = "False" if name == self.design.removed_step else f"self.name in {nodes}"
        mark = ["self.is_marked = True"] if name == self.design.assumed_step else []
        condition = " and ".join([place, *guards])
        head = f"def {name}(self, host)"
        if step == "action":
            self.add_method(f"@action(when=lambda self: {condition})\n{head}", mark + body)
        elif step == "sleep":
            self.starts.append(_block(f"if {place}", [f"host.start(self.{name}(host))"]))
            loop = _block(f"while {' and '.join(guards)}", ["await host.sleep(1)", *body])
            self.add_method(f"async {head}", [loop])
        elif step == "start":
            self.starts.append(_block(f"if {condition}", body))
        else:
            set_timer = f'host.set_timer("{name}", seconds=1)'
            self.starts.append(_block(f"if {place}", [set_timer]))
            if guards:
                body = [_block(f"if {' and '.join(guards)}", body)]
            self.add_method(f'@on.timer("{name}")\n{head}', [*mark, *body, set_timer])

    def text(self) -> str:
        on_start = ["", _block("def on_start(self, host)", self.starts)] if self.starts else []
        bases = "Base, client=True" if self.is_client else "Base"
        return _block(f"class {self.name}({bases})", self.fields + on_start + self.methods)


def source(design: Design) -> str:
    empty = _value(design, DELETE)
    parts = [_HEAD.format(about=design.about, replicas=design.replicas, empty=empty)]
    parts += _messages(design)
    parts += [_BASE, _replica(design)]
    if writers := _client_writers(design):
        client = _Class("Client", design)
        _add_writers(client, writers)
        parts.append(client.text())
    parts += [_client_node(design, it) for it in design.writers if it.step in OWN_NODES]
    parts += [_script(design, writer) for writer in _scripts(design)]
    parts += [_scenario(design), *_claims(design)]
    return "\n\n\n".join(parts) + "\n"


def _block(head: str, body: list[str]) -> str:
    return f"{head}:\n" + indent("\n".join(body), "    ")


def _value(design: Design, item: int) -> str:
    if design.data != "set":
        return str(item)
    return "frozenset()" if item == DELETE else f"frozenset({{{item}}})"


def _scripts(design: Design) -> list[Writer]:
    return [writer for writer in design.writers if writer.step == "script"]


def _client_writers(design: Design) -> list[Writer]:
    """Return the writers of the node "client", which is not a replica."""
    writers = [writer for writer in design.writers if writer.at == ["client"]]
    return [writer for writer in writers if writer.step != "script"]


def _sends_writes(design: Design) -> bool:
    return any(writer.to and writer.step not in ("script", "calls") for writer in design.writers)


def _messages(design: Design) -> list[str]:
    fields = {"Update": ["value: object"]}
    if _scripts(design):
        fields["Request"] = ["value: object"]
    if _sends_writes(design):
        fields["Write"] = ["value: object", "writer: str"]
        fields["Done"] = ["writer: str"]
    if design.sync:
        fields["Ask"] = ["value: object"]
        fields["Answer"] = ["value: object"]
    return [_block(f"@message\nclass {name}", body) for name, body in fields.items()]


def _to_others(message: str) -> str:
    send = _block("if name != self.name", [f"host.send(name, {message})"])
    return _block("for name in REPLICAS", [send])


def _replica(design: Design) -> str:
    replica = _Class("Replica", design)
    replica.fields.append(f"value: object = {'durable(EMPTY)' if design.is_durable else 'EMPTY'}")
    merge = [f"self.value = {_MERGES[design.data]}"]
    if design.clock_reader == "handler":
        merge.insert(0, "assert host.now_seconds >= 0")
    replica.add_method("def merge(self, host, other)", merge)
    delete = _block("if value == EMPTY", ["self.value = EMPTY"])
    replica.add_method("def apply(self, host, value)", ["self.merge(host, value)", delete])
    write = ["self.apply(host, value)"]
    if design.pushes:
        push = _block("if self.value != before", [_to_others("Update(value)")])
        write = ["before = self.value", *write, push]
    replica.add_method("def write(self, host, value)", write)
    if design.applies_later:
        replica.add_method("async def apply_later(self, host, value)", ["self.apply(host, value)"])
        replica.add_handler("Update", ["host.start(self.apply_later(host, message.value))"])
    else:
        replica.add_handler("Update", ["self.apply(host, message.value)"])
    if any(writer.step == "calls" for writer in design.writers):
        replica.add_method("@remote\ndef put(self, host, value)", ["self.write(host, value)"])
    if _scripts(design):
        replica.add_handler("Request", ["self.write(host, message.value)", "host.respond(None)"])
    if _sends_writes(design):
        done = _block("if message.writer", ["host.reply(Done(message.writer))"])
        replica.add_handler("Write", ["self.write(host, message.value)", done])
    if design.sync:
        _add_sync(replica)
    _add_writers(replica, [writer for writer in design.writers if writer.at[0] in design.replicas])
    return replica.text()


def _add_sync(replica: _Class) -> None:
    design = replica.design
    merge = "self.merge(host, message.value)"
    if design.gossips_freely:
        replica.add_step("sync", design.sync, design.replicas, [], [_to_others("Ask(self.value)")])
        replica.add_handler("Ask", [merge])
        return
    replica.add_handler("Ask", [merge, "host.reply(Answer(self.value))"])
    if design.sync == "start":
        replica.fields.append("has_started: bool = durable(False)")
        replica.starts.append(_block("if self.has_started", [_to_others("Ask(self.value)")]))
        replica.starts.append("self.has_started = True")
        replica.add_handler("Answer", [merge])
        return
    replica.fields.append("asked: int = 0")
    body = ["self.asked += 1", 'host.send("b", Ask(self.value))']
    replica.add_step("sync", design.sync, ["a"], [f"self.asked < {design.window}"], body)
    replica.add_handler("Answer", [merge, "self.asked = max(0, self.asked - 1)"])


def _add_writers(kind: _Class, writers: list[Writer]) -> None:
    on_done = []
    for writer in writers:
        value = _value(kind.design, writer.item)
        guards = []
        body = []
        waiting = ""
        if writer.times != ENDLESS:
            kind.fields.append(f"{writer.name}_count: int = durable(0)")
            guards.append(f"self.{writer.name}_count < {writer.times}")
            body.append(f"self.{writer.name}_count += 1")
        elif writer.to:
            # It waits for the answers, which bounds the messages in flight.
            waiting = writer.name
            count = f"self.{waiting}_unanswered"
            kind.fields.append(f"{waiting}_unanswered: int = 0")
            guards.append(f"{count} == 0")
            body.append(f"{count} = {len(writer.to)}")
            answered = f"{count} = max(0, {count} - 1)"
            on_done.append(_block(f'if message.writer == "{waiting}"', [answered]))
        write = [f'host.send("{target}", Write({value}, "{waiting}"))' for target in writer.to]
        write = write or [f"self.write(host, {value})"]
        if writer.is_delayed:
            kind.add_method(f"async def {writer.name}_later(self, host)", write)
            write = [f"host.start(self.{writer.name}_later(host))"]
        body += write
        kind.add_step(writer.name, writer.step, writer.at, guards, body)
    if on_done:
        kind.add_handler("Done", on_done)


def _client_node(design: Design, writer: Writer) -> str:
    """Return the class of a node that sends each write once the previous one is answered."""
    value = _value(design, writer.item)
    node = _Class(writer.name.title(), design, is_client=writer.is_declared)
    if writer.step == "calls":
        loop = "while True" if writer.times == ENDLESS else f"for _ in range({writer.times})"
        calls = [f'await host.call("{target}", Replica.put({value}))' for target in writer.to]
        node.add_method("async def on_start(self, host)", [_block(loop, calls)])
        return node.text()
    node.fields.append(f"targets: tuple = {tuple(writer.to * max(writer.times, 1))}")
    rest = "self.targets[1:] + self.targets[:1]" if writer.times == ENDLESS else "self.targets[1:]"
    send = [f'host.send(self.targets[0], Write({value}, "next"))', f"self.targets = {rest}"]
    node.add_method("def send_next(self, host)", [_block("if self.targets", send)])
    node.starts.append("self.send_next(host)")
    node.add_handler("Done", ["self.send_next(host)"])
    return node.text()


def _script(design: Design, writer: Writer) -> str:
    value = _value(design, writer.item)
    calls = [f'yield call("{target}", Request({value}))' for target in writer.to]
    return _block(f"def {writer.name}()", [_block(f"for _ in range({writer.times})", calls)])


def _scenario(design: Design) -> str:
    nodes = ["*map(Replica, REPLICAS)"]
    if _client_writers(design):
        nodes.append('Client("client")')
    nodes += [f'{name.title()}("{name}")' for name in design.client_nodes]
    nodes += [f'Script("{writer.name}", {writer.name})' for writer in _scripts(design)]
    faults = [f"{name}={budget}" for name, budget in design.faults.items()]
    if "crashes" in design.faults:
        faults.append("crashable=tuple(REPLICAS)")
    network = f"{design.network}()" if design.loses else "unordered(loses=False)"
    options = [f"network={network}", f"faults=Faults({', '.join(faults)})"]
    if design.timing:
        limits = ", ".join(f"{name}={value}" for name, value in design.timing.items())
        options.append(f"timing=Timing({limits})")
    if design.sync == "action":
        options.append('allows=["repairs:sync"]')
    text = _block("def cluster()", [f"return World.of({', '.join(nodes + options)})"])
    if design.strategy:
        text = f"@bounded(by={design.strategy}())\n{text}"
    elif design.gossips_freely:
        text = f"@bounded(within=lambda world: len(world.in_flight) <= {IN_FLIGHT_MAX})\n{text}"
    if not design.assumption:
        return text
    condition = ASSUMPTIONS[design.assumption].replace("ITEM", _value(design, 2))
    function = _block("def is_possible(world)", [f"return {condition}"])
    return f"{function}\n\n\n@bounded(assuming=is_possible)\n{text}"


def _claims(design: Design) -> list[str]:
    parts = [_block("def values(world)", [_VALUES])]
    for kind, goal in design.claims.items():
        if kind == "converges":
            updates = design.updates or None
            parts.append(f'my_converges = converges(cluster, value="value", updates={updates})')
            parts.append('my_unnamed = converges(cluster, value="value")')
            if len(design.updates) > 1:
                arguments = f'cluster, value="value", updates="{design.updates[0]}"'
                parts.append(f"my_partly_named = converges({arguments})")
        elif kind == "always":
            parts.append(_invariant(design, goal))
        else:
            parts.append(_block(f"def goal_of_{kind}(world)", [f"return {GOALS[goal]}"]))
            head = f"@{kind}({_arguments(design, kind)})\ndef my_{kind}(world)"
            parts.append(_block(head, [f"return goal_of_{kind}(world)"]))
    return parts


def _invariant(design: Design, forbidden: str) -> str:
    condition = f"[world[name].value for name in REPLICAS] != {forbidden}"
    if design.clock_reader == "property":
        condition = f"world.now_seconds < 0 or {condition}"
    return _block("@always(cluster)\ndef my_always(world)", [f"return {condition}"])


def _arguments(design: Design, kind: str) -> str:
    if kind != "eventually" or not design.fair:
        return "cluster"
    rules = [_FAIR.get(rule, f'unfair("{rule}")') for rule in design.fair]
    return f"cluster, fair=[{', '.join(rules)}]"
