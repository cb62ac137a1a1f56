"""Puts the process of an external node into a given state, by restarting and replaying inputs.

A child never loads a state. Every replayed reply is compared with the recorded one, so each replay
also tests that the child is deterministic. If the process is in a state with the wanted key,
as after an ignored message, nothing is replayed.
"""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from itertools import zip_longest
from typing import TypeAlias

from happysim.errors import ExternalError
from happysim.external.json_lines import Misbehaved, Object, ParsedLines, Reply, encode, shown
from happysim.external.pipes import Launch, Pipes
from happysim.model.external_control import THIS_THREAD, RepliesDiffer

# Limits for one step.
_LINES_MAX = 10_000
ASKS_MAX = 1000
_INPUTS_SHOWN = 20


# The inputs that a process has consumed since `start`, as a linked list from the last one.
_Trail: TypeAlias = "tuple[_Trail, bytes] | None"


class Exchange:
    """One input line sent to an external node's process, and its reply.

    `before` is the previous exchange, or None for `start`. `state` names the process's state
    afterwards. `trail` has the inputs that the process had really received. They may differ from
    the chain of `before`, if the process reported the same state key for both.
    """

    __slots__ = ("before", "depth", "line", "reply", "state", "trail")

    def __init__(self, before: Exchange | None, line: bytes, reply: Reply, trail: _Trail) -> None:
        self.before, self.line, self.reply, self.trail, self.state = before, line, reply, trail, ""
        self.depth: int = before.depth + 1 if before else 1


def history(last: Exchange | None, after: str | None = None) -> list[Exchange]:
    """Return the chain of inputs and replies that ends in the exchange `last`, oldest first.

    If the state named `after` occurs in it, only the exchanges after that are returned.
    """
    found = []
    while last is not None and last.state != after:
        found.append(last)
        last = last.before
    return found[::-1]


def failure(launch: Launch, what: str, inputs: Sequence[bytes], stderr: str = "") -> ExternalError:
    """Build the error for an external node's misbehaviour `what`, showing `inputs` and `stderr`."""
    lines = [f"external node {launch.node} {what}", f"  command: {shlex.join(launch.command)}"]
    lines += _listed("its inputs, up to the one that it was handling", inputs) if inputs else []
    if stderr.strip():
        lines += ["  the end of its stderr:", *(f"    {each}" for each in stderr.splitlines())]
    return ExternalError("\n".join(lines), command=launch.command)


class Child:
    """The child process of one external node in one thread, started on first use."""

    def __init__(self, launch: Launch) -> None:
        self.launch = launch
        self._pipes: Pipes | None = None
        self._parsed = ParsedLines()
        self._trail: _Trail = None
        # The exchange that left the process in its current state, and its unanswered question.
        self._at: Exchange | None = None
        self._question: Object | None = None

    @classmethod
    def of(cls, launch: Launch) -> Child:
        """Return this thread's child process for the node that `launch` describes."""
        child = THIS_THREAD.children.get(launch)
        if not isinstance(child, Child):
            child = THIS_THREAD.children[launch] = cls(launch)
        return child

    def ask(self, before: Exchange | None, line: bytes) -> Exchange:
        """Bring the process into the state after the exchange `before`, and send it `line`.

        Return the new exchange (input and reply), whose `state` the caller must set.
        """
        if self._pipes is None or not self._pipes.is_open:
            self.stop()
        missing = history(before, self._at.state if self._at else None)
        if before is None or (missing and missing[0].before is None):
            self._prepare_start()
        self._at = None
        reply = self._run(missing, line)
        self._at = Exchange(before, line, reply, self._trail)
        return self._at

    def verify(self, walk: Sequence[Exchange]) -> None:
        """Resend the inputs of `walk`, from `start`. Raises `RepliesDiffer`."""
        self._prepare_start()
        self._run(walk, b"")

    def replay(self, last: Exchange) -> None:
        """Replay the inputs up to the exchange `last`, check the replies, and stay there."""
        self.verify(history(last))
        self._at = last

    def repeat(self) -> None:
        """Check determinism: resend all inputs since the `start` event to a new process."""
        if (last := self._at) is not None:
            self.stop()
            self.replay(last)

    def stop(self) -> None:
        """Kill the process and its descendants."""
        pipes, self._pipes, self._at, self._question = self._pipes, None, None, None
        if pipes is not None:
            pipes.stop()

    def error(self, what: str, last: Exchange) -> ExternalError:
        """Stop the process, and return an error saying `what` is wrong with the reply in `last`."""
        pipes = self._pipes
        self.stop()
        return failure(self.launch, what, _inputs(last.trail), pipes.stderr if pipes else "")

    def _run(self, known: Sequence[Exchange], line: bytes) -> Reply:
        """Resend the inputs of `known` and check their replies, then send `line` unless empty.

        Return the last reply.
        """
        pipes = self._pipes
        try:
            if pipes is None or not pipes.is_open:
                pipes = self._pipes = Pipes(self.launch)
            reply = self._exchange(pipes, known, line)
        except BaseException as error:
            self.stop()  # The process is in an unknown state.
            if isinstance(error, Misbehaved):
                stderr = pipes.stderr if pipes else ""
                raise failure(self.launch, str(error), _inputs(self._trail), stderr) from None
            raise
        self._question = reply.last if "ask" in reply.last else None
        return reply

    def _exchange(self, pipes: Pipes, known: Sequence[Exchange], line: bytes) -> Reply:
        pipes.send(b"".join([exchange.line for exchange in known]) + line)
        for exchange in known:
            self._trail = self._trail, exchange.line
            reply = exchange.reply
            pipes.begin_reply()
            if not pipes.skip(reply.raw):
                reply = _read(pipes, self._parsed)
                if not reply.is_like(exchange.reply):
                    raise self._difference(exchange, reply)
        if line:
            self._trail = self._trail, line
            pipes.begin_reply()
            reply = _read(pipes, self._parsed)
        if pipes.unread.strip():
            raise Misbehaved(f"printed {shown(pipes.unread)!r} after the end of its reply")
        return reply

    def _prepare_start(self) -> None:
        self._at = None
        self._finish_step()
        self._trail = None

    def _finish_step(self) -> None:
        """Answer the child's pending requests for a choice, or else stop the child.

        So it never gets the `start` event in the middle of a step.
        """
        for _ in range(ASKS_MAX):
            if self._question is None:
                return
            if self._question["ask"] != "choice" or not (self._pipes and self._pipes.is_open):
                break
            try:
                self._run((), answer(self._question["options"][0]))
            except ExternalError:
                break  # It is reported if a search takes this step.
        self.stop()

    def _difference(self, expected: Exchange, reply: Reply) -> RepliesDiffer:
        """Return the error for a replayed input whose `reply` differs from that in `expected`."""
        first, second = _inputs(expected.trail), _inputs(self._trail)
        pairs = zip_longest(expected.reply.lines, reply.lines, fillvalue=b"nothing")
        was, now = next((shown(one), shown(other)) for one, other in pairs if one != other)
        if first == second:
            lines = [
                f"external node {self.launch.node} is not deterministic: it gave two replies to "
                "the same inputs. It must forget everything at `start`, print nothing after "
                "`done`, and ask the checker for the time and for random choices",
                *_listed("inputs", first),
                f"  one reply had: {was}",
                f"  the other had: {now}",
            ]
        else:
            lines = [
                f"external node {self.launch.node} gave different replies in two states with the "
                "same key. Either the key leaves out state that affects its behaviour, or it is "
                "not deterministic. Add that state to the key, or send no key",
                *_listed("after the inputs", first),
                f"  its reply had: {was}",
                *_listed("but after the inputs", second),
                f"  its reply had: {now}",
            ]
        return RepliesDiffer("\n".join(lines), command=self.launch.command)


def answer(value: object) -> bytes:
    """Encode the input line that gives `value` to a process that has asked a question."""
    return encode({"do": "answer", "value": value})


def _read(pipes: Pipes, cache: ParsedLines) -> Reply:
    raw, parsed = list[bytes](), list[Object]()
    while len(raw) < _LINES_MAX:
        raw.append(pipes.read_line())
        if raw[-1].strip():
            line = cache[raw[-1]]
            if "done" in line or "ask" in line:
                return Reply(b"".join(raw), tuple(parsed), line)
            parsed.append(line)
    raise Misbehaved(f'flooded stdout: {_LINES_MAX:,} lines without {{"done": true}}')


def _inputs(trail: _Trail) -> list[bytes]:
    found = []
    while trail is not None:
        trail, line = trail
        found.append(line)
    return found[::-1]


def _listed(title: str, inputs: Sequence[bytes]) -> list[str]:
    lines = [shown(each) for each in inputs[-_INPUTS_SHOWN:]]
    if len(inputs) > _INPUTS_SHOWN:
        lines[:2] = shown(inputs[0]), f"... {len(inputs) - _INPUTS_SHOWN + 1:,} more ..."
    return [f"  {title}:", *(f"    {each}" for each in lines)]
