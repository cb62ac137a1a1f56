"""Finds a broadcast without `to=` that misses a node of another class which handles its message.

It reads the source, so the doubt does not depend on the strategy or on its workers. If other code
may send that message too, only a complete search shows that it never arrives; see `unused_code.py`.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator
from types import FunctionType
from typing import Any, NamedTuple

from happysim.model.node import Node
from happysim.model.note import Note, doubt, vacuous
from happysim.sandbox.cpython import closure_of, names_in
from happysim.sandbox.reachable_code import ReachableCode
from happysim.spec.coverage.goals import home_of_handler
from happysim.spec.scenario import Scenario
from happysim.step.usage.declarations import users_methods
from happysim.step.usage.source import nodes_of, value_of
from happysim.worlds.world import World


class Unheard(NamedTuple):
    """A handler of the class `kind` that no broadcast of its `message` reaches, and its doubt."""

    kind: type[Node]
    handler: str
    message: type
    note: Note


def unheard_broadcasts(start: World, scenario: Scenario) -> Iterator[Note]:
    """Yield a doubt for each broadcast that reaches nobody, or is all that could reach a class."""
    for unheard in unheard_handlers(start):
        if not (unheard.note.waiver and _may_be_addressed(unheard.message, start, scenario)):
            yield unheard.note


def unheard_handlers(start: World) -> Iterator[Unheard]:
    """Yield the handlers that miss a broadcast, because their nodes are not peers of its sender."""
    nodes = start.tables.nodes
    kinds = dict.fromkeys(node.kind for node in nodes)
    broadcasts = {kind: list(_broadcasts_to_peers(kind)) for kind in kinds}
    for sender in nodes:
        for method, message in broadcasts[sender.kind]:
            takers = [node for node in nodes if message in node.kind.happysim_handlers.messages]
            senders = [n for n in nodes if any(each is message for _, each in broadcasts[n.kind])]
            reached = {name for node in senders for name in (node.name, *node.site.peers)}
            is_alone = not sender.site.peers and sender not in takers
            said = f"the broadcast of {message.__name__} in {method}"
            for taker in takers:
                handler = taker.kind.happysim_handlers.messages[message]
                if is_alone:
                    note = _reaches_nobody(said, sender.name, [node.name for node in takers])
                elif taker.name not in reached:
                    missed = [node.name for node in takers if node.name not in reached]
                    note = _misses_a_class(said, home_of_handler(taker.kind, handler)[0], missed)
                else:
                    continue
                yield Unheard(taker.kind, handler, message, note)


def _reaches_nobody(broadcast: str, sender: str, takers: list[str]) -> Note:
    said = f"{broadcast} reaches nobody"
    note = vacuous(f"{said}, because {sender} has no peer of its class", said)
    return doubt(note, f"write host.broadcast(message, to={takers!r})")


def _misses_a_class(broadcast: str, handler: str, missed: list[str]) -> Note:
    said = f"{broadcast} never reaches {handler}"
    note = vacuous(f"{said}, because it goes only to the peers of its sender", said)
    answer = f"write host.broadcast(message, to=[*host.peers, {repr(missed)[1:-1]}])"
    return doubt(note, answer, waiver=f"unused:{handler}")


def _broadcasts_to_peers(kind: type[Node]) -> Iterator[tuple[str, type]]:
    """Yield the method and the message class of each `host.broadcast(message)` in `kind`."""
    for function in users_methods(kind):
        if "broadcast" in names_in(function.__code__) and not _is_overridden(function, kind):
            source = _Source(function, [kind])
            for argument in source.broadcast:
                if message := source.class_of(argument) or source.returned_by(argument, kind):
                    yield f"{kind.__name__}.{function.__name__}", message


def _may_be_addressed(message: type, start: World, scenario: Scenario) -> bool:
    """Return whether some code may send a `message` in another way than to the peers."""
    kinds = list(dict.fromkeys(node.kind for node in start.tables.nodes))
    methods = [function for kind in kinds for function in users_methods(kind)]
    code = ReachableCode([scenario.function, *dict(scenario.arguments).values(), *methods])
    if start.tables.has_programs or any(type(value) is message for value in code.values):
        return True
    return any(_Source(each, kinds).passes_on(message) for each in {*methods, *code.functions})


class _Source:
    """The source of `function`, which may be a message handler of one of the classes `kinds`.

    `broadcast` has the argument of each `host.broadcast` without `to=`.
    """

    def __init__(self, function: FunctionType, kinds: list[type[Node]]) -> None:
        self._code = function.__code__
        self._nodes = nodes_of(self._code)
        self._names = {**function.__globals__, **closure_of(function)}
        # The class of the message in each local variable that has one.
        self._variables: dict[str, type] = {}
        self._handled: set[type] = set()
        self.broadcast: list[ast.expr] = []
        host = "host"
        for kind in kinds:
            declared = kind.happysim_handlers
            handlers = declared.messages.items()
            self._handled.update(each for each, name in handlers if name == function.__name__)
            hosted = "on_start", *declared.messages.values(), *declared.timers.values()
            if function.__name__ in (*hosted, *declared.actions) and self._code.co_argcount > 1:
                host = self._code.co_varnames[1]
        # The parameters are the node, the host, the sender and the message.
        if self._code.co_argcount == 4 and len(self._handled) == 1:
            (self._variables[self._code.co_varnames[3]],) = self._handled
        reused = set()
        for node in self._nodes:
            match node:
                case ast.Assign([ast.Name(name)], ast.Call() as call):
                    message = self.class_of(call)
                    if message and self._variables.setdefault(name, message) is not message:
                        reused.add(name)
                case ast.Call(ast.Attribute(ast.Name(name), "broadcast"), [argument], []):
                    if name == host:
                        self.broadcast.append(argument)
        for name in reused:
            del self._variables[name]

    def class_of(self, node: ast.expr) -> type | None:
        """Return the class of the expression `node`, if it is a constructor or such a variable."""
        if isinstance(node, ast.Name):
            return self._variables.get(node.id)
        made = value_of(node.func, self._names) if isinstance(node, ast.Call) else None
        return made if isinstance(made, type) else None

    def returned_by(self, node: ast.expr, kind: type[Node]) -> type | None:
        """Return the one class of the results, if `node` calls a function or a method of `kind`."""
        if not isinstance(node, ast.Call):
            return None
        own = dict.fromkeys(self._code.co_varnames[:1], kind)
        function = value_of(node.func, self._names | own)
        if not isinstance(function, FunctionType):
            return None
        callee = _Source(function, [])
        results = (each.value for each in callee._nodes if isinstance(each, ast.Return))
        classes = {callee.class_of(each) if each else None for each in results}
        return classes.pop() if len(classes) == 1 else None

    def passes_on(self, message: type) -> bool:
        """Return whether a `message`, or its class, may get anywhere but into a broadcast."""
        if not self._nodes:
            return message.__name__ in names_in(self._code) or message in self._handled
        if message in self._handled and message not in self._variables.values():
            return True
        harmless = set(map(id, self._harmless_uses()))
        for node in self._nodes:
            if not isinstance(node, ast.Name | ast.Attribute) or id(node) in harmless:
                continue
            if self.class_of(node) is message or value_of(node, self._names) is message:
                return True
        return False

    def _harmless_uses(self) -> Iterator[Any]:
        """Yield the expressions whose values cannot be sent to a node by its name."""
        yield from (getattr(argument, "func", argument) for argument in self.broadcast)
        for node in self._nodes:
            match node:
                case ast.Assign([ast.Name() as target], ast.Call(made) as call):
                    if self.class_of(target) is self.class_of(call):
                        yield from (target, made)
                case ast.Attribute(ast.Name() as owner) if self.class_of(owner):
                    yield owner
                case ast.arg(annotation=ast.expr() as annotation):
                    yield from ast.walk(annotation)
                case ast.FunctionDef() | ast.AsyncFunctionDef():
                    yield from (part for each in node.decorator_list for part in ast.walk(each))


def _is_overridden(function: FunctionType, kind: type[Node]) -> bool:
    name = function.__name__
    owner = next((base for base in kind.__mro__ if name in vars(base)), kind)
    return function.__qualname__ != f"{owner.__qualname__}.{name}"
