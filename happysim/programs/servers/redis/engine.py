"""Runs a real Redis or Valkey server as a deterministic state machine.

Redis has one event loop, so it is idle after two round trips on another connection. A state is its
keys, its scripts, and the connections that watch, block, subscribe or are in a transaction. Only a
state without such connections has a snapshot.
"""

from __future__ import annotations

import hashlib
import re
from collections import Counter, defaultdict
from dataclasses import dataclass, field
from functools import partial
from typing import Any, NamedTuple

from happysim.model.note import assumption
from happysim.programs.fidelity import redis as rows
from happysim.programs.packets import End, Peers
from happysim.programs.server_engine import Effect, Event, Handshake, Request, ServerError, Survey
from happysim.programs.servers.private_server import PrivateServer
from happysim.programs.servers.redis import commands, fidelity, keyspace, resp
from happysim.programs.servers.redis.clients import Clients
from happysim.programs.servers.redis.keyspace import Key
from happysim.programs.servers.redis.protocol import RedisProtocol
from happysim.programs.servers.redis.reply_orders import MEASURE, ReplyOrders, Size
from happysim.programs.servers.redis.resp import Command, Frame
from happysim.programs.servers.redis.script_monitor import ScriptMonitor
from happysim.programs.servers.redis.session import Connection, Session
from happysim.sandbox.virtual_system import OUTCOMES_MAX

_SOCKET = "socket"
# Hashes stay in the order of insertion. jemalloc's thread would spin on a clock in the past.
_OPTIONS = (
    *("--port", "0", "--unixsocket", _SOCKET, "--unixsocketperm", "700", "--save", ""),
    *("--hz", "1", "--dynamic-hz", "no", "--jemalloc-bg-thread", "no"),
    *("--hash-max-ziplist-entries", "1000000", "--hash-max-ziplist-value", "100000000"),
)
# Valkey 9 extrapolates the time from the processor's counter, if a regular expression finds that
# in /proc/cpuinfo. It has no other use for `regexec`: mov eax, REG_NOMATCH; ret
_NO_COUNTER = {"x86_64": {"regexec": lambda data: b"\xb8\x01\0\0\0\xc3"}}
_CLOCK_PROBES = 8
# Redis reads this many bytes of a request in one turn of its loop.
_READ_BYTES = 16 * 1024
# Idle connections are kept for this many handshakes, which differ by the names of clients.
_HANDSHAKES_MAX = 32
_DIRTY = re.compile(rb"^id=(\d+) .* flags=\w*d", re.MULTILINE)
_ON_TIME = assumption(
    "Redis's blocking commands timed out on time; on an idle server they can be 0.1 s late",
    "exact Redis timeouts",
)


class _Snapshot(NamedTuple):
    keys: tuple[Key, ...] = ()
    scripts: tuple[bytes, ...] = ()
    settings: tuple[Command, ...] = ()
    reverses_listings: bool | None = None
    retired: tuple[tuple[End, int], ...] = ()


@dataclass
class _Output:
    """Collects the replies and other effects of one request or event, while Redis handles it."""

    orders: ReplyOrders
    peers: Peers = ()
    replies: dict[End, bytes] = field(default_factory=lambda: defaultdict(bytes))
    closed: list[End] = field(default_factory=list)
    reads_clock: bool = False
    ticks: bool = False
    draws: int = 1
    notes: list[str] = field(default_factory=list)


class Redis(RedisProtocol):
    """One private Redis or Valkey server process, driven one command at a time."""

    # -- starting and stopping -------------------------------------------------------------------

    def __init__(self) -> None:
        self._server = PrivateServer(self.title, preloaded=_NO_COUNTER)
        self._sessions: dict[End, Session] = {}
        self._idle: dict[Handshake, list[Session]] = defaultdict(list)
        self._scripts: dict[bytes, bytes] = {}
        self._settings: list[Command] = []
        # The keys, if they were read since the last command.
        self._keys: tuple[Key, ...] | None = ()
        self._output, self._control = _Output(ReplyOrders(None, None)), None
        self._monitor: ScriptMonitor | None = None
        # By end: how many connections have closed after they asked for their ID.
        self._retired = Counter[End]()
        try:
            self._server.start([self.find() or "", *_OPTIONS])
            self._control = Connection(self._server.connect(_SOCKET))
            self._monitor = ScriptMonitor(self._server.connect(_SOCKET))
            self._check_clock()
        except OSError as error:
            failure = self._server.failure(f"did not start ({error})")
            self.stop()
            raise failure from None
        except BaseException:
            self.stop()
            raise

    def _check_clock(self) -> None:
        """Check that TIME, a TTL and a blocking timeout follow the virtual clock."""
        end, now, hour = End("", "", 0, 0, True), self._now, 3600 * 10**6
        for probe in reversed(range(now, now + _CLOCK_PROBES * hour, hour)):
            self._server.clock.set(probe)
            if self._ask(("TIME",)) != [[b"%d" % (probe // 10**6), b"0"]]:
                raise self._server.real_clock_error()
        self._ask(("SET", "key", 1, "EX", 3599))
        self._keys = None
        early = self.send(now, Request(end, (), resp.encoded("BLPOP", "list", 3599)))
        if early.replies or not self.fire(now + hour, Event("")).replies or self._read_keys():
            raise self._server.real_clock_error()

    def stop(self) -> None:
        idle = (each for sessions in self._idle.values() for each in sessions)
        for each in filter(None, (self._control, self._monitor, *self._sessions.values(), *idle)):
            each.sock.close()
        self._server.stop()

    # -- inputs ----------------------------------------------------------------------------------

    def greet(self, handshake: Handshake, request: bytes) -> bytes | None:
        command = resp.commands_of(request)[0]
        # A health check comes before the client names its library. A later PING is the user's.
        is_early = not any(b"PING" in each or b"SETINFO" in each for each in handshake)
        is_check = is_early and command == (b"PING",)
        if not is_check and commands.name_of(command) not in commands.HANDSHAKE:
            return None
        fidelity.check(command)
        session = Session(self._server.connect(_SOCKET), handshake)
        with session.sock:
            return session.greet(command).encoded()

    def send(self, now: int, request: Request) -> Effect:
        self._begin(now, request.variant, request.peers)
        end, handshake = request.end, request.handshake
        if end not in self._sessions:
            idle = self._idle[handshake]
            session = idle.pop() if idle else Session(self._server.connect(_SOCKET), handshake)
            self._sessions[end] = session
        self._sessions[end].backlog += resp.commands_of(request.data)
        return self._finish(request.pick)

    def close(self, now: int, end: End) -> Effect:
        self._begin(now)
        self._end(end)
        self._wait_until_idle()
        return self._finish()

    def fire(self, now: int, event: Event) -> Effect:
        self._begin(now)
        if event.key:
            self._output.notes.append(_ON_TIME)
        return self._finish()

    def _end(self, end: End) -> None:
        session = self._sessions.pop(end)
        session.hang_up()
        if b"CLIENT|ID" in session.changes:
            self._retired[end] += 1

    @property
    def _now(self) -> int:
        return self._server.clock.now

    def _ask(self, *words: tuple[Any, ...]) -> list[Any]:
        assert self._control is not None
        return self._control.ask(*words)

    def _begin(self, now: int, variant: str | None = None, peers: Peers = ()) -> None:
        """Set the clock to `now` for the next request or event, and delete the expired keys.

        Redis itself would delete them whenever it happens to look at them. `variant` selects the
        order of unordered replies, and `peers` are the connections for `CLIENT LIST`.
        """
        self._output = _Output(ReplyOrders(variant, self._output.orders.reverses_listings), peers)
        if now == self._now:
            return
        gone = [each for each in self._read_keys() if each.expires and each.gone_at <= now]
        self._server.clock.set(now)
        for key in sorted(gone, key=lambda each: each.expires):
            self._ask(("SELECT", key.db), ("EXISTS", key.name), ("SELECT", 0))
            self._keys = None
        if self._sessions:
            self._wait_until_idle()

    @property
    def _is_expiry_published(self) -> bool:
        flags = [each[-1] for each in self._settings if each[0] == b"CONFIG"]
        is_sent = any(each in flags[-1] for each in b"xA") if flags else False
        return is_sent and any(each.channels for each in self._sessions.values())

    def _finish(self, pick: int = 0) -> Effect:
        while ready := [e for e, s in self._sessions.items() if s.backlog and not s.blocked]:
            self._run(ready[0], self._sessions[ready[0]].backlog.pop(0), pick)
        for end in [end for end, each in self._sessions.items() if each.is_plain]:
            session = self._sessions.pop(end)
            self._idle[session.handshake].append(session)
        while len(self._idle) > _HANDSHAKES_MAX:
            for session in self._idle.pop(next(iter(self._idle))):
                session.hang_up()
        output = self._output
        replies = (*sorted(output.replies.items()), *((end, b"") for end in output.closed))
        notes = *output.notes, *output.orders.notes
        if self._is_expiry_published and any(each.expires for each in self._read_keys()):
            notes += (rows.EXPIRY.note(),)
        variants = () if output.orders.variant is None else (*output.orders.variants.values(),)
        return Effect(replies, output.reads_clock, output.draws, notes, output.ticks, variants)

    def _run(self, end: End, command: Command, pick: int) -> None:
        session, output, name = self._sessions[end], self._output, command[0]
        fidelity.check(command)
        if name == b"QUIT":
            self._end(end)
            output.replies[end] += b"+OK\r\n"
            output.closed.append(end)
            return
        if name in commands.UNSUBSCRIBES and not command[1:]:
            kind = name.replace(b"UN", b"")
            command += tuple(sorted(each for how, each in session.channels if how == kind))
        script = self._script_of(command)
        output.notes += fidelity.notes_on(commands.name_of(command))
        self._note_randomness(session, command, script)
        data = resp.encoded(*commands.repeatable(command, script, pick))
        timeout = commands.timeout_ms(command) if session.queued is None else None
        self._keys = None
        runs_lua = _runs_lua(session, command)
        assert self._monitor is not None
        if runs_lua:
            self._monitor.start()
        session.sock.sendall(data)
        if timeout is None and not session.channels and name not in commands.SUBSCRIBES:
            reply = session.read()
            called = self._monitor.stop() if runs_lua else []
            self._answer(end, command, script, reply)
            self._check_calls(session, called)
            if len(self._sessions) > 1:
                self._wait_until_idle()
            return
        # The order of `_sessions` is that in which Redis serves blocked clients.
        self._sessions[end] = self._sessions.pop(end)
        session.blocked, session.deadline = command, None
        self._wait_until_idle(len(data) // _READ_BYTES)
        if runs_lua:  # A subscriber may run a script in RESP3.
            self._check_calls(session, self._monitor.stop())
        if session.blocked and timeout:
            session.deadline, output.reads_clock = (self._now // 1000 + timeout + 1) * 1000, True
        if session.blocked and name.startswith(b"XREAD"):
            session.blocked_on = hashlib.sha1(repr(self._read_keys()).encode()).digest()
            output.reads_clock |= name == b"XREADGROUP"

    def _check_calls(self, session: Session, called: list[Command]) -> None:
        """Reject or note what is not exact in the commands that Lua scripts have `called`."""
        for command in called:
            fidelity.check(command, is_in_script=True)
        names = set(map(commands.name_of, called))
        for name in sorted(names):
            self._output.notes += fidelity.notes_on(name, is_in_script=True)
        for name in sorted(names & commands.OF_HASHES):
            hashes = (key.name for key in self._read_keys() if key.kind == b"hash")
            if any(self._measure(session.db, key).is_table(b"H") for key in hashes):
                self._output.notes.append(rows.ORDER_IN_SCRIPT.note(name.decode()))

    def _script_of(self, command: Command) -> bytes:
        if command[0] not in commands.SCRIPTS or not command[1:]:
            return b""
        if b"SHA" in command[0]:
            return self._scripts.get(command[1].lower(), b"")
        self._load(command[1])
        return command[1]

    def _load(self, script: bytes) -> None:
        """Load the Lua `script` under its own SHA-1, even if a modified version will run."""
        sha = hashlib.sha1(script, usedforsecurity=False).hexdigest().encode()
        if sha not in self._scripts:
            assert self._control is not None
            self._control.sock.sendall(resp.encoded("SCRIPT", "LOAD", script))
            if not self._control.read().is_error:
                self._scripts[sha] = script

    def _note_randomness(self, session: Session, command: Command, script: bytes) -> None:
        """Let the search try each outcome of a random `command`, such as SPOP.

        If that is impossible, as in a Lua `script`, add a note to the verdict.
        """
        name = command[0]
        source = commands.random_in(script) or (name.decode() if name in commands.RANDOM else "")
        if name in commands.RANDOM and session.queued is None:
            session.sock.sendall(resp.encoded(commands.RANDOM[name], *command[1:2]))
            size = session.read()
            count = 1 if size.is_error else int(size.value)
            self._output.draws = max(self._output.draws, min(count, OUTCOMES_MAX))
            if count <= 1 or (command[2:3] in ((), (b"1",)) and count <= OUTCOMES_MAX):
                return
        if source:
            self._output.notes.append(rows.DRAWS.note(source))

    def _answer(self, end: End, command: Command, script: bytes, reply: Frame) -> None:
        session = self._sessions[end]
        if session.queued is not None and reply == Frame(b"+", b"QUEUED"):
            session.queued.append((command, script))
        elif command[0] == b"EXEC" and type(reply.value) is list:
            pairs = zip(session.queued or (), reply.value, strict=True)
            session.follow(command, reply)
            reply.value[:] = [self._result(end, *queued, each) for queued, each in pairs]
        else:
            reply = self._result(end, command, script, reply)
        self._output.replies[end] += reply.encoded()

    def _result(self, end: End, command: Command, script: bytes, reply: Frame) -> Frame:
        """Record the effects of a `command` that has run, and return its reply for the client."""
        name, session = commands.name_of(command), self._sessions[end]
        self._output.reads_clock |= commands.reads_clock(command, script, reply)
        self._output.ticks |= commands.shows_time(command, script)
        session.follow(command, reply)
        if reply.is_error:
            return reply
        if name == b"SCRIPT|LOAD":
            self._scripts[reply.value] = command[2]
        elif name == b"SCRIPT|FLUSH":
            self._scripts.clear()
        elif name in commands.SETTINGS and command not in self._settings[-1:]:
            self._settings.append(command)
        elif name in commands.OF_CLIENTS or name == b"CLIENT|ID":
            known = Clients(self._output.peers, self._sessions, self._retired)
            return known.answer(end, command, reply, self._ask(("CLIENT", "INFO"))[0])
        measure = partial(self._measure, session.db)
        reply = commands.scrubbed(command, reply, session.is_resp3)
        return self._output.orders.arranged(command, reply, measure)

    def _measure(self, db: int, *key: bytes) -> Size:
        return Size(*self._ask(("EVAL", MEASURE, 0, db, *key))[0])

    def _wait_until_idle(self, turns: int = 0) -> None:
        """Wait until the server is idle, and collect its replies.

        It needs `turns` extra iterations of its loop to read a large request.
        """
        while True:
            for _ in range(2 + turns):
                self._ask(("PING",))
            arrived = [(end, each.drain()) for end, each in self._sessions.items()]
            for end, frames in arrived:
                for frame in frames:
                    self._receive(end, frame)
            if not any(frames for _, frames in arrived):
                return
            self._keys, turns = None, 0

    def _receive(self, end: End, frame: Frame) -> None:
        session = self._sessions[end]
        command = session.blocked
        first = frame.value[0].value if type(frame.value) is list and frame.value else None
        is_pushed = frame.kind == b">" or (bool(session.channels) and not session.is_resp3)
        if command is None or (is_pushed and first in (b"message", b"pmessage", b"smessage")):
            self._output.replies[end] += frame.encoded()
        else:
            session.blocked = session.deadline = session.blocked_on = None
            self._answer(end, command, self._script_of(command), frame)

    # -- states ----------------------------------------------------------------------------------

    def _read_keys(self) -> tuple[Key, ...]:
        if self._keys is None:
            assert self._control is not None
            self._keys = keyspace.read(self._control, self._now)
        return self._keys

    def survey(self) -> Survey:
        keys, sessions = self._read_keys(), self._sessions
        dirty: list[bytes] = []
        if any(each.watched for each in sessions.values()):
            dirty = _DIRTY.findall(self._ask(("CLIENT", "LIST"))[0])
        held = [(end, e.identity(), b"%d" % e.id in dirty) for end, e in sorted(sessions.items())]
        waiting = [end for end, each in sessions.items() if each.blocked]
        identity = [each[:4] for each in keys], sorted(self._scripts), self._settings, held, waiting
        rare = self._output.orders.reverses_listings, sorted(self._retired.items())
        return Survey(
            repr(identity if rare == (None, []) else (identity, rare)).encode(),
            tuple(sorted(sessions)),
            self._events(keys),
            keyspace.leases(keys, self._now),
            keyspace.lines(keys),
        )

    def _events(self, keys: tuple[Key, ...]) -> tuple[Event, ...]:
        """Return one event for each time at which one of `keys` or a blocked command expires."""
        texts: dict[int, list[str]] = defaultdict(list)
        awaited = set()
        for key in keys:
            if key.expires:
                texts[key.gone_at].append(f"{resp.word_text(key.name)} expires")
        for end, each in sorted(self._sessions.items()):
            if each.blocked and each.deadline is not None:
                texts[each.deadline].append(f"{each.blocked[0].decode()} of {end.client} times out")
                awaited.add(each.deadline)
        is_published = self._is_expiry_published
        return tuple(
            Event(
                ", ".join(texts[at][:3]), at, at in awaited, not is_published and at not in awaited
            )
            for at in sorted(texts)
        )

    def save(self, is_initial: bool) -> _Snapshot | None:
        # Redis deletes a key whose time of expiry is set to now, but keeps one that has reached it.
        keys = self._read_keys()
        if self._sessions or any(each.expires == self._now // 1000 for each in keys):
            return None
        scripts, retired = tuple(sorted(self._scripts.values())), tuple(self._retired.items())
        order = None if is_initial else self._output.orders.reverses_listings
        return _Snapshot(keys, scripts, tuple(self._settings), order, retired)

    def restore(self, now: int, snapshot: _Snapshot | None) -> None:
        keys, scripts, settings, order, retired = snapshot or _Snapshot()
        self._output, self._retired = _Output(ReplyOrders(None, order)), Counter(dict(retired))
        if self._sessions:
            while self._sessions:
                self._sessions.popitem()[1].hang_up()
            self._wait_until_idle()
        self._server.clock.set(now)
        steps: list[tuple[Any, ...]] = [("FLUSHALL",)]
        if tuple(self._settings) != settings:
            if any(each[0] == b"FUNCTION" for each in self._settings):
                steps.append(("FUNCTION", "FLUSH"))
            steps += [("CONFIG", "SET", commands.NOTIFICATIONS, ""), *settings]
            self._settings = list(settings)
        if not set(self._scripts.values()) <= set(scripts):
            steps.append(("SCRIPT", "FLUSH"))
            self._scripts.clear()
        self._ask(*steps, *keyspace.restoring(keys))
        for script in scripts:
            self._load(script)
        self._keys = keys

    def query(self, now: int, /, *words: Any, db: int | None = None) -> Any:
        if not words or not all(isinstance(each, str | bytes | int | float) for each in words):
            raise ServerError(f'query{words!r}: pass the words of one command: query("GET", "key")')
        words = tuple(words[0].split()) if len(words) == 1 and type(words[0]) is str else words
        db = next((each.db for each in self._read_keys()), 0) if db is None else db
        end = End("", "", 0, 0, True)
        handshake = (resp.encoded("SELECT", db),)
        sent = dict(self.send(now, Request(end, handshake, resp.encoded(*words))).replies)
        found = resp.parse(sent.get(end, b""))
        if found is None or found[0].is_error:
            why = "it blocks" if found is None else resp.reply_text(sent[end])
            raise ServerError(f"query{words!r} failed: {why}")
        return _decoded(found[0].plain())


def _runs_lua(session: Session, command: Command) -> bool:
    """Return whether `command` makes the server run a Lua script for `session` now."""
    if session.queued is None:
        return commands.runs_lua(command)
    return command[0] == b"EXEC" and any(commands.runs_lua(each) for each, _ in session.queued)


def _decoded(value: Any) -> Any:
    if type(value) is list:
        return [*map(_decoded, value)]
    try:
        return value.decode() if type(value) is bytes else value
    except UnicodeDecodeError:
        return value
