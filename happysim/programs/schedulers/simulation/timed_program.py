"""The scheduler of a simulation: a program runs as a node, so every fault and link applies to it.

The node's single timer fires for the first entry of its event queue. The node starts at a random
point of its first millisecond, which seeds the scheduler's own decisions, so a trace only needs the
times for those. The program's draws come from the host, which records them; see `model/draws.py`.
In a trace of an earlier release they come from the scheduler's stream too.
"""

from __future__ import annotations

from bisect import bisect_right, insort
from collections.abc import Callable, Sequence
from dataclasses import field
from operator import itemgetter
from typing import Any, ClassVar

from happysim.content.freeze import freeze
from happysim.content.prng import Random, splitmix64
from happysim.errors import DiskFull
from happysim.model.draws import PACE, TOKEN_BITS, Draw, Pace, cut_off
from happysim.model.host import Host
from happysim.model.latency import NS_PER_S
from happysim.model.node import durable, on
from happysim.model.note import LATE_POLLS, assumption
from happysim.model.program_control import SimulatedCost
from happysim.programs import packets
from happysim.programs.config import seconds
from happysim.programs.internal_errors import own_errors_rejected
from happysim.programs.net import os_rules
from happysim.programs.net.node_messages import letter, send_letter
from happysim.programs.net.untried_cuts import cuts_at
from happysim.programs.packets import End, Packet, Port
from happysim.programs.pending_event import Pending
from happysim.programs.scheduler import Scheduler
from happysim.programs.schedulers.member import Member, check_alive
from happysim.programs.schedulers.search.program_search import BEGINS, GOES_ON
from happysim.programs.schedulers.simulation.channel import (
    ABANDONED,
    RESEND_MAX_NS,
    Acknowledged,
    Channel,
    LosslessChannel,
    Segment,
)
from happysim.programs.shims.files.crash_points import CrashPoint
from happysim.programs.shims.files.disk_image import left_by_crash, names_after_crash, present
from happysim.programs.shims.files.reordered_writes import after_reordering
from happysim.programs.shims.files.virtual_disk import Disk, File, after_crash
from happysim.programs.states.instance import BEGIN, CANCEL, DUE, GO_ON, PACKET
from happysim.programs.states.local_state import LocalState
from happysim.programs.states.replay import Step
from happysim.programs.states.simulated_steps import SimulatedSteps

_US, _MS = 1_000, 1_000_000
# Packets that notify the other programs of a restart, and of an opened port.
_IS_BACK, _LISTENS = "is back", "listens"
_RESEND = "resend"
# A loop that is never idle continues a millisecond later, at most this many times.
_POLLS_MAX = 500
# A server that polls is idle once it has set this many short timers without a message in or out.
_IDLE_AFTER = 3
# A thread that reads the clock and pauses at one place so many times in a row waits busily.
_SPINS_MIN = 12
# The tie-breaker that marks the event of a parked thread, and its delay if nothing wakes it.
_PARKED, _PARKED_NS = -1, 3600 * NS_PER_S
# States are compared around so many time slices in a row, and later around one in as many.
_COMPARED = 32
# A fault is injected at one in this many opportunities, while its budget lasts.
_FAULT_EVERY = 4
# At a prompt pace, a step has at most this many events. The last may be late, so that time passes.
# Only some pauses of a thread can take time. If the last cannot, those of the next step are late.
_MERGED_MAX = 64
# That limit for `Pace.RANDOM_MERGED`, under which time passes by itself.
_RANDOM_MERGED_MAX = 1024
# The bit above the state of the random generator that stands for `Pace.RANDOM_MERGED`.
_MERGES = 1 << 64
# The order of the event queue: by time, and then by tie-breaker.
_WHEN = itemgetter(0, 1)
_TIME = itemgetter(0)


class TimedProgram(Member):
    """A program as a node of a simulation in virtual time.

    `event_queue` holds tuples of (time, tie-breaker, kind, detail). `chance` is the state of the
    scheduler's random generator, with the bit `_MERGES`, or else a negated prompt `Pace`. `spent`
    lists the injected faults.
    """

    # Not a field: only the node of a running simulation has it. A `World` caches its steps.
    __slots__ = ("happysim_steps",)

    # In a second search it syncs at each crash point of a step.
    happysim_syncs_files: ClassVar[bool] = True
    # The ports that programs open by themselves when they start.
    _first_ports: ClassVar[Callable[[], dict[tuple[bool, Port], str]]]

    event_queue: list[tuple[int, int, str, Any]] = field(default_factory=list)
    channels: dict[str, Channel] = field(default_factory=dict)
    ports: dict[tuple[bool, Port], str] = field(default_factory=dict)
    # By end: the bytes written since it was last reported writable.
    written: dict[End, int] = field(default_factory=dict)
    chance: int = 0
    dialled: int = 0
    polls: int = 0
    # The timers below `ProgramConfig.poll_us` that it has set since its last message.
    short_timers: int = 0
    # Where a thread last paused after it had read the clock, and how often in a row it has.
    spin: tuple[str, int] = ("", 0)
    # The time slices in a row in which threads have only computed. For the current one, the event
    # that began it, and the fingerprint before that if one was taken.
    slices: int = 0
    before_slice: tuple[str, str] = ("", "")
    boot: int = durable(default=-1)
    ended: str = durable(default="")
    spent: str = durable(default="")
    lanes: str = durable(default="")
    disk: Disk = durable(default=())
    # The records that `Rot` may corrupt, by name. True means that the file is intact.
    file: dict[str, bool] = durable(default={})

    def happysim_local(self) -> LocalState:
        name, live = self.ended or self.own, getattr(self, "happysim_steps", None) or self._cache
        return live.known.get(name) or self._cache.known.get(name) or self.happysim_down(self.disk)

    def happysim_down(self, disk: Disk) -> LocalState:
        """Return the state of this program while it is not running, with the files in `disk`."""
        steps: SimulatedSteps | None = getattr(self, "happysim_steps", None)
        return self._cache.down(disk) if steps is None else steps.down(disk)

    def happysim_go_live(self, now: Callable[[], int]) -> None:
        steps = None if self._cache.caches_simulations else SimulatedSteps(self._cache, now)
        object.__setattr__(self, "happysim_steps", steps)

    def happysim_delays(self) -> Sequence[int]:
        return [each.least * _US for each in self.happysim_local().pending]

    def happysim_queued(self) -> Sequence[str]:
        local, is_alone = self.happysim_local(), len(self._cache.config.names) == 1
        return [_event_text(local, is_alone, *entry[2:]) for entry in self.event_queue]

    def happysim_events(self) -> int:
        steps: SimulatedSteps | None = getattr(self, "happysim_steps", None)
        return 0 if steps is None else len(steps.known)

    def on_start(self, host: Host) -> None:
        host.set_timer("next", BEGINS, seconds=(0, 0.000999))

    @on.timer("next")
    def go_on(self, host: Host, what: str) -> None:
        """Run all events that are due."""
        _in_series(self, lambda: _HandlerScheduler(self, host).finish())

    def take(self, host: Host, sender: str, message: Any) -> None:
        """Handle a message of any type."""
        _in_series(self, lambda: _HandlerScheduler(self, host).receive(sender, message))


TimedProgram.happysim_hidden = frozenset(TimedProgram.happysim_fields) - {"tasks"}


def _in_series(node: TimedProgram, take_steps: Callable[[], None]) -> None:
    steps: SimulatedSteps | None = getattr(node, "happysim_steps", None)
    with own_errors_rejected(node.name):
        if steps is None:
            take_steps()
        else:
            steps.in_series(take_steps)


def text_of_entry(kind: str, what: Any) -> str:
    """Return the trace text for a queued retransmission, cancellation or loop iteration.

    `kind` says which. For a retransmission, `what` is the peer.
    """
    return {_RESEND: f"sends again to {what}", CANCEL: "a task is cancelled"}.get(kind, GOES_ON)


def _event_text(local: LocalState, is_alone: bool, kind: str, what: Any) -> str:
    if kind == DUE:
        return str(local.pending[what].text)
    if kind == PACKET:
        return str(what.text(is_alone))
    return text_of_entry(kind, what)


class _HandlerScheduler(Scheduler):
    """The `Scheduler` of a simulated program during one handler call of its `node`."""

    def __init__(self, node: TimedProgram, host: Host) -> None:
        self.node, self.host, self.now = node, host, host.now
        self.config, self.local = node._cache.config, node.happysim_local()
        self._channel_class = LosslessChannel if self.config.is_on_links else Channel
        self._kept, self._has_read_clock = self._durable(), False
        self._draw_count = self._events = 0
        # Whether the last step was full, and has let no time pass.
        self._has_overflowed = node.chance == -Pace.MERGED and any(
            self._is_switch(entry) for entry in node.event_queue
        )
        if not node.own:
            self._begin()

    @property
    def peers(self) -> list[str]:
        return [name for name in self.config.names if name != self.node.name]

    def _durable(self) -> tuple[Any, ...]:
        node = self.node
        return node.boot, node.ended, node.spent, node.lanes, node.disk, node.file

    def _begin(self) -> None:
        node = self.node
        # Also derive it from the clock, because the disk may have been wiped.
        node.boot = max(node.boot + 1, self.now // _MS)
        node.chance = (self.now * 1009 + self.config.names.index(node.name)) % 2**64
        pace = self.host._given_value(PACE)
        if pace == Pace.RANDOM_MERGED:
            node.chance |= _MERGES
        elif pace:
            node.chance = -pace
        for lane in node.lanes.split():
            self.host._record_for("abandon", lane, None)
        if node.boot:
            for peer in self.peers:
                self._send(Packet(_IS_BACK, End(node.name, peer, 0, 0, True)))
        node.own, node.tasks = self.local.name, self.local.tasks
        if not self.local.is_done:
            disk, *undone = names_after_crash(self.local.disk).values()
            if undone:
                disk = self.choose([disk, *undone])
            disk = left_by_crash(disk, self._content_after_crash, self._mode_after_crash)
            self.local = node.happysim_down(disk)
            self._step(BEGIN, disk)

    def _mode_after_crash(self, file: File) -> int:
        return self.choose(file.modes[::-1])

    def _content_after_crash(self, file: File) -> bytes:
        allowed = ("", "tears") if self._has("tears", self.config.faults.tears) else ("",)
        if file.contents[-1] and (self.node.file or {}).get(file.name, True) is not True:
            allowed = ("rots",)
        ways = *after_crash(file), *after_reordering(file, self.config)
        _, paid, left = self.choose([each for each in ways if each[1] in allowed])
        self.node.spent += paid and f" {paid}"
        return left

    def receive(self, sender: str, message: Any) -> None:
        """Queue the arrival of `message`, and `finish`."""
        if isinstance(message, Segment | Acknowledged):
            self.hear(sender, message)
        else:
            # It may have to wait in a field, which cannot hold a frozen value.
            packet = letter(sender, self.node.name, None, self.host.operation)
            self.plan(0, 0, PACKET, packet._replace(data=message))
        self.finish()

    def finish(self) -> None:
        """Run the due events, and set the node's timer for the next one.

        As in a real event loop, arrivals come first, then due timers, then callbacks.
        """
        node, host = self.node, self.host
        for _ in range(self._events_max()):
            due = node.event_queue[: bisect_right(node.event_queue, self.now, key=_TIME)]
            if not due:
                break
            entry = min(due, key=self._is_timer) if len(due) > 1 else due[0]
            node.event_queue.remove(entry)
            self._events += 1
            # Real ties are never exact, so all effects of the first event may precede the second.
            is_last = len(due) == 1
            if entry[0] == self.now and not (is_last and self.config.is_on_links):
                is_last |= self.sample(2) == 0
            self._happen(entry[2], entry[3], is_last)
        if self.local.is_busy and all(each[2] != GO_ON for each in node.event_queue):
            self.plan(1000, 1000, GO_ON, None)
        check_alive(self.local)
        if self._durable() != self._kept:
            host.sync()
        host.cancel_timer("next")
        if node.event_queue:
            at, _, kind, what = node.event_queue[0]
            text = _event_text(self.local, len(self.config.names) == 1, kind, what)
            host.set_timer("next", text, seconds=max(0, at - self.now) / NS_PER_S)

    def _events_max(self) -> int:
        """Return how many events this step may have."""
        if self.node.chance >= _MERGES:
            return _RANDOM_MERGED_MAX
        return _MERGED_MAX if self.node.chance == -Pace.MERGED else len(self.node.event_queue)

    def _is_timer(self, entry: tuple[Any, ...]) -> bool:
        return bool(entry[2] == DUE and self.local.pending[entry[3]].is_timer)

    def _is_switch(self, entry: tuple[Any, ...]) -> bool:
        """Return whether `entry` resumes a thread now, after a pause that cannot take time."""
        at, _, kind, what = entry
        if kind != DUE or at != self.now:
            return False
        pending = self.local.pending[what]
        return bool(pending.is_thread and not pending.most)

    def plan(self, least_us: int, most_us: int, kind: str, what: Any) -> None:
        """Queue an event of `kind` with the detail `what`, due in `least_us` to `most_us`.

        Delays are random but mostly short, and end on a whole millisecond, so that some events tie.
        """
        event_queue, span = self.node.event_queue, (most_us - least_us) * _US
        at = self.now + least_us * _US
        if span or not self.config.is_on_links:  # Otherwise the draw would have no effect.
            at += span * self.sample(1000) ** 3 // 1000**3
        when = min(at + -at % _MS, self.now + most_us * _US), self._draw(1 << 16, not span)
        if kind == DUE and self.local.pending[what].is_timer and not self.config.reorders_timers:
            when = when[0], 0
        if kind == PACKET and what.kind != packets.DATAGRAM:
            for time, tie, other_kind, other in event_queue:
                if other_kind == PACKET and other.end == what.end:
                    when = max(when, (time, tie))
        insort(event_queue, (*when, kind, what), key=_WHEN)

    @property
    def _is_prompt(self) -> bool:
        """Whether each decision takes its first option; see `Pace`."""
        return self.node.chance < 0

    def _draw(self, outcomes: int, is_minor: bool) -> int:
        """Sample, but on links a minor draw does not shift later ones, so a run shrinks better."""
        if is_minor and self.config.is_on_links and not self._is_prompt:
            return outcomes * splitmix64(self.node.chance ^ len(self.node.event_queue))[1] >> 64
        return self.sample(outcomes)

    def _happen(self, kind: str, what: Any, is_last: bool) -> None:
        local = self.local
        if kind == _RESEND:
            self._resend(what)
        elif not local.is_up:
            if kind == PACKET:
                for reply in os_rules.replies_while_down(what):
                    self._send(reply)
        elif kind in (DUE, PACKET):
            if kind == PACKET and what.kind == packets.LETTER:
                what = what._replace(data=freeze(what.data))
            self._step(kind, local.keys[what] if kind == DUE else what, is_last)
            return
        elif kind == CANCEL and local.cancellable:
            self._step(CANCEL, self.choose(local.cancellable)[1], is_last)
        if is_last and self.local.is_busy:
            self._step(GO_ON, None)

    def _step(self, kind: str, what: Any, runs: bool = True) -> None:
        node, before = self.node, self.local
        may_pause = None if node.polls < _POLLS_MAX else False
        step_input = kind, what, may_pause if runs else True, may_pause
        event = before.pending[before.keys.index(what)] if kind == DUE else None
        is_thread, drawn = event is not None and event.is_thread, (node.chance, self._draw_count)
        if event is not None and is_thread and event.most:
            # Fingerprints are costly, so a long computation gets few.
            is_compared = node.slices and (node.slices < _COMPARED or not node.slices % _COMPARED)
            state = node._cache.fingerprint_of(before) if is_compared else ""
            node.before_slice = str(event.text), state
        self._has_read_clock = False
        step = node._cache.step(before, step_input, self)
        if step.error is not None:
            raise step.error.with_traceback(None)
        after = self.local = step.after
        self._count_costs(kind)
        sent, recorded = self._sync_at(step.crash_points)
        node.own, node.tasks = after.name, after.tasks
        node.polls = node.polls + 1 if after.is_busy else 0
        self._keep(after.disk, after.calls)
        for record in step.records[recorded:]:
            self.host._record_for(*record)
        if kind == PACKET or step.sent:
            node.short_timers, node.spin = 0, ("", 0)
        has_drawn = drawn != (node.chance, self._draw_count)
        self._plan_pending(step, self._parks(step, is_thread and not has_drawn))
        for packet in step.sent[sent:]:
            self._send(packet)
        if node.written:
            node.written = {end: n for end, n in node.written.items() if end.other in after.ends}
        if after.ports != before.ports:
            self._announce(sorted(after.ports - before.ports, key=repr), self.peers)
        if after.is_done:
            node.ended = after.name
            for packet in os_rules.closes_at_exit(before.ends, step.sent):
                self._send(packet)
        elif after.cancellable and self._injects("cancels", self.config.cancels):
            self.plan(0, 0, CANCEL, None)

    def _keep(self, disk: Disk, calls: Sequence[str]) -> None:
        """Store the files in `disk` and the open operations `calls`, which a restart needs."""
        node = self.node
        node.disk = disk
        node.lanes = " ".join(calls)
        if disk or node.file != {}:
            files = (file for file in present(disk) if not file.same_as)
            node.file = {file.name: True for file in files if any(file.contents[-1:])}

    def _sync_at(self, points: Sequence[CrashPoint]) -> tuple[int, int]:
        """Sync at each of the `points` of a step, because a node can crash at a sync.

        The packets and records before them take effect. Return the numbers of those.
        """
        sent = recorded = 0
        for point in points:
            for record in point.records[recorded:]:
                self.host._record_for(*record)
            for packet in point.sent[sent:]:
                self._send(packet)
            sent, recorded = point.outputs
            self._keep(point.disk, point.calls)
            if not self.is_disk_full():  # It syncs.
                self._kept = self._durable()
        return sent, recorded

    def _count_costs(self, kind: str) -> None:
        """Count an event of `kind` for the budget, before the node takes the files after it."""
        costs = self.node._cache.simulated_costs
        costs[SimulatedCost.START if kind == BEGIN else SimulatedCost.EVENT] += 1
        if self.local.disk != self.node.disk:
            costs[SimulatedCost.FILE_CHANGE] += 1

    def _parks(self, step: Step, is_of_thread: bool) -> bool | None:
        """Return whether `step` ends a time slice of a thread that has left the state as it was.

        Such a thread spins, and repeating that is useless. Return None in the middle of a slice.
        `is_of_thread` says that the step has resumed a thread, and has drawn nothing.
        """
        node, is_silent = self.node, not (step.sent or step.records or self._has_read_clock)
        new = []
        if is_of_thread and is_silent and self.config.parks_spinners:
            new = [step.after.pending[at] for at, origin in enumerate(step.origins) if origin < 0]
        if len(new) != 1 or not new[0].is_thread:
            node.slices, node.before_slice = 0, ("", "")
            return False
        if not new[0].most:
            return None
        (event, state), node.before_slice = node.before_slice, ("", "")
        if state and state == node._cache.fingerprint_of(step.after):
            return True
        node.slices = node.slices + 1 if event == new[0].text else 0
        return False

    def _plan_pending(self, step: Step, parks: bool | None) -> None:
        """Queue the new events of `step`. If `parks` is False, the parked threads go on too."""
        origins, events, ages = step.origins, self.local.pending, step.move.order
        woken = []
        kept = []
        for time, tie, kind, what in self.node.event_queue:
            if kind != DUE:
                kept.append((time, tie, kind, what))
            elif tie == _PARKED and parks is False:
                woken.append(what)
            elif what in origins:
                kept.append((time, tie, kind, origins.index(what)))
        self.node.event_queue = kept
        if not woken and -1 not in origins:
            return
        new = [place for place, origin in enumerate(origins) if origin < 0 or origin in woken]
        if parks:
            self.node.event_queue.append((self.now + _PARKED_NS, _PARKED, DUE, new.pop()))
            self.node.event_queue.sort(key=_WHEN)
        # A cached state orders equal events by their hashes, which a live one lacks.
        if new[1:] and not self.config.orders_by_hash:
            keeps = [each.is_timer and not self.config.reorders_timers for each in events]
            new.sort(key=lambda at: (keeps[at] and ages[at] + 1, events[at], ages[at]))
        for place in new:
            pending = events[place]
            if 0 < pending.least < self.config.poll_us and not pending.is_thread:
                self.plan(*self._poll_delay(pending), DUE, place)
                continue
            may_spin = pending.is_thread and self.config.poll_us and origins[place] < 0
            if may_spin and (least := self._spin_delay(pending)):
                self.plan(least, 2 * least, DUE, place)
                continue
            is_late = self._events == _MERGED_MAX or self._has_overflowed
            if pending.is_thread and is_late and self._is_prompt:
                self.plan(pending.most, pending.most, DUE, place)
                continue
            is_prompt = pending.is_thread and (self._is_prompt or self.sample(4))
            self.plan(pending.least, pending.least if is_prompt else pending.most, DUE, place)

    def _poll_delay(self, poll: Pending) -> tuple[int, int]:
        """Return the least and the most microseconds of the short timer `poll`.

        They double with each poll of an idle server, so a long wait takes few steps. A timer that
        sends something stays exact, and no poll is late by much more than the server has been idle.
        """
        node, longest = self.node, self.config.poll_us
        node.short_timers = min(node.short_timers + 1, _IDLE_AFTER + longest.bit_length())
        if node.short_timers <= _IDLE_AFTER:
            return poll.least, poll.most
        least = self._overslept(poll.least << (node.short_timers - _IDLE_AFTER - 1))
        return least, max(2 * least, poll.most)

    def _spin_delay(self, pause: Pending) -> int:
        """Return the least microseconds of a thread's `pause` if it waits busily, or else 0.

        A loop that polls a socket without a timeout until a deadline would take hundreds of steps.
        """
        if not self._has_read_clock:
            return 0
        place, spins = self.node.spin
        spins = min(spins + 1, _SPINS_MIN + 32) if place == str(pause.text) else 0
        self.node.spin = str(pause.text), spins
        return self._overslept(1000 << (spins - _SPINS_MIN)) if spins >= _SPINS_MIN else 0

    def _overslept(self, microseconds: int) -> int:
        """Note that polls oversleep, and return `microseconds` within their limit."""
        longest = self.config.poll_us
        text = (
            f"sleeps and timeouts below {seconds(longest)} took up to {seconds(2 * longest)} while "
            "their server was idle; if safety depends on them, pass timing=Timing()"
        )
        self.config.notes.assumptions.add(assumption(text, "polls oversleep", detail=LATE_POLLS))
        return min(longest, microseconds)

    def _has(self, name: str, budget: float) -> bool:
        return self.node.spent.split().count(name) < budget

    def _injects(self, name: str, budget: float) -> bool:
        happens = self._has(name, budget) and not (self._is_prompt or self.sample(_FAULT_EVERY))
        if happens:
            self.node.spent += f" {name}"
        return happens

    # -- the network -----------------------------------------------------------------------------

    def _channel(self, peer: str) -> Channel:
        known = self.node.channels
        return known.get(peer) or known.setdefault(peer, self._channel_class((self.node.boot, 0)))

    def _send(self, packet: Packet) -> None:
        peer, written = packet.end.owner, self.node.written
        if packet.kind == packets.DATA:
            written[packet.end] = written.get(packet.end, 0) + len(packet.data)
        if packet.kind == packets.LETTER:
            send_letter(self.host, packet)
        elif peer == self.node.name:
            self._arrive(packet)
        else:
            if packet.kind in (packets.CLOSE, packets.RESET):
                self._stop_connecting(packet.end)
            is_reliable = packet.kind != packets.DATAGRAM
            self.host.send(peer, self._channel(peer).segment(packet, is_reliable))
            self._plan_resend(peer)

    def _stop_connecting(self, end: End) -> None:
        """Withdraw a request to connect to `end` that a partition may have kept from arriving."""
        peer = end.owner
        channel = self._channel(peer)
        opening = channel.opening(end)
        if opening and self.host._is_cut_off(peer, cut_off(self.config.names.index(peer))):
            self.host.send(peer, channel.abandon(opening))

    def _announce(self, ports: Sequence[tuple[bool, Port]], peers: Sequence[str]) -> None:
        for key in ports:
            for peer in peers:
                if type(self.node)._first_ports().get(key) != self.node.name:
                    self._send(Packet(_LISTENS, End(self.node.name, peer, key[1], key[0], True)))

    def _plan_resend(self, peer: str) -> None:
        if self.config.is_on_links:
            return
        channel, node = self._channel(peer), self.node
        others = [each for each in node.event_queue if each[2:] != (_RESEND, peer)]
        if not channel.unacknowledged:
            node.event_queue = others
        elif len(others) == len(node.event_queue):
            self.plan(channel.resend_ns // _US, channel.resend_ns // _US, _RESEND, peer)

    def _resend(self, peer: str) -> None:
        channel = self._channel(peer)
        channel.resend_ns = min(2 * channel.resend_ns, RESEND_MAX_NS)
        for segment in channel.unacknowledged:
            self.host.send(peer, segment)
        self._plan_resend(peer)

    def hear(self, peer: str, message: Segment | Acknowledged) -> None:
        """Handle a `message` from the program `peer`."""
        if message.boots[0] > self._channel(peer).boots[1]:
            self._reset_peer(peer, message.boots[0])
        channel = self._channel(peer)
        is_meant = message.boots == channel.boots[::-1]
        channel.acknowledge(message.taken if is_meant else 0)
        if isinstance(message, Segment) and message.kind == packets.DATAGRAM:
            self.node.ports[True, message.packet.end.number] = peer
            self._arrive(message.packet)
        elif isinstance(message, Segment):
            if is_meant:
                for packet in channel.take(message):
                    self._arrive(packet)
            if not self.config.is_on_links:
                self.host.send(peer, Acknowledged(channel.taken, channel.boots))
            elif not is_meant:
                self._send(Packet(_IS_BACK, End(self.node.name, peer, 0, 0, True)))
        self._plan_resend(peer)

    def _reset_peer(self, peer: str, boot: int) -> None:
        """Reset the connections to a restarted `peer`, except those still being opened.

        `boot` is the peer's new incarnation number.
        """
        node = self.node
        coming = [each[3] for each in node.event_queue if each[2] == PACKET]
        again = self._channel(peer).unopened()
        node.channels[peer] = self._channel_class((node.boot, boot))
        opening = [each.end for each in coming if each.kind == packets.CONNECT]
        for end in (*self.local.ends, *opening):
            if end.other.owner == peer and all(each.end != end.other for each in again):
                self._arrive(Packet(packets.RESET, end))
        for packet in again:
            self._send(packet)
        self._announce(sorted(self.local.ports, key=repr), [peer])

    def _cuts_at(self, end: End) -> int:
        return cuts_at(self.config, end, self.local.tls_ports)

    def _arrive(self, packet: Packet) -> None:
        kind, end, data, _ = packet
        has_travelled = self.config.is_on_links and end.other.owner != self.node.name
        latency = (0, 0) if has_travelled else self.config.latency
        if kind == _LISTENS:
            self.node.ports[bool(end.number), end.port] = end.client
        elif kind == packets.ROOM:
            self.node.written.pop(end.other, None)
        elif kind == packets.DATA and data[1:] and self._injects("cuts", self._cuts_at(end)):
            cut = 1 + self.sample(len(data) - 1)
            self.plan(*latency, PACKET, packet._replace(data=data[:cut]))
            packet = packet._replace(data=data[cut:])
        if kind not in (_LISTENS, _IS_BACK, ABANDONED):
            self.plan(*latency, PACKET, packet)

    # -- Scheduler -------------------------------------------------------------------------------

    def sample(self, outcomes: int) -> int:
        chance = self.node.chance
        if chance < 0:
            return 0
        state, drawn = splitmix64(chance)
        self.node.chance = state | (chance & _MERGES)
        return outcomes * drawn >> 64

    def draw(self, wanted: Draw) -> int:
        self._draw_count += 1
        value = self.host._value_of(wanted)
        if value is None:  # A replay without a clock, of code that has got another draw.
            stream = f"{self.node.name} {self.node.own} {self._draw_count}"
            return Random(self.now, stream).below(wanted.outcomes or 1 << TOKEN_BITS)
        return value

    def is_disk_full(self) -> bool:
        try:
            self.host.sync()
        except DiskFull:
            return True
        return False

    def boots(self) -> int:
        return self.node.boot

    def clock(self, is_exact: bool) -> int:
        self._has_read_clock = True
        return self.now // _US

    def port_owner(self, is_datagram: bool, port: Port) -> str:
        ports = type(self.node)._first_ports() | self.node.ports
        return os_rules.port_owner(ports, is_datagram, port)

    def connection_number(self, server: str, port: Port) -> int:
        """Return a number for a new connection.

        Numbers differ after each restart, because a peer may still know the old ones.
        """
        self.node.dialled += 1
        return self.node.boot * 101 % 16_381 + self.node.dialled - 1

    def is_window_full(self, end: End, room: int) -> bool:
        return self.node.written.get(end, 0) > room
