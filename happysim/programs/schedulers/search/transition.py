"""One step of a search of programs: applies an event or a fault to the global state."""

from __future__ import annotations

import copy
import math
from collections.abc import Callable, Sequence
from functools import lru_cache, partial
from hashlib import blake2b
from operator import attrgetter
from typing import Any, Self

from happysim.content.overriding import overriding
from happysim.model.program_node import RunPhase
from happysim.model.program_runs import PickKind
from happysim.model.raised import AFTER_RAISE, AfterRaise
from happysim.programs import packets
from happysim.programs.errors import Stuck
from happysim.programs.fidelity import system as rows
from happysim.programs.net import os_rules
from happysim.programs.net.connection_numbers import Numbering, renumbered
from happysim.programs.net.cut_points import CUT_EVERYWHERE_MAX, cut_points
from happysim.programs.packets import End, Packet
from happysim.programs.scheduler import PACES, STEPWISE
from happysim.programs.schedulers.search.branches import Branch
from happysim.programs.schedulers.search.daemon_phase import DaemonPhase
from happysim.programs.schedulers.search.global_state import Burst, GlobalState, LastState
from happysim.programs.schedulers.search.picks import Mode, Picks
from happysim.programs.schedulers.search.search_scheduler import SearchScheduler
from happysim.programs.schedulers.search.timeline import EPOCH, NOW, Event, arrival, pending_events
from happysim.programs.shims.files.crash_points import CRASHES_MIDWAY, GOES_THROUGH, CrashPoint
from happysim.programs.shims.files.disk_image import (
    NAMES_SURVIVE,
    left_by_crash,
    modes_after_crash,
    names_after_crash,
)
from happysim.programs.shims.files.reordered_writes import after_reordering
from happysim.programs.shims.files.virtual_disk import File, after_crash
from happysim.programs.states.instance import BEGIN, CANCEL, DUE, GO_ON, PACKET
from happysim.programs.states.local_state import LocalState
from happysim.programs.states.replay import Step
from happysim.sandbox import error_marks


class Transition(SearchScheduler):
    """Applies one event or fault to a copy of a global state. `outcome` returns the result."""

    has_fired_timer = False

    def outcome(self) -> tuple[str, GlobalState]:
        """Return the fingerprint and the canonical form of the resulting state."""
        timeline, programs = self.timeline, tuple(self.programs.values())
        if self.is_over:
            timeline.keep([0])
        held = self.held and sorted(self.held, key=lambda each: self._arrival(each).order)
        burst = self.burst if any(map(_IS_BUSY, programs)) else _AT_REST
        drawn = () if self.is_over else self.picks.drawn
        spent = tuple(sorted(self.spent))
        rest: Any = spent, self.side, tuple(held), self.is_over, burst, drawn, self.unstarted
        has_ended = self.is_over and self.daemons.phase in (RunPhase.COUNTED, RunPhase.FINITE)
        if self.daemons.phase is not RunPhase.AWAITING and not has_ended:
            rest += (self.daemons,)
        content = _hashed(rest) + self._content()
        return blake2b(content, digest_size=16).hexdigest(), GlobalState(programs, timeline, *rest)

    def _content(self) -> bytes:
        """Return bytes that identify the programs' states and their pending events."""
        names = "".join(map(_NAME, self.programs.values())).encode()
        content = names + self.timeline.canonical()
        return self._without_time(content) if self._ignores_time else content

    @property
    def _ignores_time(self) -> bool:
        """True if states that differ only in the time on the clocks are to be merged."""
        return self.daemons.phase is RunPhase.FINITE and EPOCH in self.timeline.events

    def _without_time(self, content: bytes) -> bytes:
        """Return `content`, the result of `_content`, without the time if that is possible."""
        names = [self._timeless_name(local) for local in self.programs.values()]
        if not all(names):
            return content
        timeline = self.timeline.copy()
        timeline.keep([at for at, each in enumerate(timeline.events) if each != EPOCH])
        return b"timeless" + b"".join(names) + timeline.canonical()

    def _timeless_name(self, local: LocalState) -> bytes:
        """Return a name for `local` that leaves out the time, or b"" if the time matters to it."""
        return local.name.encode()

    # -- events and faults -----------------------------------------------------------------------

    def begin(self, has_crashed: bool) -> None:
        self.unstarted = tuple((name, has_crashed) for name in self.caches)
        self.start(next(iter(self.caches)))

    def start(self, name: str) -> None:
        """Start the programs that have not started yet, in order. `name` is the first of them.

        The step ends before a second program would make a nondeterministic choice, because their
        branches would multiply. Nothing else is enabled until all have started, so the same states
        follow. Older traces record the choices of all programs in their first step.
        """
        while self.unstarted:
            if self.picks.has_picked and not self.picks.has_more_given and self._start_picks():
                return
            (name, has_crashed), self.unstarted = self.unstarted[0], self.unstarted[1:]
            self._begin(name, has_crashed)

    def _start_picks(self) -> bool:
        """Return whether the next unstarted program branches (makes a pick) when it starts."""
        name, has_crashed = self.unstarted[0]
        return self._trial_copy(name, lambda each: each._begin(name, has_crashed)).picks.has_picked

    def _trial_copy(self, name: str, take: Callable[[Self], None]) -> Self:
        """Return a copy of this transition, on which `take` has run a step of the program `name`.

        The trial takes the first option at each branch.
        """
        trial, cache = copy.copy(self), self.caches[name]
        trial.programs, trial.timeline = dict(self.programs), self.timeline.copy()
        trial.spent, trial.held, trial.records = [*self.spent], [*self.held], []
        trial.picks = Picks(Branch([]), Mode())
        trial.picks.drawn = self.picks.drawn
        try:
            with overriding(cache, "taken", None):
                take(trial)
        except Exception as error:
            # An exception of the program is raised again when it really takes the step.
            if not error_marks.PLACE.is_on(error):
                raise
        return trial

    def go_on(self, name: str) -> None:
        self._step(name, GO_ON, None)

    def happen(self, at: int) -> None:
        event, is_busy = self.timeline.event(at), self._is_busy
        name, packet = event.owner, event.packet
        if self.picks.journal is not None:
            self.picks.journal.happened(event)
        self.has_fired_timer |= event.is_timed
        self.timeline.pass_until(at, is_busy)
        if self.burst.has_arrival or not event.is_timer:
            counts = is_busy and self.caches[name].config.overlaps != math.inf
            self.burst = Burst(True, self.burst.overlaps + counts, self.burst.is_stepwise)
        if packet is None:
            self._fire(event)
        else:
            self._deliver(name, packet)

    def _deliver(self, name: str, packet: Packet) -> None:
        if self.programs[name].is_up:
            self._step(name, PACKET, packet)
        elif replies := os_rules.replies_while_down(packet):
            for reply in replies:
                self._send(reply)
            self._prune_packets()

    def _fire(self, event: Event) -> None:
        self._step(event.owner, DUE, self.programs[event.owner].keys[event.place])

    def cut(self, at: int) -> None:
        """Split the TCP segment at index `at`, and deliver its first part.

        The rest arrives when the whole would have.
        """
        whole: Any = self.timeline.event(at).packet
        self.spent.append(f"cuts {whole.end.owner}")
        if len(whole.data) > CUT_EVERYWHERE_MAX:
            notes = self.caches[whole.end.owner].config.notes
            notes.gaps.add(rows.LONG_SEGMENT.note(CUT_EVERYWHERE_MAX))
        cut = self._pick({f"after byte {length}": length for length in cut_points(whole.data)})
        self.timeline.replace(at, self._arrival(whole._replace(data=whole.data[cut:])))
        first = self._arrival(whole._replace(data=whole.data[:cut]))
        self.happen(self.timeline.add(first, -self.timeline.bound(0, at), math.inf))

    def drop(self, at: int) -> None:
        """Drop a packet. Dropping a TCP segment resets its connection at both ends."""
        lost: Any = self.timeline.event(at).packet
        self.spent.append("drops")
        self.timeline.pass_until(at, self._is_busy)
        if lost.kind != packets.DATAGRAM:
            ends = lost.end, lost.end.other
            self._remove(lambda each: each.end in ends)
            for end in ends:
                self._send(Packet(packets.RESET, end))
            self._prune_packets()

    def duplicate(self, at: int) -> None:
        twice: Any = self.timeline.event(at).packet
        self.spent.append("duplicates")
        self.happen(at)
        self._send(twice)

    def cancel(self, name: str, task: int) -> None:
        self._spend_fault(f"cancels {name}")
        self._step(name, CANCEL, task)

    def crash(self, name: str) -> None:
        self._spend_fault("crashes")
        self._take_down(name)

    def _after_exception(self, name: str, error: Exception) -> None:
        """Raise the `error` of the program `name`, or crash it instead; see `AfterRaise`."""
        after_raise = AFTER_RAISE.get()
        # Nothing would go on after the crash of a program that is a node by itself.
        is_alone = not (self._config.names[1:] or self._config.others or self._config.folder)
        if after_raise is AfterRaise.END or is_alone or isinstance(error, Stuck):
            raise error.with_traceback(None)
        if after_raise is AfterRaise.FREEZE:
            self.spent.append(LastState.of(self._config.names.index(name), self.programs[name]))
        self._take_down(name)

    def _take_down(self, name: str) -> None:
        self.records += [("abandon", lane, None) for lane in self.programs[name].calls]
        for end in self.programs[name].ends:
            self._send(Packet(packets.RESET, end.other))
        self.programs[name] = self.caches[name].down(self.programs[name].disk)
        self.timeline.reschedule(name, (), ())
        self._prune_packets()

    def restart(self, name: str) -> None:
        self._spend_fault("restarts")
        self.spent.append(f"boots {name}")
        self._begin(name, has_crashed=True)

    def partition(self, side: tuple[str, ...]) -> None:
        self._spend_fault("partitions")
        self.side = side
        self.held = self._remove(self._crosses)

    def heal(self) -> None:
        self._spend_fault("heals")
        held, self.held, self.side = self.held, [], ()
        for each in held:
            self._send(each)

    def end(self) -> None:
        self.is_over = True

    # -- the end of a run ------------------------------------------------------------------------

    def repeat(self, daemon: str, state: str) -> None:
        """End the run in `state`, after which `daemon` and the others only repeat their states."""
        self.is_over, self.daemons = True, DaemonPhase(RunPhase.REPEATED, ended_in=state)

    def cut_at_horizon(self) -> None:
        self.is_over, self.daemons = True, DaemonPhase(RunPhase.CUT)

    @property
    def has_only_daemons(self) -> bool:
        """True if all the programs that a run waits for have ended."""
        awaited = self._config.awaited
        are_done = map(_IS_DONE, map(self.programs.__getitem__, awaited))
        return bool(awaited) and all(are_done) and not self.unstarted

    @property
    def is_idle(self) -> bool:
        """True if no event is pending, and no restart or heal could bring one about."""
        if self._is_busy or any(event.owner for event in self.timeline.events):
            return False
        is_down = any(not (local.is_up or local.is_done) for local in self.programs.values())
        return not ((is_down and self._has("restarts")) or (self.held and self._has("heals")))

    @property
    def may_fire_timer(self) -> bool:
        """True if no program is busy, and a timer may be the next event."""
        timeline = self.timeline
        return not self._is_busy and any(timeline.event(at).is_timed for at in timeline.enabled(""))

    @property
    def is_disturbed(self) -> bool:
        """True if this step has injected or repaired a fault, or delivered a node's message."""
        before = self._before
        has_same_faults = len(self.spent) == len(before.spent) and self.side == before.side
        return not has_same_faults or self.daemons.messages != before.daemons.messages

    @property
    def is_live(self) -> bool:
        """True in a random run, whose states have no fingerprints."""
        return self.picks.journal is not None and self.picks.journal.is_live

    # -- time ------------------------------------------------------------------------------------

    @property
    def _is_busy(self) -> bool:
        return any(map(_IS_BUSY, self.programs.values()))

    def _spend_fault(self, budget: str) -> None:
        """Count one fault against `budget`, and let any time pass before the next event is due."""
        self.spent.append(budget)
        self.timeline.pass_until(self._add(NOW, 0, math.inf), self._is_busy)

    # -- steps of programs -----------------------------------------------------------------------

    def _begin(self, name: str, has_crashed: bool) -> None:
        disk = self.programs[name].disk
        if has_crashed and disk:
            if self._inject("wipes", "the disk is there", "the disk is wiped"):
                disk = tuple(each for each in disk[:1] if not each.contents)
            if (ways := names_after_crash(disk)).keys() - {NAMES_SURVIVE}:
                disk = self._pick(ways)
            disk = left_by_crash(
                disk, partial(self._content_after_crash, name), self._mode_after_crash
            )
        cache = self.caches[name]
        self.programs[name] = cache.down(disk)
        if self.is_live and cache.live is not None:
            self.programs[name] = cache.live.before_start(self.programs[name])
        self._step(name, BEGIN, disk)

    def _mode_after_crash(self, file: File) -> int:
        mode: int = self._pick(modes_after_crash(file))
        return mode

    def _content_after_crash(self, name: str, file: File) -> bytes:
        config = self.caches[name].config
        ways = {
            text: (paid, left)
            for text, paid, left in (*after_crash(file), *after_reordering(file, config))
            if not paid or self._has(paid)
        }
        paid, left = self._pick(ways)
        if paid:
            self.spent.append(paid)
        return bytes(left)

    def _step(self, name: str, kind: str, what: Any) -> None:
        """Give the program `name` an input, and run it until it is idle or an event may interleave.

        `kind` is the type of input, such as a packet, and `what` its argument. The program's errors
        propagate.
        """
        cache = self.caches[name]
        self._config = cache.config
        self.picks.drawer = cache.config.names.index(name)
        may_overlap = self.burst.overlaps < cache.config.overlaps
        may_fire, may_arrive = self._enabled_now(name, may_overlap)
        cancels = cache.config.cancels
        may_cancel = cancels > 0 and self.spent.count(f"cancels {name}") < cancels
        while True:
            if kind == GO_ON and (may_fire or may_arrive):  # One turn, for either reason.
                may_fire = may_arrive = True
            before, self._opened = self.programs[name], []
            step_input: tuple[Any, ...] = kind, what, may_fire, may_arrive, may_cancel
            if cache.config.between_callbacks:  # No False is added, because traces hash the input.
                step_input += (True,)
            step = cache.step(before, step_input, self)
            if step.error is not None:
                self._after_exception(name, step.error)
                return
            if step.crash_points and self._crashes_midway(name, step.crash_points):
                return
            self._apply(name, step)
            after = step.after
            if not after.is_busy or after.is_between_callbacks:
                return
            if step.is_polling:  # One more event may reach it, whatever the bound on overlaps.
                self.burst = Burst(True, min(self.burst.overlaps, cache.config.overlaps - 1), True)
                may_overlap = True
            may_fire, may_arrive = self._enabled_now(name, may_overlap)
            if may_fire and not self.burst.has_arrival:
                return
            if (
                may_fire
                or (may_arrive and not after.has_fired_timer)
                or (may_cancel and after.cancellable)
            ):
                if self.burst.is_stepwise or self.picks.choose(PACES, PickKind.OVERLAP) == STEPWISE:
                    self.burst = Burst(*self.burst[:2], True)
                    return
                may_overlap = may_cancel = False
                may_fire, may_arrive = self._enabled_now(name, may_overlap)
            kind, what = GO_ON, None

    def _crashes_midway(self, name: str, points: Sequence[CrashPoint]) -> bool:
        """Choose whether `name` crashes at one of the `points` of its step, and if so crash it."""
        faults = self._config.faults
        unstarted = {name, *(other for other, _ in self.unstarted)}
        others = (local for other, local in self.programs.items() if other not in unstarted)
        down = sum(not (local.is_up or local.is_done) for local in others)
        is_spared = name not in (faults.crashable or [name]) or down >= faults.down_max
        if is_spared or not self._has("crashes"):
            return False
        if self.picks.choose((GOES_THROUGH, CRASHES_MIDWAY), PickKind.FAULT) == GOES_THROUGH:
            return False
        point: CrashPoint = self._pick({point.text: point for point in points})
        ends = dict.fromkeys(point.ends, 0)
        self.programs[name] = LocalState("", ends=ends, disk=point.disk, calls=point.calls)
        self.records += point.records
        for packet in point.sent:
            self._send(packet)
        self.crash(name)
        return True

    def _apply(self, name: str, step: Step) -> None:
        """Apply the new state, timers and packets of `step`, which the program `name` took."""
        before = self.programs[name]
        after = self.programs[name] = step.after
        self.records += step.records
        if self.picks.journal is not None:
            self.picks.journal.stepped(name, step)
        if step.origins or before.keys:
            pending = pending_events(name, after.pending, len(self.caches) == 1)
            self.timeline.reschedule(name, step.origins, pending)
        for packet in step.sent:
            self._send(packet)
        if step.numbering:
            self._renumber_connections(name, step.numbering)
        if after.is_done:
            for packet in os_rules.closes_at_exit(before.ends, step.sent):
                self._send(packet)
        self._prune_packets()

    def _enabled_now(self, name: str, may_overlap: bool) -> tuple[bool | None, bool | None]:
        """Return whether a timer of `name` may fire at this instant, and a packet arrive.

        None instead of a flag rules that event out for the whole step. `may_overlap` says whether
        the `overlaps` bound still lets an event arrive while callbacks are ready.
        """
        if self.burst.has_arrival and not may_overlap:
            return None, None
        may_fire, may_arrive = self.timeline.at_once(name)
        return may_fire, may_arrive if may_overlap else None

    # -- the network -----------------------------------------------------------------------------

    def _crosses(self, packet: Packet) -> bool:
        return (packet.end.client in self.side) != (packet.end.server in self.side)

    def _arrival(self, packet: Packet) -> Event:
        return arrival(packet, self.caches[packet.end.owner].config.latency, len(self.caches) == 1)

    def _send(self, packet: Packet) -> None:
        if self.side and self._crosses(packet):
            self.held.append(packet)
        else:
            event = self._arrival(packet)
            self._add(event, event.least, event.most)

    def _renumber_connections(self, name: str, numbering: Numbering) -> None:
        for at, event in enumerate(self.timeline.events):
            if (each := event.packet) and each.kind != packets.DATAGRAM:
                packet = Packet(each.kind, renumbered(each.end, numbering, name), *each[2:])
                self.timeline.replace(at, self._arrival(packet))

    def _remove(self, is_gone: Callable[[Packet], bool]) -> list[Packet]:
        """Remove from the timeline the packets that satisfy `is_gone`, and return them."""
        events = self.timeline.events
        gone = {at: each.packet for at, each in enumerate(events) if each.packet}
        gone = {at: each for at, each in gone.items() if is_gone(each)}
        self.timeline.keep([at for at in range(len(events)) if at not in gone])
        return list(gone.values())

    def _prune_packets(self) -> None:
        """Remove the packets whose receiver has closed its socket, and reset their senders."""
        if not (self.held or self.timeline.has_streams()):
            return
        found = self._packets()
        deaf = {each.end for each in found if each.end not in self.programs[each.end.owner].ends}
        if deaf:
            deaf -= {each.end for each in found if each.kind in (packets.CONNECT, packets.DATAGRAM)}
        if deaf:
            self.held = [each for each in self.held if each.end not in deaf]
            self._remove(lambda each: each.end in deaf)
            for each in os_rules.resets_for(found, deaf, self._is_open):
                self._send(each)

    def _is_open(self, end: End) -> bool:
        return end in self.programs[end.owner].ends


_IS_BUSY, _NAME, _AT_REST = attrgetter("is_busy"), attrgetter("name"), Burst()
_IS_DONE = attrgetter("is_done")


@lru_cache(maxsize=1 << 12)
def _hashed(parts: tuple[Any, ...]) -> bytes:
    return blake2b(ascii(parts).encode(), digest_size=16).digest()
