"""The scheduler of a search: applies one event or fault to the global state."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from functools import lru_cache
from itertools import count
from operator import attrgetter
from typing import Any, TypeVar

from happysim.model.unexplored import Sampled
from happysim.programs import packets
from happysim.programs.config import US_PER_S, seconds
from happysim.programs.net import rules
from happysim.programs.net.connections import Numbering, renumbered
from happysim.programs.packets import End, Packet, Port
from happysim.programs.scheduler import PACES, STEPWISE, Scheduler
from happysim.programs.schedulers import zone
from happysim.programs.schedulers.global_state import (
    EPOCH,
    NOW,
    Burst,
    Due,
    Moment,
    Timed,
    coming,
    next_of,
    owner,
)
from happysim.programs.schedulers.picks import BRANCHES_MAX, Picks
from happysim.programs.shims.files import File, after_crash
from happysim.programs.states.instance import BEGIN, CANCEL, DUE, GO_ON, PACKET
from happysim.programs.states.transition_cache import States, Step

_T = TypeVar("_T")
# A segment of no more bytes than these is cut at every place.
CUT_EVERYWHERE_MAX = 32
# How long it was, where a clock is read after a fault that may last for ever.
_LONG_US = 3600 * US_PER_S


class Change(Scheduler):
    """A moment that is being changed. `records` are for the history of clients."""

    def __init__(self, states: Mapping[str, States], moment: Moment, picks: Picks) -> None:
        self.states, self.picks = states, picks
        picks.drawn = moment.drawn
        self.programs = dict(zip(states, moment.programs, strict=True))
        self.timed, self.zone = list(moment.timed), moment.zone
        self.spent, self.side, self.held = list(moment.spent), moment.side, list(moment.held)
        self.is_over, self.burst = False, moment.burst
        self.records: list[tuple[str, str, Any]] = []
        # The program that takes a step, and the connections that it has begun in it.
        self._start = next(iter(states.values())).start
        self._dialled: list[End] = []

    def moment(self) -> Moment:
        """What has come of it, in order of content."""
        places = sorted(range(1, len(self.timed)), key=[*map(_order, self.timed)].__getitem__)
        self._keep([0] if self.is_over else [0, *places])
        spent, held = tuple(sorted(self.spent)), tuple(sorted(self.held, key=_order))
        programs = tuple(self.programs.values())
        burst = self.burst if self._is_busy else _AT_REST
        rest = self.side, held, self.is_over, burst, 0 if self.is_over else self.picks.drawn
        return Moment(programs, tuple(self.timed), self.zone, spent, *rest)

    # -- what may happen -------------------------------------------------------------------------

    def begin(self, has_crashed: bool) -> None:
        for name in self.states:
            self._begin(name, has_crashed)

    def go_on(self, name: str) -> None:
        self._step(name, GO_ON, None)

    def happen(self, at: int) -> None:
        what = self.timed[at]
        self._pass_until(at)
        if self.burst.has_arrival or not self._is_timer(what):
            counts = self._is_busy and self.states[owner(what)].start.overlaps != math.inf
            self.burst = Burst(True, self.burst.overlaps + counts, self.burst.is_stepwise)
        if isinstance(what, Due):
            self._step(what.program, DUE, self.programs[what.program].keys[what.place])
        elif isinstance(what, Packet) and self.programs[owner(what)].is_up:
            self._step(owner(what), PACKET, what)
        elif isinstance(what, Packet) and (replies := rules.replies_while_down(what)):
            for reply in replies:
                self._send(reply)
            self._forget()

    def cut(self, at: int) -> None:
        """The first part of a segment arrives. The rest does when the whole would have."""
        whole: Any = self.timed[at]
        size, name = len(whole.data), owner(whole)
        self.spent.append(f"cuts {name}")
        cuts = range(1, size) if size <= CUT_EVERYWHERE_MAX else (1, size // 2, size - 1)
        cut = self._pick({f"after byte {each}": each for each in cuts})
        self.zone = zone.with_time(self.zone, -self.zone[0][at], math.inf)
        self.timed[at] = whole._replace(data=whole.data[cut:])
        self.timed.append(whole._replace(data=whole.data[:cut]))
        self.happen(len(self.timed) - 1)

    def drop(self, at: int) -> None:
        """A datagram is lost. With a segment its connection is: both ends hear of a reset."""
        lost: Any = self.timed[at]
        self.spent.append("drops")
        self._pass_until(at)
        if lost.kind != packets.DATAGRAM:
            ends = lost.end, lost.end.other
            self._keep(
                [n for n, each in enumerate(self.timed) if getattr(each, "end", 0) not in ends]
            )
            for end in ends:
                self._send(Packet(packets.RESET, end))
            self._forget()

    def duplicate(self, at: int) -> None:
        twice: Any = self.timed[at]
        self.spent.append("duplicates")
        self.happen(at)
        self._send(twice)

    def cancel(self, name: str, task: int) -> None:
        self._befall(f"cancels {name}")
        self._step(name, CANCEL, task)

    def crash(self, name: str) -> None:
        self._befall("crashes")
        self.records += [("abandon", lane, None) for lane in self.programs[name].calls]
        for end in self.programs[name].ends:
            self._send(Packet(packets.RESET, end.other))
        self.programs[name] = self.states[name].down(self.programs[name].disk)
        self._renumber(name, ())
        self._forget()

    def restart(self, name: str) -> None:
        self._befall("restarts")
        self.spent.append(f"boots {name}")
        self._begin(name, has_crashed=True)

    def partition(self, side: tuple[str, ...]) -> None:
        self._befall("partitions")
        self.side = side
        self.held = [
            each for each in self.timed if isinstance(each, Packet) and self._crosses(each)
        ]
        self._keep([at for at, each in enumerate(self.timed) if each not in self.held])

    def heal(self) -> None:
        self._befall("heals")
        held, self.held, self.side = self.held, [], ()
        for each in held:
            self._send(each)

    def end(self) -> None:
        self.is_over = True

    # -- time ------------------------------------------------------------------------------------

    @property
    def _is_busy(self) -> bool:
        return any(map(_IS_BUSY, self.programs.values()))

    def _is_timer(self, what: Timed) -> bool:
        return type(what) is Due and self.programs[what.program].pending[what.place].is_timer

    def _pass_until(self, at: int) -> None:
        """That time is now."""
        self.zone = zone.as_first(self.zone, at, tuple(coming(self.timed) + [0] * self._is_busy))
        self.timed[at] = NOW
        self._keep([at, *range(1, at), *range(at + 1, len(self.timed))])

    def _befall(self, budget: str) -> None:
        """A fault comes at any time before whatever else would have been next."""
        self.spent.append(budget)
        self._add(NOW, 0, math.inf)
        self._pass_until(len(self.timed) - 1)

    def _add(self, what: Timed, least: float, most: float) -> None:
        self.timed.append(what)
        self.zone = zone.with_time(self.zone, least, most)

    def _keep(self, places: list[int]) -> None:
        if places != list(range(len(self.timed))):
            self.timed, self.zone = (
                [self.timed[at] for at in places],
                zone.only(self.zone, tuple(places)),
            )

    # -- steps of programs -----------------------------------------------------------------------

    def _begin(self, name: str, has_crashed: bool) -> None:
        disk = self.programs[name].disk
        if has_crashed and disk:
            if self._inject("wipes", "the disk is there", "the disk is wiped"):
                disk = tuple(each for each in disk[:1] if not each.contents)
            disk = tuple(self._left_of(each) if each.contents else each for each in disk)
        self.programs[name] = self.states[name].down(disk)
        self._step(name, BEGIN, disk)

    def _left_of(self, file: File) -> File:
        ways = {
            text: (paid, left)
            for text, paid, left in after_crash(file)
            if not paid or self._has(paid)
        }
        paid, left = self._pick(ways)
        self.spent += [paid] * bool(paid)
        return File(file.name, (left,))

    def _step(self, name: str, kind: str, what: Any) -> None:
        """Let a program run until it rests, or there is a choice. Raises what it raises."""
        states = self.states[name]
        self._start = states.start
        may_overlap = self.burst.overlaps < states.start.overlaps
        may_ring, may_arrive = self._at_once(name, may_overlap)
        may_cancel = self.spent.count(f"cancels {name}") < states.start.cancels
        while True:
            if kind == GO_ON and (may_ring or may_arrive):  # One turn, for either reason.
                may_ring = may_arrive = True
            before, self._dialled = self.programs[name], []
            step = states.step(before, (kind, what, may_ring, may_arrive, may_cancel), self)
            if step.error is not None:
                raise step.error.with_traceback(None)
            self._take_over(name, step)
            after = step.after
            if not after.is_busy:
                return
            if step.is_polling:  # One more may reach it, whatever the bound.
                self.burst, may_overlap = (
                    Burst(True, min(self.burst.overlaps, states.start.overlaps - 1), True),
                    True,
                )
            may_ring, may_arrive = self._at_once(name, may_overlap)
            if may_ring and not self.burst.has_arrival:
                return
            if (
                may_ring
                or (may_arrive and not after.has_rung)
                or (may_cancel and after.cancellable)
            ):
                if self.burst.is_stepwise or self.choose(PACES) == STEPWISE:
                    self.burst = Burst(*self.burst[:2], True)
                    return
                may_overlap = may_cancel = False
                may_ring, may_arrive = self._at_once(name, may_overlap)
            kind, what = GO_ON, None

    def _take_over(self, name: str, step: Step) -> None:
        """All that a step has changed."""
        before = self.programs[name]
        after = self.programs[name] = step.after
        self.records += step.records
        if step.origins != before.keys:
            self._renumber(name, step.origins)
        for packet in step.sent:
            self._send(packet)
        if step.numbering:
            self._renumber_connections(name, step.numbering)
        if after.is_done:
            for packet in rules.closes_at_exit(before.ends, step.sent):
                self._send(packet)
        self._forget()

    def _at_once(self, name: str, may_overlap: bool) -> tuple[bool | None, bool | None]:
        """Whether a timer of a program may ring at this very moment, and something arrive."""
        if self.burst.has_arrival and not may_overlap:
            return None, None
        rings = [
            self._is_timer(self.timed[at]) for at in next_of(tuple(self.timed), self.zone, name)
        ]
        return any(rings), not all(rings) if may_overlap else None

    def _renumber(self, name: str, origins: tuple[int, ...]) -> None:
        """What is pending in a program keeps its time, or gets one."""
        kept = []
        for at, each in enumerate(self.timed):
            if type(each) is Due and each.program == name:
                if each.place not in origins:
                    continue
                self.timed[at] = Due(name, origins.index(each.place))
            kept.append(at)
        self._keep(kept)
        for place, what in enumerate(self.programs[name].pending):
            if origins[place] < 0:
                self._add(Due(name, place), what.least, what.most)

    # -- the network -----------------------------------------------------------------------------

    def _crosses(self, packet: Packet) -> bool:
        return (packet.end.client in self.side) != (packet.end.server in self.side)

    def _send(self, packet: Packet) -> None:
        if self._crosses(packet):
            self.held.append(packet)
        else:
            self._add(packet, *self.states[packet.end.owner].start.latency)

    def _renumber_connections(self, name: str, numbering: Numbering) -> None:
        for at, each in enumerate(self.timed):
            if type(each) is Packet and each.kind != packets.DATAGRAM:
                self.timed[at] = Packet(each.kind, renumbered(each.end, numbering, name), *each[2:])

    def _packets(self) -> list[Packet]:
        return [each for each in self.timed if type(each) is Packet] + self.held

    def _forget(self) -> None:
        """Leave out the packets that nobody will hear."""
        found = self._packets()
        deaf = {each.end for each in found if each.end not in self.programs[each.end.owner].ends}
        if deaf:
            deaf -= {each.end for each in found if each.kind in (packets.CONNECT, packets.DATAGRAM)}
        if deaf:
            self.held = [each for each in self.held if each.end not in deaf]
            self._keep(
                [at for at, each in enumerate(self.timed) if getattr(each, "end", 0) not in deaf]
            )
            for each in rules.resets_for(found, deaf, self._is_open):
                self._send(each)

    def _is_open(self, end: End) -> bool:
        return end in self.programs[end.owner].ends

    # -- choices ---------------------------------------------------------------------------------

    def _pick(self, by_text: dict[str, Any]) -> Any:
        return by_text[self.choose(list(by_text))]

    def _has(self, budget: str) -> bool:
        return bool(self.spent.count(budget) < getattr(self._start.faults, budget))

    def _inject(self, budget: str, without: str, text: str) -> bool:
        """Choose whether a fault happens now. The two texts name the choices in traces."""
        happens = self._has(budget) and self.choose((without, text)) == text
        self.spent += [budget] * happens
        return bool(happens)

    # -- Scheduler -------------------------------------------------------------------------------

    def choose(self, options: Sequence[_T]) -> _T:
        return self.picks.choose(options)

    def is_disk_full(self) -> bool:
        return self._inject("fills", "the disk has room", "the disk is full")

    def sample(self, outcomes: int) -> int:
        number = self.picks.draw(outcomes)
        if self.picks.has_too_many:
            what = f"draws more than {BRANCHES_MAX:,} combinations of values in one step"
            self._start.remarks.gaps.add(Sampled(f"program {self._start.name} {what}"))
        return number

    def seed(self) -> int:
        return self.picks.seed()

    def boots(self) -> int:
        return self.spent.count(f"boots {self._start.name}")

    def clock(self, is_exact: bool) -> int:
        """The earliest time that it can be; where it is to be exact, that or the latest."""
        if EPOCH not in self.timed:
            self._add(EPOCH, 0, 0)
        at = self.timed.index(EPOCH)
        now, latest = -self.zone[at][0], self.zone[0][at]
        if is_exact and now != latest:
            self._start.remarks.fixed.add(
                f"clock reads of program {self._start.name} returned the earliest or the latest "
                "possible time; times in between were not tried"
            )
            latest = now + _LONG_US if latest == math.inf else latest
            now = self._pick(
                {f"early, at {seconds(now)}": now, f"late, at {seconds(latest)}": latest}
            )
            self.zone = zone.with_distance(self.zone, at, now)
        return int(now)

    def port_owner(self, is_datagram: bool, port: Port) -> str:
        owners = rules.owners_of((name, each.ports) for name, each in self.programs.items())
        return rules.port_owner(owners, is_datagram, port)

    def connection_number(self, server: str, port: Port) -> int:
        """Return the smallest free number, so that equivalent states are merged."""
        client = self._start.name
        ends = [*self.programs[client].ends, *self.programs[server].ends, *self._dialled]
        ends += [each.end for each in self._packets()]
        taken = {each.number for each in ends if each[:3] == (client, server, port)}
        number = next(each for each in count() if each not in taken)
        self._dialled.append(End(client, server, port, number, serves=False))
        return number

    def is_window_full(self, end: End, room: int) -> bool:
        unread = self.programs[end.owner].ends.get(end, 0)
        return unread + sum(len(each.data) for each in self._packets() if each.end == end) > room


_IS_BUSY, _AT_REST = attrgetter("is_busy"), Burst()


@lru_cache(maxsize=1 << 10)
def _order(each: Timed) -> tuple[Any, ...]:
    """By content; the packets of one connection stay in their order."""
    if type(each) is not Packet:
        return type(each) is Due, each
    client, server, port, number, serves = each.end
    return 2, client, server, str(port), number, serves, each.data * (each.kind == packets.DATAGRAM)
