"""Dry runs: what a node would send, and become, if it handled an event in a given state.

A traitor gets its lies from them (`traitor.py`). They have no effect on the world.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple, TypeVar

from happysim.content.freeze import Frozen, freeze, freeze_attributes, thaw, thaw_attributes
from happysim.errors import DeterminismError, NoClock
from happysim.model.host import Host
from happysim.model.node import Node
from happysim.model.script import Operation
from happysim.model.site import Site
from happysim.model.timer import DataTimer
from happysim.sandbox.panics import exception_or_panic

_T = TypeVar("_T")


class Questions:
    """Passes the questions of dry runs about clocks and connections to the real `host`.

    Each is passed only once, because a trace records every reading of a clock.
    """

    def __init__(self, host: Host) -> None:
        self.count = 0
        self.host = host
        self._answers: dict[object, Any] = {}

    def ask(self, method: Callable[..., _T], *arguments: str) -> _T:
        """Return the result of a `method` of `host`."""
        self.count += 1
        if (method, arguments) not in self._answers:
            self._answers[method, arguments] = method(*arguments)
        answer: _T = self._answers[method, arguments]
        return answer


class State(NamedTuple):
    """The frozen `fields` of a node, and its pending `timers`, sorted."""

    fields: tuple[Frozen, ...]
    timers: tuple[str, ...]


class Call(NamedTuple):
    """A call of the `handler` with these frozen `arguments` after its host."""

    handler: str
    arguments: tuple[Frozen, ...]
    sender: str | None = None
    operation: Operation | None = None


class Send(NamedTuple):
    """A frozen message for the node `to`, or a frozen response if `to` is a client's call."""

    to: str | Operation
    message: Frozen


class Result(NamedTuple):
    """The `state` after a dry run, and what it `sends`."""

    state: State
    sends: tuple[Send, ...]


class DryRuns:
    """Runs the handlers of the class `kind` for the node at `site`."""

    def __init__(self, kind: type[Node], site: Site) -> None:
        self._kind = kind
        # A copy, because a host records the delays of its timers there.
        self._site = site.copy()
        self._site.timers = site.timers

    def own_calls(self, state: State) -> tuple[Call, ...]:
        """Return the calls for the pending timers and the enabled actions of `state`."""
        calls = [self._firing(timer) for timer in state.timers]
        for action in self._kind.happysim_handlers.actions.values():
            try:
                rows = action.enabled_rows(self._node(state))
            except exception_or_panic():  # As in `results`.
                continue
            calls += [Call(action.name, tuple(map(freeze, row))) for row in rows]
        return tuple(calls)

    def results(self, state: State, call: Call, questions: Questions) -> list[Result]:
        """Return a result of `call` in `state` for each combination of the handler's choices.

        A run that raises has no result. A correct node need not be able to reach that state, so
        the exception is not evidence of a bug.
        """
        timers = list(state.timers)
        fired = [timer for timer in timers if self._firing(timer) == call]
        if fired:
            timers.remove(fired[0])
        where = self._kind.happysim_where(call.handler, self._site.name)
        results = []
        pending: list[list[int]] = [[]]
        while pending:
            picks = pending.pop(0)
            node = self._node(state)
            host = _DryHost(self._site, where, timers, picks, call.sender, call.operation)
            host.questions = questions
            host.responses = []
            try:
                getattr(node, call.handler)(host, *map(thaw, call.arguments))
                fields = freeze_attributes(vars(node), self._kind.happysim_fields)
            except (NoClock, DeterminismError):
                raise
            except (exception_or_panic(), SystemExit):
                fields = None
            if fields is not None:
                after = State(fields, tuple(sorted(host._timers)))
                sends = [Send(to, message) for to, message, _ in host._sends]
                results.append(Result(after, (*sends, *host.responses)))
            for position in range(len(picks), len(host._options)):
                others = range(1, len(host._options[position]))
                pending += [[*host._picks[:position], other] for other in others]
        return results

    def checked(self, to: str, message: Any, where: str) -> Send:
        """Return the send of `message`, or raise the error that `Host.send` would."""
        host = Host(self._site, where, ())
        host.send(to, message)
        return Send(to, host._sends[0][1])

    def _firing(self, timer: str) -> Call:
        if isinstance(timer, DataTimer):
            return Call(self._site.timers[timer.name], (timer.data,))
        return Call(self._site.timers[timer], ())

    def _node(self, state: State) -> Node:
        node = object.__new__(self._kind)
        node.name = self._site.name
        thaw_attributes(vars(node), self._kind.happysim_fields, state.fields)
        return node


class _DryHost(Host):
    """Has the clocks and connections of the real host, and keeps each response with its call."""

    __slots__ = ("questions", "responses")

    questions: Questions
    responses: list[Send]

    def _reading(self, clock: str) -> int:
        return self.questions.ask(self.questions.host._reading, clock)

    def _message_connection(self) -> int | None:
        if self._sender is None:
            return None
        return self.questions.ask(self.questions.host._message_connection)

    def _current_connection(self, peer: str) -> int | None:
        return self.questions.ask(self.questions.host._current_connection, peer)

    def respond(self, value: Any, to: Operation | None = None) -> None:
        """Add `value` to `responses`, unless nobody waits for it."""
        operation = self._respond_to(to, self._use("respond"))
        if operation is not None:
            self.responses.append(Send(operation, freeze(value)))
