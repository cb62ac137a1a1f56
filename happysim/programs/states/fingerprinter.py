"""Hashes the current state of a running program, and summarizes it as a `LocalState`."""

from __future__ import annotations

import asyncio
import gc
from collections import OrderedDict, deque
from itertools import groupby
from operator import itemgetter
from typing import Any
from weakref import ref

from happysim.programs.frames import logged_kinds
from happysim.programs.heap.fingerprint import HeapEncoder, hashed, with_walk
from happysim.programs.heap.fingerprint_rules import cancel_messages, values_keyed_by
from happysim.programs.heap.stable_hashes import numbering_of
from happysim.programs.loop import Future, Pending, Task
from happysim.programs.net.connection_numbers import Numbering
from happysim.programs.packets import End
from happysim.programs.shims.captures import captured_logs
from happysim.programs.states.cancellation import cancel_text
from happysim.programs.states.captions.details import details_of
from happysim.programs.states.captions.task_text import (
    globals_text,
    task_texts,
    thread_texts,
)
from happysim.programs.states.deadlock import deadlock_of
from happysim.programs.states.instance import Instance
from happysim.programs.states.local_state import LocalState
from happysim.programs.states.waits import waits_of
from happysim.programs.threads.fingerprint import (
    hash_locals,
    hash_locks,
    hash_stacks,
    stack_values,
)
from happysim.programs.threads.reductions import twins

# Iterators that fail if their container is emptied and filled again.
_ORDERED: tuple[Any, ...] = ({}, {}.values(), {}.items(), OrderedDict(), deque())
FRAGILE = frozenset(map(type, (*map(iter, _ORDERED), *map(reversed, _ORDERED), iter({0}))))
# A weak reference to one of these is harmless: they outlive a step, and a reader that only its
# stream holds is never read.
NOT_MISSED = (type(None), type, asyncio.AbstractEventLoop, asyncio.StreamReader)
# Of an entry of `Loop.pending`.
_EVENT = itemgetter(0)


class Fingerprinter:
    """Hashes the current state of the program `instance`.

    Use it inside `with instance:`, but outside the instance's sandbox. With `renumbers`, the
    program's connections to itself get canonical numbers.
    """

    def __init__(self, instance: Instance, renumbers: bool) -> None:
        self.instance, self.renumbers = instance, renumbers
        loop, folder = instance.loop, instance.sandbox.disk
        self.keys = sorted(instance.keys, key=self._rank)
        self.disk = () if folder is None else folder.image()
        changed = instance.isolation.changed().items()
        self.changes = [each for at, held in changed for each in at.changes(held)]
        instance.config.notes.changed.update(path for path, _ in self.changes)
        # Set by `name`: all objects that the program holds, and new numbers for its connections.
        self.held: list[Any] = loop.tasks
        self.numbering: Numbering = {}
        self.incidentals: Any = None
        self._has_lost_lock = False
        self._unreachable: set[End] = set()
        # The bytes that were hashed, for `first_difference`.
        self.encoding = b""

    def _rank(self, key: int) -> tuple[int, Pending]:
        """Return the sort key of the pending event `key`.

        Events sort by value, but timers sort by age if `reorder_timers` is off.
        """
        what = self.instance.loop.pending[key][0]
        return key if what.is_timer and not self.instance.config.reorders_timers else 0, what

    @property
    def has_equal_events(self) -> bool:
        """Whether two pending events have the same rank, so that only `name` can order them."""
        return len(set(map(self._rank, self.keys))) < len(self.keys)

    def name(self) -> str:
        """Return the state's fingerprint, which equivalent states share.

        Raises `Opaque` if an object cannot be hashed, or `StartAgain` if the run must be repeated.
        """
        return with_walk(self._name, self.instance.isolation.reachable.names)

    def partial_name(self) -> str:
        """Return the fingerprint of all but the objects that cannot be hashed."""

        def skipping(walk: HeapEncoder) -> str:
            walk.skips_opaque = True
            return self._name(walk)

        return with_walk(skipping, self.instance.isolation.reachable.names)

    def _name(self, walk: HeapEncoder) -> str:
        instance = self.instance
        loop, sandbox, network = instance.loop, instance.sandbox, instance.loop.network
        walk.all((instance.main, instance.has_exited, self.changes, self.disk, *logged_kinds(loop)))
        if not instance.is_done:
            walk.all(
                (loop.has_fired_timer, loop.clock.parts(), sandbox.uniques, instance.was_cancelled)
            )
            unread = loop.threads.unread
            losers = filter(loop.threads.races.has_lost, unread)
            walk.all((loop.threads.failed or None, loop.threads.named, *unread, *losers))
            walk.all(
                (network.gives_ports, network.late_ports, sorted(sandbox.calls), sandbox.seeded)
            )
            walk.all((sandbox.disk and sandbox.disk.descriptors(), sandbox.identified))
            walk.add([network.bound[key] for key in sorted(network.bound, key=repr)])
            walk.all((*instance.stored_on_loop(), *sandbox.patches.parts()))
            walk.all(walk.in_order(values_keyed_by(loop)))
            if sandbox.listeners:
                walk.all(captured_logs(sandbox))
            if loop.mail is not None:
                walk.add(loop.mail)
            numbering = self._hash_connections(walk) if network.ends else {}
            keys = self._hash_pending(walk) if self.keys else []
            walk.add(loop._ready)
            if loop.due or loop.left or loop.by_delay or loop.is_lent:
                joinable = [key in loop.by_delay.values() for key in keys]
                walk.all((loop.due, loop.left, joinable, loop.is_lent))
            hash_stacks(walk, loop.threads)
            walk.add(walk.in_order(instance.failed))
            # The tasks that are only weakly referenced.
            walk.all(walk.in_order([each for each in loop.tasks if not walk.has_visited(each)]))
            walk.finish()
            hash_locals(walk, loop.threads, instance.isolation.thread_locals)
            hash_locks(walk, sandbox.locks)
            if instance.config.servers:
                self._hash_disposable(walk)
                walk.all(sorted(sandbox.uniques_of.items()))
            if sandbox.of_sqlite:  # Garbage, too, may hold a lock.
                lost = [
                    each
                    for each in sandbox.of_sqlite
                    if each.may_lock and not walk.has_visited(each)
                ]
                walk.all(walk.in_order(lost))
                self._has_lost_lock = bool(lost)
            if "get_name" in instance.isolation.reachable.words:
                walk.all([each.given_name for each in walk.kept if type(each) is Task])
            if "cancel" in instance.isolation.reachable.words:
                walk.all(cancel_messages(walk.kept))
            # Iterating over a set of tasks reveals their order of creation.
            if loop.hashed:
                for tasks in [each for each in walk.kept if type(each) is set]:
                    if len(tasks) > 1 and {Task, Future}.issuperset(map(type, tasks)):
                        walk.all(tasks)
            self.keys, self.numbering = keys, numbering
        self._note_incidentals(walk)
        self.encoding = walk.encoding()
        return hashed(self.encoding)

    def _note_incidentals(self, walk: HeapEncoder) -> None:
        """Record the details that are not part of the fingerprint, such as the order of sets."""
        instance, loop, isolation = self.instance, self.instance.loop, self.instance.isolation
        walk.finish()
        if walk.orders:
            isolation.stabilize_sets(walk.kept)
        self.held = walk.kept
        self.incidentals = [walk.orders, numbering_of(instance.sandbox, walk.kept)]
        if loop.hashed:
            futures = [each for each in self.held if type(each) in (Task, Future)]
            self.incidentals += loop.hashed, [each._happysim_hash for each in futures]
        if instance.config.cancels:
            numbers = [each._happysim_number for each in walk.in_order(loop.tasks)]
            self.incidentals += loop.made, numbers

    def _hash_connections(self, walk: HeapEncoder) -> Numbering:
        ends = self.instance.loop.network.ends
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

    def _hash_disposable(self, walk: HeapEncoder) -> None:
        walk.finish()
        ends = sorted(e for e in self.instance.loop.network.ends.items() if e[1].is_disposable)
        self._unreachable = {end for end, sock in ends if not walk.has_visited(sock)}
        walk.all([(*end, sock) for end, sock in ends if end not in self._unreachable])

    def _hash_pending(self, walk: HeapEncoder) -> list[int]:
        pending, found = self.instance.loop.pending, []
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
        names, loop = self.instance.isolation.reachable.names, self.instance.loop
        targets = (each for each in map(ref.__call__, weak) if id(each) not in names)
        doubtful = [each for each in targets if not issubclass(type(each), NOT_MISSED)]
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
        roots += stack_values(loop.threads), self.instance.stored_on_loop()

        def misses_any(walk: HeapEncoder) -> bool:
            walk.all((*roots, self.changes))
            walk.finish()
            return not all(map(walk.has_visited, doubtful))

        return with_walk(misses_any, names | dict.fromkeys(map(id, weak), "weak"))

    @property
    def may_pause(self) -> bool:
        """Whether an instance may be kept in this state and resumed later, instead of replayed.

        It may not if the program can observe garbage collection, because the collector runs only
        between steps. Nor may it while it iterates over a global, which restoring that global would
        disturb.
        """
        if self._has_lost_lock or self._holds_only_weakly():
            return False
        iterated = gc.get_referents(*(each for each in self.held if type(each) in FRAGILE))
        return self.instance.isolation.may_pause_in(iterated)

    def fill(self, local: LocalState, tasks: tuple[str, ...] | None) -> None:
        """Set the fields of the new state `local` that schedulers read.

        `tasks` are the descriptions of its tasks, if the caller knows them already.
        """
        instance, loop = self.instance, self.instance.loop
        local.is_done, local.disk = instance.is_done, self.disk
        local.details = details_of(loop)
        local.calls = tuple(sorted(instance.sandbox.calls))
        local.tasks = tuple(globals_text(self.changes)) if self.changes else ()
        if local.is_done:
            return
        fill_running(local, instance, self.keys)
        local.twins = tuple(twins(instance.loop, self.keys))
        local.incidentals = self.incidentals
        ends = loop.network.ends.items()
        local.ends = {end: len(sock.buffer) for end, sock in ends if end not in self._unreachable}
        if instance.failed:
            local.held = instance.doubts_if_kept()
            if instance.loop.may_stay:
                local.neglected = instance.doubts_if_kept(but=instance.loop.about_to_read())
        local.tasks = tasks or (*local.tasks, *task_texts(loop.tasks), *thread_texts(loop.threads))
        if not local.is_busy and not local.pending:
            local.deadlock = deadlock_of(instance)


def fill_running(local: LocalState, instance: Instance, keys: list[int]) -> None:
    """Set the fields of `local` that need no hash. `keys` are the pending events of `instance`."""
    loop, config = instance.loop, instance.config
    local.is_up, local.is_busy = True, instance.is_busy
    local.has_fired_timer = loop.has_fired_timer
    local.is_between_lines = loop.threads.is_between_lines
    local.default_preemptions = loop.threads.default_preemptions
    local.ends_run = loop.threads.ends_run
    local.is_between_callbacks = loop.stops is not None and loop.stops.has_ended_step
    local.keys = tuple(range(len(keys)))
    local.pending = tuple(map(_EVENT, map(loop.pending.__getitem__, keys)))
    local.ports = frozenset(loop.network.bound)
    local.tls_ports = loop.network.tls_ports
    if loop.mail is not None:
        local.awaits, local.reads = tuple(loop.mail.open), loop.mail.is_read
    if config.servers or config.faults.pauses:
        local.waits = waits_of(loop, keys)
    if config.cancels and (instance.has_turned or not local.is_busy):
        tasks = instance.cancellable()
        local.cancellable = tuple((cancel_text(each), each._happysim_number) for each in tasks)
