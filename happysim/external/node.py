"""`external`: a node whose handlers send their event to a child process, and apply its reply."""

from __future__ import annotations

import os
import shlex
import shutil
from collections.abc import Sequence
from dataclasses import field, is_dataclass
from pathlib import Path
from typing import Any, ClassVar

from happysim.errors import ExternalError, ProtocolError, ScenarioError
from happysim.external.child import ASKS_MAX, Exchange, answer
from happysim.external.json_lines import VERSION, Object, body_of, encode, results_in
from happysim.external.pipes import Launch
from happysim.external.step_cache import StepCache
from happysim.model.external_control import THIS_THREAD
from happysim.model.host import Host, picks_text
from happysim.model.node import Handlers, Node, durable, on
from happysim.model.script import Operation
from happysim.model.site import OLD_SEND_ORDER
from happysim.model.tcp.notices import NOTICE_CLASSES, Disconnected
from happysim.model.timer import ANY_TIMER
from happysim.sandbox import error_marks
from happysim.sandbox.intercept import sandboxed


def external(
    name: str,
    command: str | Sequence[str | os.PathLike[str]],
    *,
    timeout: float = 10.0,
    connections: bool = False,
) -> External:
    """Return a node that runs in a child process, which can be written in any language.

    The process reads events from stdin and writes its replies to stdout, as JSON lines.
    `happysim guide external` has the protocol. Use the node like any other::

        World.of(*(external(name, ["./raft", "-terms", "2"]) for name in ("n1", "n2", "n3")))

    A search asks the process for each local step once, and returns it to an earlier state by
    replaying inputs. So the process must be deterministic, and must forget everything at `start`.
    Only its sends to different nodes may come in any order.
    Before a `Holds` verdict its state keys are audited on a new process, and a counterexample is
    repeated on one. A difference raises `DeterminismError`.

    Each node has its own process, which runs in the current folder with `PYTHONHASHSEED=0`. It is
    killed with its descendants when the check ends, or when Python exits if you step by hand. This
    needs a POSIX system. Descendants that leave the process group are only killed on Linux.

    A process that exits, hangs, prints an invalid line, or prints over 10,000 lines, 16 MiB on
    stdout or 64 MiB on stderr in one reply raises `ExternalError`.

    Args:
        name: The node's unique name.
        command: The program and its arguments. A string is split into words, but no shell runs.
        timeout: The wall-clock seconds that one reply may take, including the start of the process.
        connections: Whether the process gets the numbers and the ends of its connections, and may
            close them. This needs a `tcp()` network, on which it also runs without.

    Raises:
        ScenarioError: If an argument is invalid.
        ExternalError: If the program does not exist.
    """
    words = _words(name, command)
    if type(timeout) not in (int, float) or not 0 < timeout < 1e6:
        raise ScenarioError(f"external({name!r}, timeout={timeout!r}): give seconds above 0")
    if type(connections) is not bool:
        raise ScenarioError(f"external({name!r}, connections={connections!r}): give True or False")
    if THIS_THREAD.permit is not None:
        THIS_THREAD.permit(words)
    if os.name != "posix":
        raise ScenarioError("external nodes need a POSIX system; on Windows, use WSL")
    if shutil.which(words[0]) is None:
        raise ExternalError(
            f"external node {name}: the command {words[0]!r} was not found, or is not executable; "
            "build or install it, or give its full path",
            command=words,
        )
    launch = Launch(str(name), words, str(Path.cwd()), timeout, connections, OLD_SEND_ORDER.get())
    classes = {} if THIS_THREAD.classes is None else THIS_THREAD.classes
    if launch not in classes:
        held = {"happysim_external": StepCache(launch), "__module__": __name__}
        base = _WithConnections if connections else External
        classes[launch] = type(External.__name__, (base,), held)
        classes[launch].happysim_handlers = _OpenHandlers(**vars(base.happysim_handlers))
    made: External = classes[launch](name)
    return made


def _words(name: str, command: Any) -> tuple[str, ...]:
    try:
        words = tuple(map(os.fsdecode, shlex.split(command) if type(command) is str else command))
    except (TypeError, ValueError):
        words = ()
    if not words or any("\0" in each for each in words):
        raise ScenarioError(
            f"external({name!r}, {command!r:.200}): give the command as a list of strings, such "
            'as ["./node", "--terms", "2"]'
        )
    return words


class _AnyMessage(dict[type, str]):
    """A handler table that accepts every dataclass as a message, except the notices of `tcp()`.

    Without it, a client's request would be wrapped as a message of unknown type, and lose the link
    to its entry in the client history.
    """

    def __contains__(self, kind: object) -> bool:
        if kind in NOTICE_CLASSES:
            return super().__contains__(kind)
        return is_dataclass(kind)

    def get(self, kind: type, default: Any = None) -> Any:
        return super().get(kind, default if kind in NOTICE_CLASSES else "receive")


class _OpenHandlers(Handlers):
    is_open = True

    @property
    def receives(self) -> dict[type, str]:
        return _AnyMessage(super().receives)


class _Live:
    """The state of an external node in a simulation: its `name`, and the `last` input and reply.

    `last` is stored in the cache `steps` only if a snapshot is taken, so that it can be restored.
    """

    def __init__(
        self, name: str, last: Exchange | None = None, steps: StepCache | None = None
    ) -> None:
        self.name, self.last, self._steps = name, last, steps

    def __freeze__(self) -> str:
        if self._steps and self.last:
            self._steps.states.setdefault(self.name, self.last)
        return self.name

    @classmethod
    def __thaw__(cls, name: str) -> _Live:
        return cls(name)


class External(Node):
    """A node that runs in a child process. Create one with `external`.

    Attributes:
        view: The `view` of the process's last reply. It is empty while the node is down.
        disk: The value that the process last wrote to disk, or None.
    """

    view: dict[str, Any] = field(default_factory=dict)
    disk: Any = durable(None)
    _state: Any = ""

    happysim_external: ClassVar[StepCache]
    happysim_is_costly: ClassVar[bool] = True
    # A key may change with every build, which must not invalidate a saved trace.
    happysim_hidden: ClassVar[frozenset[str]] = frozenset({"_state"})

    @classmethod
    def happysim_where(cls, handler: str, name: str) -> str:
        return f"external node {name}"

    def on_start(self, host: Host) -> None:
        """Send the `start` event to the process, with the contents of the disk."""
        nodes = sorted((self.name, *host.peers))
        event = {"do": "start", "version": VERSION, "node": self.name, "nodes": nodes}
        self._state = ""
        self._handle(host, {**event, "disk": self.disk})

    @on.foreign
    def receive(self, host: Host, sender: str, message: Any) -> None:
        """Forward `message` from the node or client `sender` to the process."""
        body, call = body_of(message), host.operation
        if call is not None and isinstance(body, dict):
            sender, body = call.client, {**body, "msg_id": call.number}
        event = {"src": sender, "dest": self.name, "body": body}
        if self.happysim_external.launch.connections:
            event["connection"] = host.connection
        self._handle(host, event)

    @on.timer(ANY_TIMER)
    def fire(self, host: Host, timer: str) -> None:
        """Notify the process that `timer` has fired."""
        self._handle(host, {"do": "timer", "name": timer}, timer)

    def _handle(self, host: Host, event: Object, fired: str = "") -> None:
        steps, state = self.happysim_external, self._state
        try:
            line = encode(event)
        except (TypeError, ValueError) as error:
            raise ExternalError(
                f"external node {self.name} can only receive JSON values: {error}",
                command=steps.command,
            ) from None
        before = (state.last or steps.states[state.name]) if type(state) is _Live else None
        before = before or steps.states.get(state)
        step = _Step(self, host, before, event.get("src"))
        try:
            last = sandboxed(None, step.run, line)
        finally:
            if steps.recorded is not None:
                steps.recorded[picks_text(host._options, host._picks)] = step.exchanges
        done = last.reply.last
        if done.get("failed") is not None:
            failed = AssertionError(done["failed"])
            error_marks.PLACE.put(failed, "reported by its process")
            raise failed
        self._state = _Live(last.state, last, steps) if step.is_live else last.state
        self.view = done.get("view") or {}
        _set_timers(host, {*_timers(before)} - {fired}, last)


class _WithConnections(External):
    """An external node with `connections=True`.

    All that its process learns of connections is in its input lines, by which steps are cached.
    """

    happysim_uses_connections: ClassVar[bool] = True

    def on_start(self, host: Host) -> None:
        if host._site.needs is None:
            raise ScenarioError(
                f"external({self.name!r}, connections=True): this network has no connections; "
                "pass network=tcp() from happysim.networks to World.of"
            )
        super().on_start(host)

    @on(Disconnected)
    def disconnected(self, host: Host, sender: str, notice: Disconnected) -> None:
        """Notify the process that a connection to `sender` has ended."""
        event = {"do": "disconnected", "peer": sender, "connection": host.connection}
        self._handle(host, event)


class _Step:
    """One step of an external node: an event, and the answers to the process's questions."""

    def __init__(
        self, node: External, host: Host, before: Exchange | None, sender: str | None
    ) -> None:
        self.node, self.host, self.before = node, host, before
        self.sender = sender
        self.steps = node.happysim_external
        # A simulation uses a subclass of `Host`; searches and replays use `Host` itself.
        self.is_live = type(host) is not Host
        self.exchanges: list[Exchange] = []
        self.has_sent = False

    def run(self, line: bytes) -> Exchange:
        """Send `line`, apply the replies, and return the last exchange."""
        ask, last = self.steps.live if self.is_live else self.steps.cached, self.before
        for _ in range(ASKS_MAX):
            last = ask(last, line)
            self.exchanges.append(last)
            effects = last.reply.sorted_effects
            if self.steps.launch.has_old_send_order:
                effects = last.reply.effects
            for effect in effects:
                if "disk" in effect:
                    self._write(effect["disk"])
                elif "disconnect" in effect:
                    peer = self._checked_peer(effect["disconnect"])
                    self.host.disconnect(peer, effect.get("connection"))
                    self.has_sent = True
                elif problem := self._send(effect):
                    raise self.steps.rejected(problem, last)
            question = last.reply.last
            if "ask" not in question:
                return last
            line = answer(self._answer_to(question))
        raise self.steps.rejected(f"asked {ASKS_MAX:,} questions in one step", self.exchanges[-1])

    def _answer_to(self, question: Object) -> object:
        if question["ask"] == "choice":
            return self.host.choose(question["options"])
        if question["ask"] == "clock":
            return self.host.now_seconds
        return self.host.connection_to(self._checked_peer(question["peer"]))

    def _checked_peer(self, peer: str) -> str:
        """Return `peer`, if the process may close or ask for its connection to that name."""
        site = self.host._site
        if not self.steps.launch.connections:
            problem = "which needs external(..., connections=True)"
        elif peer not in site.receivers and not site.is_client(peer):
            problem = f"but this world only has {', '.join(site.receivers)}"
        else:
            return peer
        what = f"named its connection to {peer!r:.60}, {problem}"
        raise self.steps.rejected(what, self.exchanges[-1])

    def _write(self, value: Any) -> None:
        if self.has_sent:
            # A crash point at which the messages are in flight, and the write has not begun.
            self.host.sync()
            self.has_sent = False
        self.node.disk = value
        self.host.sync()

    def _send(self, message: Object) -> str:
        """Send the process's `message` through the host. Return why it is invalid, or ""."""
        host, dest, body = self.host, message["dest"], message["body"]
        if message.get("src") not in (None, host.name):
            return f"sent a message with the src {message['src']!r:.60}, which is not its name"
        if message.get("reply") and dest != self.sender:
            return f'sent a "reply" to {dest!r:.60}, but is not handling a message from there'
        self.has_sent = True
        try:
            if not host._site.is_client(dest):
                if message.get("reply"):
                    host.reply(body)
                else:
                    host.send(dest, body)
            elif isinstance(body, dict) and type(body.get("in_reply_to")) is int:
                for result in results_in(body):
                    host.respond(result, Operation(dest, body["in_reply_to"]))
            else:
                return (
                    f'sent the client {dest} a body without "in_reply_to", the msg_id of its call'
                )
        except ProtocolError:
            if dest in host._site.receivers:
                return f"sent a message to {dest}, which needs an @on.foreign handler to receive it"
            known = ", ".join(host._site.receivers)
            return f"sent a message to {dest!r:.60}, but this world only has {known}"
        return ""


def _timers(exchange: Exchange | None) -> Object:
    return (exchange and exchange.reply.last.get("timers")) or {}


def _set_timers(host: Host, pending: set[str], last: Exchange) -> None:
    """Update the host's `pending` timers to those in the reply of `last`.

    A timer that stays pending keeps its deadline, unless the reply resets it.
    """
    timers, reset = _timers(last), last.reply.last.get("reset") or ()
    for name in sorted(pending.difference(timers)):
        host.cancel_timer(ANY_TIMER, name)
    for name, seconds in timers.items():
        if name not in pending or name in reset:
            delay = (seconds[0], seconds[1]) if isinstance(seconds, list) else seconds
            host.set_timer(ANY_TIMER, name, seconds=delay)
