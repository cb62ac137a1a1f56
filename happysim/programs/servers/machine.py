"""The transition cache of a real server: each step is computed once, on one live process.

To return to a state, the nearest snapshot is restored and the later inputs are replayed, checking
that the replies are the same. One server process of each kind serves all worlds of this process,
because each use begins with a reset.
"""

from __future__ import annotations

import atexit
import os
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from hashlib import blake2b
from typing import Any, NamedTuple

from happysim.model.external_control import THIS_THREAD
from happysim.programs.packets import End, Peers
from happysim.programs.scheduler import UNSCHEDULED, Variant
from happysim.programs.server_engine import (
    Effect,
    Engine,
    Event,
    Handshake,
    Request,
    ServerError,
    Survey,
)
from happysim.sandbox.intercept import sandboxed


class Input(NamedTuple):
    """One input to a server: a request, a disconnection, or an internal event such as a timeout.

    `end` identifies the client's connection, which an input without a `request` closes. An empty
    input only lets time pass.
    """

    end: End | None = None
    request: bytes = b""
    handshake: Handshake = ()
    event: Event | None = None
    # See `Request`.
    variant: str = ""
    peers: Peers = ()


class Move(NamedTuple):
    """One transition of a server, with the input, time and random outcome needed to replay it."""

    before: State
    given: Input
    now: int
    pick: int
    effect: Effect
    after: State


@dataclass(eq=False)
class State:
    """One state of an idle server, with the cached transitions from it.

    `now` is the earliest time at which the next input can happen, in epoch microseconds.
    """

    name: str
    now: int
    survey: Survey
    first_move: Move | None = field(default=None, repr=False)
    # The engine that made the snapshot, and the snapshot.
    saved: tuple[Engine, object] | None = field(default=None, repr=False)
    moves: dict[tuple[Input, int, int], Move] = field(default_factory=dict, repr=False)
    answers: dict[str, Any] = field(default_factory=dict, repr=False)

    def may_hold_times(self, origin: int) -> bool:
        """Return whether this state may depend on the clock, after a setup begun at time `origin`.

        If so, a world's clocks run from its start, and not from when they are first read.
        """
        move = self.first_move
        while move is not None and not move.effect.reads_clock:
            move = move.before.first_move
        return bool(move or self.now > origin or self.survey.events or self.survey.leases)


@dataclass
class _Live:
    engine: Engine
    at: State | None = None
    greetings: dict[tuple[Handshake, bytes], bytes | None] = field(default_factory=dict)


# The thread of a `Relay` uses the servers too.
LOCK = threading.RLock()
_LIVE: dict[type[Engine], _Live] = {}
# The servers that a forked child has inherited. They are kept, so that no finalizer talks to the
# parent's server.
_INHERITED: list[_Live] = []
# The kinds of server that a `Relay` offers to imports and fixtures now.
RELAYED: list[type[Engine]] = []


@atexit.register
def stop_servers() -> None:
    """Stop the servers of this process. They start again when they are needed."""
    with LOCK:
        while _LIVE:
            _LIVE.popitem()[1].engine.stop()


def _stop_after_check() -> None:
    """Stop the servers, unless a relay needs them between checks."""
    if not RELAYED:
        stop_servers()


def _disown() -> None:
    LOCK._at_fork_reinit()  # type: ignore[attr-defined]
    _INHERITED.extend(_LIVE.values())
    _LIVE.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_disown)


def missing(kind: type[Engine]) -> str:
    """Return why a server of `kind` cannot be started and what to do, or "" if it is installed."""
    return "" if kind.find() else f"{kind.title} is not installed. {kind.advice}"


@contextmanager
def _live(kind: type[Engine]) -> Iterator[_Live]:
    with LOCK:
        yield from _lend(kind)


def _lend(kind: type[Engine]) -> Iterator[_Live]:
    """Yield the running server of `kind`, starting it if necessary.

    After an unexpected exception its state is unknown, so it is stopped.
    """
    if kind not in _LIVE:
        if why := missing(kind):
            raise ServerError(why)
        _LIVE[kind] = _Live(kind())
    THIS_THREAD.stops.add(_stop_after_check)
    live = _LIVE[kind]
    try:
        yield live
    except ServerError:
        live.at = None
        raise
    except BaseException as error:
        if _LIVE.pop(kind, None):
            live.engine.stop()
        if isinstance(error, OSError):
            raise ServerError(
                f"the private {kind.title} server has stopped answering ({error}); a request may "
                "have crashed it, or may never end"
            ) from None
        raise


class Machine:
    """A real server as a state machine, whose transitions are computed once and cached.

    `prepare(machine, empty)` runs its setup on the empty state, and returns the initial one.
    """

    def __init__(
        self, kind: type[Engine], name: str, prepare: Callable[[Machine, State], State]
    ) -> None:
        self.kind, self.name, self._prepare = kind, name, prepare
        self._known: dict[str, State] = {}
        self._initial: dict[int, State] = {}

    def __getstate__(self) -> dict[str, object]:
        """Pickle without the cached states, which belong to this process's server."""
        return {**vars(self), "_known": {}, "_initial": {}}

    def empty(self, now: int) -> State:
        """Return the state of a new server at the time `now`."""
        return self._known.setdefault(f"empty {now}", State(f"empty {now}", now, Survey(None)))

    def initial(self, now: int) -> State:
        """Return the state after the setup, for a world that starts at the time `now`."""
        if now not in self._initial:
            state = sandboxed(None, self._prepare, self, self.empty(now))
            self._initial[now] = sandboxed(None, self._as_initial, state)
        return self._initial[now]

    def _as_initial(self, state: State) -> State:
        """Return `state` as it is after saving and restoring a snapshot of it.

        Restoring may change the order of the data, so all runs have to begin with the restored
        form.
        """
        with _live(self.kind) as live:
            self._go(live, state)
            snapshot = live.engine.save(is_initial=True)
            live.at = None
            made = State(state.name, state.now, state.survey, state.first_move)
            made.saved = None if snapshot is None else (live.engine, snapshot)
            self._go(live, made)
            made.survey = live.engine.survey()
        if made.survey.identity is not None:
            made.name = _name(made.survey.identity, made.now)
        self._known[made.name] = made
        return made

    def greet(self, handshake: Handshake, request: bytes) -> bytes | None:
        """Return the server's reply if `request` is part of a connection's setup, or else None.

        `handshake` has the setup requests so far. Replies are cached.
        """
        return sandboxed(None, self._greet, handshake, request)

    def _greet(self, handshake: Handshake, request: bytes) -> bytes | None:
        with _live(self.kind) as live:
            if (handshake, request) not in live.greetings:
                live.greetings[handshake, request] = live.engine.greet(handshake, request)
            return live.greetings[handshake, request]

    def step(
        self,
        state: State,
        given: Input,
        clock: Callable[[bool], int],
        draw: Callable[[int], int],
        vary: Callable[[Sequence[Variant]], str] = UNSCHEDULED.vary,
    ) -> Move:
        """Return the server's transition from `state` for the input `given`.

        `clock`, `draw` and `vary` supply the time, a random outcome and an alternative behavior,
        such as another reply order. They are called only if needed. The argument of `clock` says
        whether the input may show or store the time to the microsecond.
        """
        if given.event is not None and given.event.at is not None:
            move = self._move(state, given, max(state.now, given.event.at), 0)
            if move.effect.ticks:
                clock(True)
        else:
            move = self._move(state, given, state.now, 0)
            new = set(move.after.survey.events).difference(state.survey.events)
            if move.effect.reads_clock or any(each.at is not None for each in new):
                move = self._move(state, given, max(state.now, clock(move.effect.ticks)), 0)
        if move.effect.draws > 1:
            move = self._move(state, given, move.now, draw(move.effect.draws))
        if move.effect.variants and (variant := vary(move.effect.variants)):
            move = self._move(state, given._replace(variant=variant), move.now, move.pick)
        return move

    def is_at(self, state: State) -> bool:
        """Return whether the server is in `state` now."""
        return self.kind in _LIVE and _LIVE[self.kind].at is state

    def compute_ahead(self, state: State, inputs: Sequence[Input]) -> None:
        """Precompute the uncached ones among `inputs`, one after another, starting at `state`.

        The server must be in `state` now. A breadth-first search would come back for these steps
        later, and restoring a state is the slow part.
        """
        with suppress(ServerError):  # It is raised again if the search takes that step.
            for given in inputs:
                is_possible = given.request or given.end in state.survey.sessions
                is_possible = is_possible or given.event in state.survey.events
                if is_possible and (given, state.now, 0) not in state.moves:
                    state = self._move(state, given, state.now, 0).after

    def moved(self, state: State, now: int) -> State:
        """Return `state` with its clock advanced to `now`, unless it is later already."""
        return self._move(state, Input(), max(state.now, now), 0).after

    def _move(self, state: State, *how: Any) -> Move:
        if how not in state.moves:
            state.moves[how] = sandboxed(None, self._compute, state, *how)
        return state.moves[how]

    def _compute(self, state: State, given: Input, now: int, pick: int) -> Move:
        with _live(self.kind) as live:
            self._go(live, state)
            live.at = None
            effect = _apply(live.engine, given, now, pick)
            survey = live.engine.survey()
            history = ascii((state.name, given, pick)).encode()
            then = now + effect.ticks
            name = _name(history if survey.identity is None else survey.identity, then)
            is_new = name not in self._known
            after = self._known.setdefault(name, State(name, then, survey))
            move = Move(state, given, now, pick, effect, after)
            if is_new:
                after.first_move, snapshot = move, live.engine.save(is_initial=False)
                after.saved = None if snapshot is None else (live.engine, snapshot)
            live.at = after
        return move

    def _go(self, live: _Live, state: State) -> None:
        path, base = [], state
        while base is not live.at and base.first_move and not _is_saved(base, live):
            path.append(base.first_move)
            base = base.first_move.before
        was_at, live.at = live.at, None
        if base is not was_at:
            snapshot = base.saved[1] if base.saved and _is_saved(base, live) else None
            live.engine.restore(base.now, snapshot)
        self._replay(live.engine, path[::-1])
        live.at = state

    def _replay(self, engine: Engine, path: Sequence[Move]) -> None:
        for move in path:
            again = _apply(engine, move.given, move.now, move.pick)
            if again.replies != move.effect.replies:
                one, other = (self.replies_text(move.given, each) for each in (move.effect, again))
                raise ServerError(
                    f"server {self.name} is not deterministic: {self.input_text(move.given)} gave "
                    f"{one or 'no reply'} in one run, and {other or 'no reply'} in another. Avoid "
                    "this request, or make its result repeatable"
                )

    def confirm(self, path: Sequence[Move]) -> None:
        """Repeat the moves of one run without caches. Raises `ServerError` if a reply differs."""
        with _live(self.kind) as live:
            live.at = None
            self._go(live, path[0].before)
            live.at = None
            self._replay(live.engine, path)

    def query(self, state: State, arguments: tuple[Any, ...], options: dict[str, Any]) -> Any:
        """Run a property's read-only command or SQL, `arguments`, in `state`; cache the result."""
        key = repr((arguments, options))
        if key not in state.answers:
            with _live(self.kind) as live:
                self._go(live, state)
                live.at = None
                state.answers[key] = live.engine.query(state.now, *arguments, **options)
        return state.answers[key]

    def input_text(self, given: Input) -> str:
        """Return the input `given` as one line, for an error message."""
        if given.event is not None:
            return given.event.text
        return self.kind.describe(given.request) if given.request else "closing a connection"

    def replies_text(self, given: Input, effect: Effect) -> str:
        """Return the replies in `effect` as one line, first those to the sender of `given`."""
        texts = [(end, self.kind.describe_reply(data)) for end, data in effect.replies if data]
        own = [text for end, text in texts if given.end in (end, None)]
        others = [f"{e.client} gets {text}" for e, text in texts if given.end not in (e, None)]
        return "; ".join(own + others)


def _is_saved(state: State, live: _Live) -> bool:
    return state.saved is not None and state.saved[0] is live.engine


def _name(identity: bytes, now: int) -> str:
    return blake2b(b"%d %b" % (now, identity), digest_size=16).hexdigest()


def _apply(engine: Engine, given: Input, now: int, pick: int) -> Effect:
    if given.event is not None:
        return engine.fire(now, given.event)
    if given.end is None:
        return Effect()
    if given.request:
        how = pick, given.variant, given.peers
        return engine.send(now, Request(given.end, given.handshake, given.request, *how))
    return engine.close(now, given.end)
