"""Random protocols with clients, faults and state constraints, each made from a seed.

A node's rules are text, such as `timer a: send n1 x, set, go b; x b: count`. In phase `a` its timer
sends the message `x` to `n1`, is set again, and leads to phase `b`. There, an `x` is counted. Any
cause without a rule is ignored. Every node has finitely many local states.
"""

from __future__ import annotations

from collections.abc import Callable, Generator
from functools import lru_cache
from random import Random
from typing import Any, NamedTuple

from happysim import (
    Faults,
    Host,
    Node,
    Script,
    World,
    action,
    call,
    duplicating,
    durable,
    ghost,
    message,
    on,
    post,
    unlimited,
    unordered,
)
from happysim.networks import Disconnected
from happysim.objects import Read, Write

PHASES, KINDS = "abcd", "xyz"
COUNT_MAX, LOG_MAX = 3, 2
# What a property can read of a node.
FIELDS = "phase", "count", "kept", "log", "is_up", "timers"
Condition = Callable[[World], bool]


@message
class Signal:
    kind: str
    value: int = 0


@lru_cache(maxsize=8)
def _parsed(rules: str) -> dict[str, list[list[str]]]:
    pairs = (rule.split(": ") for rule in rules.split("; ") if rule)
    return {cause: [each.split() for each in effect.split(", ")] for cause, effect in pairs}


class Phased(Node):
    """Follows its `rules`, and is a register for clients."""

    rules: str
    phase: str = "a"
    count: int = 0
    kept: int = durable(0)
    log: list[int] = durable([])
    # It makes one call of its own, which a crash abandons.
    has_called: bool = ghost(False)
    is_calling: bool = False

    def on_start(self, host: Host) -> None:
        self._react(host, "restart" if self.kept or self.log else "start")

    @on.timer("timer")
    def fire(self, host: Host) -> None:
        self._react(host, "timer")

    @action(when=lambda self: f"act {self.phase}" in _parsed(self.rules))
    def act(self, host: Host) -> None:
        self._react(host, "act")

    @on(Signal)
    def receive(self, host: Host, sender: str, signal: Signal) -> None:
        self._react(host, signal.kind, sender, signal.value)

    @on(Write)
    def write(self, host: Host, sender: str, write: Write) -> None:
        self.kept = write.value
        host.respond(None)
        self._react(host, "write")

    @on(Read)
    def read(self, host: Host, sender: str, read: Read) -> None:
        host.respond(self.kept)

    def _react(self, host: Host, cause: str, sender: str = "", value: int = 0) -> None:
        for word, *arguments in _parsed(self.rules).get(f"{cause} {self.phase}", ()):
            if word == "if" and not getattr(self, arguments[0]):
                return
            if word == "after" and self.count < int(arguments[0]):
                return
            self._change_fields(host, word, arguments, value)
            self._use_host(host, word, arguments, sender)

    def _change_fields(self, host: Host, word: str, arguments: list[str], value: int) -> None:
        if word == "go":
            self.phase = host.choose(arguments)
        elif word == "count":
            self.count = min(self.count + 1, COUNT_MAX)
        elif word == "keep":
            self.kept = int(arguments[0])
        elif word == "copy":
            self.kept = value
        elif word == "merge":
            self.kept = max(self.kept, value)
        elif word == "append" and len(self.log) < LOG_MAX:
            self.log.append(self.count)
        elif word == "raise":
            raise ValueError("a rule raises")

    def _use_host(self, host: Host, word: str, arguments: list[str], sender: str) -> None:
        if word == "record":
            self._record(host)
        elif word == "sync":
            host.sync()
        elif word == "set":
            host.set_timer("timer")
        elif word == "cancel":
            host.cancel_timer("timer")
        else:
            self._use_network(host, word, arguments, sender)

    def _use_network(self, host: Host, word: str, arguments: list[str], sender: str) -> None:
        if word == "push":
            host.send(arguments[0], Signal(arguments[1], self.kept))
        elif word == "answer":
            host.reply(Signal(arguments[0], self.kept))
        elif word == "send":
            host.send(arguments[0], Signal(arguments[1]))
        elif word == "tell":
            host.broadcast(Signal(arguments[0], self.kept))
        elif word == "reply" and sender in host.peers:
            host.reply(Signal(arguments[0]))

    def _record(self, host: Host) -> None:
        if self.is_calling:
            host.complete(self.kept)
        elif not self.has_called:
            host.invoke(Read())
        self.is_calling, self.has_called = not self.has_called, True


class Connected(Phased):
    """Can also close a connection of `tcp()`, and has the cause `lost` for the end of one."""

    @on(Disconnected)
    def lose(self, host: Host, sender: str, notice: Disconnected) -> None:
        self._react(host, "lost")

    def _use_network(self, host: Host, word: str, arguments: list[str], sender: str) -> None:
        if word == "close":
            host.disconnect(arguments[0])
        super()._use_network(host, word, arguments, sender)


class Upgraded(Phased):
    """What the first node may restart as."""

    rules: str = "restart a: tell x; x a: count, append; y a: keep 7, go b"


def client(requests: tuple[tuple[str, str], ...]) -> Generator[Any, Any, None]:
    """Make each of `requests`, which are pairs of a word and a node."""
    for word, node in requests:
        if word == "post":
            yield post(node, Signal("x"))
        elif word == "read":
            yield call(node, Read())
        else:
            yield call(node, Write(1), timeout=1 if word == "try" else None)


class Protocol(NamedTuple):
    """The `rules` of each node, the requests of each of the `clients`, and the rest of a scenario.

    Attributes:
        within: An expression of `world`, or "". So is `assuming`.
        other_starts: For each further initial state, the indexes of the choices that lead to it.
        kind: The class of the nodes.
        fields: What the properties read of a node.
        is_replicated: Whether `kept` is meant to converge.
    """

    rules: tuple[str, ...]
    clients: tuple[tuple[tuple[str, str], ...], ...] = ()
    faults: Faults = Faults()
    network: Callable[[], Any] = unordered
    within: str = ""
    assuming: str = ""
    other_starts: tuple[tuple[int, ...], ...] = ()
    kind: type[Node] = Phased
    fields: tuple[str, ...] = FIELDS
    is_replicated: bool = False

    @property
    def has_history(self) -> bool:
        return bool(self.clients) or any("record" in each for each in self.rules)

    def scenario(self) -> Callable[[], dict[str, World]]:
        """Return a new scenario, which shares no cached step with an earlier one."""

        def phased() -> dict[str, World]:
            first = World.of(
                *[self.kind(f"n{at}", each) for at, each in enumerate(self.rules)],
                *[Script(f"c{at}", client, each) for at, each in enumerate(self.clients)],
                faults=self.faults,
                network=self.network(),
            )
            others = {f"after {each}": _after(first, each) for each in self.other_starts}
            return {"first": first} | others

        return phased


def _after(world: World, indexes: tuple[int, ...]) -> World:
    for index in indexes:
        worlds = [after for _, after in world.steps() if not (after.partition or after.cut_links)]
        world = worlds[index % len(worlds)] if worlds else world
    return world


def condition(expression: str) -> Condition | None:
    """Return the function of `world` that evaluates `expression`, or None if that is empty."""
    return eval(f"lambda world: {expression}") if expression else None


def random_protocol(seed: int) -> Protocol:
    """Return the protocol with this `seed`."""
    random = Random(seed)
    names = [f"n{at}" for at in range(random.choice([2, 2, 2, 3, 3, 4]))]
    clients = tuple(_requests(random, names) for _ in range(random.choice([0, 0, 0, 1, 1, 2])))
    style = _Style(
        names=names,
        phases=PHASES[: random.choice([3, 4] if len(names) == 2 else [2, 3])],
        kinds=KINDS[: random.choice([1, 2, 2, 3])],
        resends=random.choice([0, 0, 0.3]),
        records=random.choice([0] * 7 + [0.3]),
        raises=random.choice([0] * 7 + [0.4]),
        density=1.2 / (len(names) + len(clients) / 2),
    )
    return Protocol(
        rules=tuple(_rules(random, style, is_first=each == "n0") for each in names),
        clients=clients,
        faults=_faults(random, names),
        network=duplicating if random.random() < 0.2 else unordered,
        within=random_constraint(random, names) if random.random() < 0.5 else "",
        assuming=random_constraint(random, names) if random.random() < 0.12 else "",
        other_starts=tuple(
            tuple(random.randrange(60) for _ in range(random.randint(1, 4)))
            for _ in range(random.choice([0, 0, 0, 0, 1, 2]))
        ),
    )


class _Style(NamedTuple):
    """The probabilities that a rule `resends`, `records`, `raises`, and exists (`density`)."""

    names: list[str]
    phases: str
    kinds: str
    resends: float
    records: float
    raises: float
    density: float


def _requests(random: Random, names: list[str]) -> tuple[tuple[str, str], ...]:
    words = random.choices(
        ["read", "read", "write", "write", "try", "post"], k=random.randint(1, 2)
    )
    return tuple((word, random.choice(names[:2])) for word in words)


def _send(random: Random, style: _Style, cause: str) -> str:
    kind = random.choice(style.kinds)
    one = f"send {random.choice(style.names)} {kind}"
    back = f"reply {kind}" if cause in KINDS else one
    return random.choice([one, one, back, back, f"tell {kind}", f"{one}, {one}"])


def _effect(random: Random, style: _Style, cause: str, phase: str) -> str:
    changes = ["count", "count", "keep 1", "keep 7", "copy", "append", "sync", "set", "cancel"]
    words = random.sample(changes, random.choice([0, 1, 1, 2]))
    words += ["record"] * (random.random() < style.records)
    later = style.phases[style.phases.index(phase) + 1 :]
    if random.random() < style.raises and phase != "a":
        return random.choice(["raise", "if count, raise", "if kept, raise"])
    if cause in style.kinds[:-1] and random.random() < 0.2:
        # It changes nothing, and so sends once for each copy that arrives.
        return f"{random.choice(['reply', 'tell'])} {style.kinds[-1]}"
    if random.random() < style.resends:
        # It stays in its phase or goes back, so it can send again and again.
        go = random.choice([phase, phase, style.phases[0]])
        return ", ".join(
            [_send(random, style, cause), *words[:1], *["set"] * (cause == "timer"), f"go {go}"]
        )
    if later and random.random() < 0.75:
        words += [_send(random, style, cause) for _ in range(random.choice([0, 1, 1, 1, 2]))]
        words.append(f"go {' '.join(random.sample(later, random.randint(1, len(later[:2]))))}")
        random.shuffle(words)
    elif random.random() < 0.15:
        words.append(f"go {random.choice(style.phases)}")
    guard = random.choice([[]] * 9 + [["if kept"], ["if count"]])
    return ", ".join([*guard, *(words or ["count"])])


def _rules(random: Random, style: _Style, is_first: bool) -> str:
    rules = {}
    for phase in style.phases:
        for cause in (*style.kinds, "timer", "act"):
            if random.random() < style.density * (1.3 if cause in KINDS else 0.6):
                rules[f"{cause} {phase}"] = _effect(random, style, cause, phase)
    if random.random() < 0.3:
        rules |= {f"{style.kinds[-1]} {phase}": "count" for phase in style.phases}
    rules["start a"] = random.choice(
        ["set", "set", "cancel", _send(random, style, "start"), "go a b"]
    )
    rules["restart a"] = random.choice(
        ["set", "count", "append", _send(random, style, "restart"), "go b"]
    )
    rules["write a"] = random.choice(["sync", "tell x", "tell x, go b"])
    if is_first:
        rules["act a"] = f"{_send(random, style, 'act')}, go b"
    return "; ".join(f"{cause}: {each}" for cause, each in rules.items())


def _faults(random: Random, names: list[str]) -> Faults:
    crashes = random.choice([0, 0, 0, 1, 1, 1, 2, 2, unlimited])
    # Each has its probability and its value.
    options: dict[str, tuple[float, Any]] = {
        "duplicates": (0.2, random.choice([1, 1, unlimited])),
        "drops": (0.1, 1),
        "partitions": (0.06, 1),
        "cuts": (0.02, 1),
        "fills": (0.08, 1),
    }
    if crashes:
        options |= {
            "upgrades": (0.08, (("n0", Upgraded),)),
            "restarts": (0.25, random.randrange(int(min(crashes, 3)))),
            "down_max": (0.25, 1),
            "crashable": (0.3, tuple(random.sample(names, len(names) // 2))),
            "unsynced_loss": (0.25, True),
            "partial_sends": (0.12, 1),
        }
    chosen = {name: value for name, (odds, value) in options.items() if random.random() < odds}
    if crashes and chosen.get("restarts") != 0 and random.random() < 0.25:
        chosen[random.choice(["wipes", "wipes", "wipes", "stales", "lies", "tears", "rots"])] = 1
    return Faults(crashes=crashes, **chosen)


def random_constraint(random: Random, names: list[str]) -> str:
    """Return an expression for `within` or `assuming`."""
    one, other = (f"world[{each!r}]" for each in random.sample(names, 2))
    limit, phase = random.randint(0, 2), random.choice(PHASES[1:3])
    on_single_nodes = [
        f"all(node.count <= {limit} for node in world.nodes())",
        f"all(node.phase != {phase!r} or not node.count for node in world.nodes())",
        f"all(len(node.log) + node.kept <= {limit} for node in world.nodes())",
        f"{one}.phase != {phase!r}",
        f"{one}.count <= {limit} and {other}.kept < 7",
        f"{one}.is_up or {one}.kept > 0",
    ]
    across_nodes = [
        f"{one}.count + {other}.count <= {limit + 1}",
        f"{one}.phase <= {other}.phase",
        f"{one}.phase == 'a' or {other}.phase != {phase!r}",
        # These cut a local state beside the other's initial state, but not beside all its states.
        f"{one}.phase != {phase!r} or {other}.phase != 'a'",
        f"{one}.count <= {other}.count + {limit}",
        f"{one}.is_up or {other}.is_up",
        "any(node.phase == 'a' for node in world.nodes())",
        "sum(node.phase != 'a' or node.count > 0 for node in world.nodes()) <= 1",
    ]
    of_the_rest = [
        f"len(world.history.completed) <= {limit}",
        f"{one}.phase != {phase!r} or len(world.history.calls) > 0",
        f"{one}.phase != {phase!r} or len(world.in_flight) <= 1",
        f"{one}.count <= 1 + world.faults_left['crashes']",
    ]
    groups = [on_single_nodes, across_nodes, of_the_rest]
    return random.choice(random.choices(groups, weights=[11, 7, 2])[0])
