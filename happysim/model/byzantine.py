"""Byzantine nodes: they follow their protocol, except for a bounded number of deviations.

`byzantine(RaftNode, equivocates=1)` makes a class whose nodes run the handlers of `RaftNode` and
deviate in what they send. Each deviation is drawn by `host.choose`: in a search it is a branch, in
a simulation a draw, and a trace says which was taken. Budgets keep a search finite.

Such a node sends only when its protocol sends, and only messages from the protocol or from
`mutate`, so it is weaker than an arbitrary adversary. Source of the model: Lamport, Shostak and
Pease 1982 ("The Byzantine Generals Problem").
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import cache
from typing import Any, TypeVar

from happysim.content.corrupt import corrupted
from happysim.content.describe import describe
from happysim.content.freeze import freeze, thaw
from happysim.errors import ProtocolError
from happysim.model.host import Host, listed
from happysim.model.node import Node

_N = TypeVar("_N", bound=Node)
# Takes an honest message and its receiver's name. Returns an altered message, or several.
Mutate = Callable[[Any, str], Any]

HONEST, SILENT, ALONE = "honest", "silent", "nothing more"
BUDGETS = ("equivocates", "replays", "forges", "silent")


def byzantine(
    kind: type[_N],
    *,
    equivocates: int = 0,
    replays: int = 0,
    forges: int = 0,
    silent: int = 0,
    mutate: Mutate | None = None,
) -> type[_N]:
    """Return a subclass of `kind` whose nodes inject Byzantine faults into what they send.

    Each deviation is a nondeterministic choice: a search explores it, a simulation draws it, and a
    trace records it. The node deviates only when its protocol sends a message, so it is weaker than
    an arbitrary adversary. A restart resets the budgets. Equal arguments return the same class.

    Args:
        kind: The node class with the correct behaviour.
        equivocates: How many times it may send an altered message to one receiver.
        replays: How many times it may also resend an earlier message.
        forges: How many times it may also send the message, or an altered one, under a peer's name.
            The forgery travels on that peer's link.
        silent: How many times it may omit a message.
        mutate: Called as `mutate(message, to)` to get the altered message, or a list to choose
            from. By default, the last field that can be changed is corrupted.

    Raises:
        ProtocolError: If a budget is not a non-negative integer, or all of them are zero.
    """
    if not (isinstance(kind, type) and issubclass(kind, Node)) or kind is Node:
        raise ProtocolError(f"byzantine({kind!r}): give a subclass of Node")
    budgets = (equivocates, replays, forges, silent)
    for name, budget in zip(BUDGETS, budgets, strict=True):
        if not isinstance(budget, int) or isinstance(budget, bool) or budget < 0:
            raise ProtocolError(
                f"byzantine({name}={budget!r}): a budget is a whole number of at least 0"
            )
    if not any(budgets):
        raise ProtocolError(f"byzantine({kind.__name__}): give it a budget, such as equivocates=1")
    make: Any = _class_of  # mypy does not accept a class as a hashable cache key.
    made: type[_N] = make(kind, budgets, mutate or corrupt_one_field)
    return made


def corrupt_one_field(message: Any, to: str) -> Any:
    """Return `message` with its last changeable field corrupted, or None if it has none."""
    other = corrupted(freeze(message))
    return None if other is None else thaw(other)


@cache
def _class_of(kind: type[Node], budgets: tuple[int, ...], mutate: Mutate) -> Any:
    fields: dict[str, Any] = {f"{name}_left": n for name, n in zip(BUDGETS, budgets, strict=True)}
    # The distinct messages sent so far, which may be replayed.
    fields["sent_before"] = ()
    for name in fields.keys() & set(kind.happysim_fields):
        raise ProtocolError(
            f"byzantine({kind.__name__}): the field name {name} is reserved; rename it"
        )
    handlers = kind.happysim_handlers
    methods = {*handlers.messages.values(), *handlers.timers.values(), *handlers.actions}
    if kind.on_start is not Node.on_start:
        methods.add("on_start")
    namespace: dict[str, Any] = {
        "__annotations__": {**dict.fromkeys(fields, int), "sent_before": tuple},
        "__doc__": f"A {kind.__name__} that deviates from its protocol.",
        "__module__": kind.__module__,
        **fields,
        **{name: _deviating(getattr(kind, name), mutate) for name in sorted(methods)},
    }
    make: Any = type(kind)
    return make(f"Byzantine{kind.__name__}", (kind,), namespace)


def _deviating(honest: Callable[..., Any], mutate: Mutate) -> Callable[..., Any]:
    def handler(self: Any, host: Host, *about: Any) -> Any:
        return honest(self, DeviantHost(self, host, mutate), *about)

    handler.__name__ = honest.__name__
    handler.__doc__ = honest.__doc__
    return handler


class DeviantHost:
    """Wraps the `Host` of a Byzantine node, and injects deviations into its sends."""

    def __init__(self, node: Any, host: Host, mutate: Mutate) -> None:
        self._node, self._host, self._mutate = node, host, mutate

    def __getattr__(self, name: str) -> Any:
        return getattr(self._host, name)

    # -- sending ---------------------------------------------------------------------------------

    def send(self, to: str, message: Any) -> None:
        """Send `message`, an altered one or nothing, and then possibly a forgery or a replay."""
        node, host = self._node, self._host
        others = self._altered_messages(message, to)
        sent = self._choose({HONEST: ("", (message,)), **self._replacements(others)})
        if sent is not None:
            host.send(to, sent[0])
        besides = self._choose({ALONE: ("", None), **self._extra_messages(to, [message, *others])})
        if besides is not None:
            source, receiver, content = besides
            if source == host.name:
                host.send(receiver, content)
            else:
                host._forge(source, receiver, content)
        if node.replays_left and (to, message) not in node.sent_before:
            node.sent_before = (*node.sent_before, (to, message))

    def _choose(self, ways: dict[str, tuple[str, Any]]) -> Any:
        """Pick one of `ways` nondeterministically, decrement its budget, and return its value.

        `ways` maps the text for the trace to a pair of the budget's name and the value.
        """
        budget, what = ways[self._host.choose(list(ways))]
        if budget:
            left = getattr(self._node, f"{budget}_left")
            setattr(self._node, f"{budget}_left", left - 1)
        return what

    def _replacements(self, others: list[Any]) -> dict[str, tuple[str, Any]]:
        """Return the alternatives to an honest send: one of the altered `others`, or silence.

        Each is keyed by its text in a trace, and is a pair of the budget that it uses and
        `(message,)`, or None for silence.
        """
        node = self._node
        ways: dict[str, tuple[str, Any]] = {}
        if node.equivocates_left:
            for other in others:
                ways[f"{describe(freeze(other))} instead"] = "equivocates", (other,)
        if node.silent_left:
            ways[SILENT] = "silent", None
        return ways

    def _extra_messages(self, to: str, contents: list[Any]) -> dict[str, tuple[str, Any]]:
        """Return the forgeries of `contents` and the replays that may follow a send to `to`.

        Each is keyed by its text in a trace, and is a pair of the budget that it uses and `(sender,
        receiver, message)`.
        """
        node, host = self._node, self._host
        ways: dict[str, tuple[str, Any]] = {}
        if node.forges_left and to != host.name:
            for name in host.peers:
                if name != to:
                    for content in contents:
                        way = f"{describe(freeze(content))} as {name}"
                        ways[way] = "forges", (name, to, content)
        if node.replays_left:
            for receiver, old in node.sent_before:
                way = f"{describe(freeze(old))} to {receiver} again"
                ways[way] = "replays", (host.name, receiver, old)
        return ways

    def _altered_messages(self, message: Any, to: str) -> list[Any]:
        if not (self._node.equivocates_left or self._node.forges_left):
            return []
        made = self._mutate(message, to)
        others = made if isinstance(made, list | tuple) else [made]
        return [each for each in others if each is not None and each != message]

    def broadcast(self, message: Any, to: Iterable[str] | None = None) -> None:
        """Send `message` to each of `to`, by default all peers, deviating separately for each."""
        for name in self._host.peers if to is None else listed(to):
            self.send(name, message)

    def reply(self, message: Any) -> None:
        """Send `message` to the sender of the message being handled."""
        sender = self._host._sender
        if sender is None:
            self._host.reply(message)  # raises, because no message is being handled
        elif self._host._site.receivers[sender] is None:
            self.respond(message)
        else:
            self.send(sender, message)

    def respond(self, value: Any, to: Any = None) -> None:
        """Respond to a client with `value`, with a corrupted value, or not at all."""
        other = corrupted(freeze(value))
        others = [] if other is None else [thaw(other)]
        ways = {HONEST: ("", (value,)), **self._replacements(others)}
        answer = self._choose(ways)
        if answer is not None:
            self._host.respond(answer[0], to)
