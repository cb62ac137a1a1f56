"""The local state of one program: its fingerprint, and the summary that schedulers need."""

from __future__ import annotations

import asyncio
import gc
from collections import OrderedDict, deque
from dataclasses import dataclass, field
from itertools import groupby
from typing import Any, ClassVar, NamedTuple
from weakref import ref

from happysim.model.note import assumption
from happysim.model.raised import Details
from happysim.programs.errors import StartAgain, Stuck
from happysim.programs.frames import logged_kinds, own_frame, place
from happysim.programs.heap.fingerprint import HeapEncoder, hashed, with_walk
from happysim.programs.heap.fingerprint_rules import cancel_messages, kept_for
from happysim.programs.heap.stable_hashes import numbering_of, unstable_in_sets
from happysim.programs.loop import Future, Pending, Task
from happysim.programs.net.connections import Numbering
from happysim.programs.packets import End, Port
from happysim.programs.shims.captures import heard
from happysim.programs.shims.files.virtual_disk import Disk
from happysim.programs.states.cancellation import cancel_text
from happysim.programs.states.details import details_of, with_waits
from happysim.programs.states.instance import Instance
from happysim.programs.states.task_text import (
    globals_text,
    is_shown,
    task_texts,
    thread_texts,
    thread_waits,
    waits_for,
)
from happysim.programs.states.waits import Waits, waits_of
from happysim.programs.threads.reductions import twins
from happysim.programs.threads.state import (
    hash_locals,
    hash_locks,
    hash_stacks,
    paused,
    stack_values,
)
from happysim.programs.threads.thread import Wait

# The waits in which a server's main task is idle. "" is a bare future, or `gather`.
_IDLE = (
    "",
    "Server.serve_forever()",
    "Server.wait_closed()",
    "BaseSelectorEventLoop.sock_accept()",
    "Listener.serve_forever()",
    "Listener.wait_closed()",
    "Event.wait()",
    "sleep()",
    "wait()",
    "ProgramLoop.sock_accept()",
    "receive()",
)
# Iterators that fail if their container is emptied and filled again.
_ORDERED: tuple[Any, ...] = ({}, {}.values(), {}.items(), OrderedDict(), deque())
_FRAGILE = frozenset(map(type, (*map(iter, _ORDERED), *map(reversed, _ORDERED), iter({0}))))
# These outlive a step, and a reader that only its stream holds is never read.
_NOT_MISSED = (type(None), type, asyncio.AbstractEventLoop, asyncio.StreamReader)


class Move(NamedTuple):
    """The inputs that repeat a step. `order` is the order of the pending events after it."""

    before: LocalState
    after: LocalState
    happened: tuple[Any, ...]
    answers: tuple[tuple[Any, Any], ...]
    order: list[int]
    numbering: Numbering


@dataclass(eq=False)
class LocalState:
    """A local state. Runs in it may differ in their `accidents`, such as the order of a set.

    The accidents of the first path to it are canonical, and `moves_here` are the moves that
    reproduce them. `keys` identify the `pending` events, so that they can be triggered.
    """

    # True for a state of a random run; see `live.py`.
    is_live: ClassVar[bool] = False

    name: str
    moves_here: list[Move] = field(default_factory=list, repr=False)
    accidents: Any = None
    may_pause: bool = True
    pending: tuple[Pending, ...] = ()
    keys: tuple[int, ...] = ()
    is_up: bool = False
    is_done: bool = False
    is_busy: bool = False
    has_rung: bool = False
    # The connections that are open, with the bytes that have arrived and are not read.
    ends: dict[End, int] = field(default_factory=dict)
    ports: frozenset[tuple[bool, Port]] = frozenset()
    disk: Disk = ()
    calls: tuple[str, ...] = ()
    # The numbers of its open calls to nodes, and whether it takes other messages.
    awaits: tuple[int, ...] = ()
    reads: bool = False
    tasks: tuple[str, ...] = ()
    details: Details = field(default_factory=Details)
    cancellable: tuple[tuple[str, int], ...] = ()
    waits: Waits = field(default_factory=Waits)
    # The places in `pending` of each two threads that are alike; see `reductions.twins`.
    twins: tuple[tuple[int, int], ...] = ()
    # The error to report if no further event happens. A server may wait forever.
    stuck: Exception | None = None
    # By input: a `Step`, or the first question to the scheduler on the way to one.
    steps: dict[Any, Any] = field(default_factory=dict)
    # See `reads.py` and `shown.py`.
    results: dict[Any, Any] = field(default_factory=dict)
    was_shown: bool = False
    # For the node of several programs: its frozen tasks, its name, and the name of its disk.
    frozen: tuple[Any, str, str] | None = None

    def first_way(self) -> list[Move]:
        """Return the moves of the first path to this state, from the program's start."""
        way, local = [], self
        while local.moves_here:
            way.append(local.moves_here[0])
            local = way[-1].before
        return way[::-1]


class Fingerprinter:
    """The current state of a running program. Use it inside the run, but outside its sandbox."""

    def __init__(self, running: Instance, renumbers: bool) -> None:
        self.running, self.renumbers = running, renumbers
        loop, folder = running.loop, running.sandbox.folder
        self.keys = sorted(running.keys, key=self._rank)
        self.disk = () if folder is None else folder.disk()
        changed = running.isolation.changed().items()
        self.changes = [each for at, held in changed for each in at.changes(held)]
        running.start.remarks.changed.update(path for path, _ in self.changes)
        # Set by `name`: all objects that it holds, and new numbers for its connections.
        self.held: list[Any] = loop.tasks
        self.numbering: Numbering = {}
        self.accidents: Any = None
        self._has_lost_lock, self.size_bytes = False, 0
        self._unreachable: set[End] = set()
        # The bytes that were hashed, for `first_difference`.
        self.encoding = b""

    def _pending(self, key: int) -> Pending:
        return self.running.loop.pending[key][0]

    def _rank(self, key: int) -> tuple[int, Pending]:
        """Timers that keep their order are sorted by age, and all other events by value."""
        what = self._pending(key)
        return key if what.is_timer and not self.running.start.reorders_timers else 0, what

    def name(self) -> str:
        """Return a fingerprint that equivalent states share. Raises `Opaque` or `StartAgain`."""
        return with_walk(self._name, self.running.isolation.reachable.names)

    def partial_name(self) -> str:
        """Return the fingerprint of all but the objects that cannot be hashed."""

        def skipping(walk: HeapEncoder) -> str:
            walk.skips_opaque = True
            return self._name(walk)

        return with_walk(skipping, self.running.isolation.reachable.names)

    def _name(self, walk: HeapEncoder) -> str:
        running = self.running
        loop, around, network = running.loop, running.sandbox, running.loop.network
        walk.all((running.main, running.has_exited, self.changes, self.disk, *logged_kinds(loop)))
        if not running.is_done:
            walk.all((loop.has_rung, loop.clock.parts(), around.uniques, running.was_cancelled))
            walk.all((loop.threads.failed or None, loop.threads.named, *loop.threads.unread))
            walk.all((network.gives_ports, network.late_ports, sorted(around.calls), around.seeded))
            walk.all((around.folder and around.folder.descriptors(), around.identified))
            walk.add([network.bound[key] for key in sorted(network.bound, key=repr)])
            walk.all((*running.given_to_loop(), *around.patches.parts()))
            walk.all(walk.in_order(kept_for(loop)))
            if around.listeners:
                walk.all(heard(around))
            if loop.mail is not None:
                walk.add(loop.mail)
            numbering = self._tell_connections(walk) if network.ends else {}
            keys = self._tell_pending(walk) if self.keys else []
            walk.add(loop._ready)
            if loop.due or loop.left or loop.by_delay or loop.is_lent:
                joinable = [key in loop.by_delay.values() for key in keys]
                walk.all((loop.due, loop.left, joinable, loop.is_lent))
            hash_stacks(walk, loop.threads)
            walk.add(walk.in_order(running.failed))
            # The tasks that are only weakly referenced.
            walk.all(walk.in_order([each for each in loop.tasks if not walk.has_visited(each)]))
            walk.finish()
            hash_locals(walk, loop.threads, running.isolation.thread_locals)
            hash_locks(walk, around.locks)
            if running.start.servers:
                self._tell_disposable(walk)
                walk.all(sorted(around.uniques_of.items()))
            if around.of_sqlite:  # Garbage, too, may hold a lock.
                lost = [
                    each
                    for each in around.of_sqlite
                    if each.may_lock and not walk.has_visited(each)
                ]
                walk.all(walk.in_order(lost))
                self._has_lost_lock = bool(lost)
            if "get_name" in running.isolation.reachable.words:
                walk.all([each.given_name for each in walk.kept if type(each) is Task])
            if "cancel" in running.isolation.reachable.words:
                walk.all(cancel_messages(walk.kept))
            # Iterating over a set of tasks reveals their order of creation.
            for tasks in [each for each in walk.kept if type(each) is set] if loop.hashed else ():
                if len(tasks) > 1 and {Task, Future}.issuperset(map(type, tasks)):
                    walk.all(tasks)
            self.keys, self.numbering = keys, numbering
        self._note_accidents(walk)
        self.encoding = walk.encoding()
        self.size_bytes = len(self.encoding)
        return hashed(self.encoding)

    def _note_accidents(self, walk: HeapEncoder) -> None:
        """Record what may differ between runs in this state, such as the order of a set."""
        running, loop, isolation = self.running, self.running.loop, self.running.isolation
        walk.finish()
        if walk.orders and (kinds := unstable_in_sets(walk.kept, isolation.reachable.names)):
            isolation.stabilize(kinds)
            raise StartAgain
        self.held = walk.kept
        self.accidents = [walk.orders, numbering_of(running.sandbox, walk.kept)]
        if loop.hashed:
            futures = [each for each in self.held if type(each) in (Task, Future)]
            self.accidents += loop.hashed, [each._happysim_hash for each in futures]
        if running.start.cancels:
            numbers = [each._happysim_number for each in walk.in_order(loop.tasks)]
            self.accidents += loop.made, numbers

    def _tell_connections(self, walk: HeapEncoder) -> Numbering:
        ends = self.running.loop.network.ends
        clients: list[Any] = []
        servers: list[Any] = []
        for end in sorted(ends, key=lambda end: (str(end[2]), end[3:], end[:2])):
            if ends[end].is_disposable:
                continue
            if not self.renumbers or end.client != end.server:
                walk.all((*end, ends[end]))
            elif not end.serves:
                clients.append(ends[end])
            elif ends[end].far not in ends:
                servers.append(ends[end])
        found: Numbering = {}
        for sockets in clients, servers:
            for sock in walk.in_order(sockets):
                walk.all((sock.end.serves, sock, ends.get(sock.far)))
                found.setdefault(sock.end.port, []).append(sock.end.number)
        return {port: old for port, old in found.items() if old != [*range(len(old))]}

    def _tell_disposable(self, walk: HeapEncoder) -> None:
        walk.finish()
        ends = sorted(e for e in self.running.loop.network.ends.items() if e[1].is_disposable)
        self._unreachable = {end for end, sock in ends if not walk.has_visited(sock)}
        walk.all([(*end, sock) for end, sock in ends if end not in self._unreachable])

    def _tell_pending(self, walk: HeapEncoder) -> list[int]:
        pending, found = self.running.loop.pending, []
        for (_, what), alike in groupby(self.keys, self._rank):
            keys = list(alike)
            if len(keys) > 1:
                keys.sort(key=lambda key: walk.alone(pending[key][1]))
            for key in keys:
                walk.all((*what, pending[key][1]))
            found += keys
        return found

    def _holds_only_weakly(self) -> bool:
        weak = [each for each in self.held if issubclass(type(each), ref)]
        names, loop = self.running.isolation.reachable.names, self.running.loop
        targets = (each for each in map(ref.__call__, weak) if id(each) not in names)
        doubtful = [each for each in targets if not issubclass(type(each), _NOT_MISSED)]
        if not doubtful:
            return False
        roots: Any = (
            loop.tasks,
            loop._ready,
            loop.due,
            loop.pending,
            loop.network.bound,
            loop.network.ends,
        )
        roots += stack_values(loop.threads), self.running.given_to_loop()

        def misses_any(walk: HeapEncoder) -> bool:
            walk.all((*roots, self.changes))
            walk.finish()
            return not all(map(walk.has_visited, doubtful))

        return with_walk(misses_any, names | dict.fromkeys(map(id, weak), "weak"))

    @property
    def may_pause(self) -> bool:
        """Return False if a paused instance would behave differently from a replayed one.

        It may have garbage that it can observe, because the collector runs only between steps. Or
        it may be iterating over a global, which restoring the global would disturb.
        """
        if self._has_lost_lock or self._holds_only_weakly():
            return False
        iterated = gc.get_referents(*(each for each in self.held if type(each) in _FRAGILE))
        return self.running.isolation.may_pause_in(iterated)

    def fill(self, local: LocalState, tasks: tuple[str, ...] | None) -> None:
        """Set the fields of the new state `local` that schedulers read. `tasks` may be given."""
        running, loop = self.running, self.running.loop
        local.is_done, local.disk = running.is_done, self.disk
        local.details = details_of(loop)
        if loop.hashed > 1 or (self.accidents and self.accidents[0]):
            loop.note(
                assumption("only one iteration order was tried for sets", "one order of sets")
            )
        local.calls = tuple(sorted(running.sandbox.calls))
        local.tasks = tuple(globals_text(self.changes)) if self.changes else ()
        if local.is_done:
            return
        local.is_up, local.is_busy, local.has_rung = True, running.is_busy, loop.has_rung
        local.keys, local.accidents = tuple(range(len(self.keys))), self.accidents
        local.pending = tuple(map(self._pending, self.keys))
        local.twins = tuple(twins(loop, self.keys)) if loop.threads.all else ()
        ends = loop.network.ends.items()
        local.ends = {end: len(sock.buffer) for end, sock in ends if end not in self._unreachable}
        for task in () if local.is_busy else running.failed:
            name = type(task._exception).__name__
            # It may still be awaited. If it never is, the loop reports it when the program ends.
            loop.note(
                f"a task of program {running.start.name} raised {name}, and was not awaited at once"
            )
        if loop.mail is not None:
            local.awaits, local.reads = tuple(loop.mail.open), loop.mail.is_read
        if running.start.servers or running.start.faults.pauses:
            local.waits = waits_of(loop, self.keys)
        local.ports = frozenset(loop.network.bound)
        local.tasks = tasks or (*local.tasks, *task_texts(loop.tasks), *thread_texts(loop.threads))
        if running.start.cancels and (running.has_turned or not local.is_busy):
            targets = running.cancellable()
            local.cancellable = tuple(
                (cancel_text(each), each._happysim_number) for each in targets
            )
        if not local.is_busy and not local.pending:
            local.stuck = stuck(running)


def stuck(running: Instance) -> Exception | None:
    """Return the deadlock or failure of `running` if no further event happens, or None."""
    start, loop = running.start, running.loop
    if (failed := running.unawaited()) is not None:
        return failed
    listens = loop.network.bound or (loop.mail and loop.mail.is_read)
    threads = paused(loop.threads)
    is_idle = start.is_plain or waits_for(running.main) in _IDLE
    is_server = (start.names[1 + len(start.servers) :] or start.others) and listens and is_idle
    may_wait = start.daemon or ((start.is_app or is_server) and not (loop.mail and loop.mail.open))
    # A server waits for requests, and never for a mutex.
    if may_wait and not any(each.why is Wait.LOCK for each in threads):
        return None
    waits = [(own_frame(task), waits_for(task)) for task in loop.tasks if is_shown(task)]
    texts = {
        f"{at.f_code.co_name} awaits {what} in line {at.f_lineno}"
        for at, what in waits
        if at and what
    }
    blocked = [(each.title, *thread_waits(each, start.ownership)) for each in threads]
    texts |= {
        f"{title} waits in {what} ({at.f_code.co_name}, line {at.f_lineno})"
        for title, at, what in blocked
        if at and what
    }
    frames = (*(at for at, _ in waits), *(at for _, at, _ in blocked))
    frame = own_frame(running.main) or next(filter(None, frames), None)
    error = Stuck(with_waits(place(frame), loop, running.sandbox.locks), ", ".join(sorted(texts)))
    vars(error)["happysim_where"] = f"program {start.name}"
    return error
