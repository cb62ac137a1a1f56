"""The state space of a world's programs: the visited global states and their named choices."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from hashlib import blake2b
from itertools import combinations
from typing import Any, NamedTuple

from happysim.model.choice import DISK_BUDGETS
from happysim.model.unexplored import Unexplored
from happysim.programs import packets
from happysim.programs.config import US_PER_S, Start, seconds
from happysim.programs.errors import ProgramError
from happysim.programs.packets import Packet
from happysim.programs.schedulers import zone
from happysim.programs.schedulers.control import Control
from happysim.programs.schedulers.global_state import NOW, Due, Moment, next_of, owner
from happysim.programs.schedulers.nontermination import unending
from happysim.programs.schedulers.picks import Picks
from happysim.programs.schedulers.transition import CUT_EVERYWHERE_MAX, Change
from happysim.programs.shims.files import first_disk
from happysim.programs.states.local_state import Local
from happysim.programs.states.transition_cache import States

BEGINS, GOES_ON, ENDS = "it begins", "it goes on", "no more faults"
# What a choice is called, then the method of `Change` that takes it, with its arguments.
_Option = tuple[Any, ...]


class Reached(NamedTuple):
    """A moment with its name, its choices, and the seconds until the first of them may come."""

    name: str
    moment: Moment
    options: dict[str, _Option]
    wait: float


class System(Control):
    """Where the engine crashes the only program itself, the faults of its `Start` have no crash."""

    change: type[Change] = Change

    def __init__(self, starts: Sequence[Start], renumbers: bool = False) -> None:
        """`renumbers` is for those whose steps are all taken by a `Change`; see `connections`."""
        super().__init__({each.name: self._states_of(each, renumbers) for each in starts})
        self.faults, self.remarks = starts[0].faults, starts[0].remarks
        self.is_alone = len(starts) == 1
        self.first = tuple(
            self.states[each.name].down(first_disk(each.folder) if each.folder else ())
            for each in starts
        )
        self.known: dict[str, Reached] = {}
        self._by_moment: dict[Moment, Reached] = {}
        # The programs that something was ever on its way to, and the budgets that ever paid.
        self._arrivals: set[str] = set()
        self._spent: set[str] = set()
        self._steps: list[tuple[str, str, str]] = []

    def begin(self, disks: tuple[str, ...], picks: Picks) -> tuple[Reached, Change]:
        """All begin: for the first time, or on the disks that a failure of all has left."""
        pairs = zip(self.states.values(), disks, strict=False)
        programs = tuple(states.known[name] for states, name in pairs) or self.first
        change = self.change(self.states, Moment(programs, (NOW,), zone.NOW), picks)
        change.begin(has_crashed=bool(disks))
        return self._reached(change), change

    def after(self, name: str, text: str, picks: Picks) -> tuple[Reached, Change]:
        """What a choice leads to. Raises what a program raises, or `Stuck`."""
        if name not in self.known:
            raise ProgramError(
                f"program {', '.join(self.states)}: this state belongs to another process; a "
                "search of programs runs in a single process and cannot resume from a checkpoint"
            )
        _, moment, options, _ = self.known[name]
        change = self.change(self.states, moment, picks)
        _, method, *arguments = options[text]
        method(change, *arguments)
        reached = self._reached(change)
        if not picks.has_sampled:  # Another value may lead to an end.
            self._steps.append((name, text, reached.name))
        return reached, change

    def _reached(self, change: Change) -> Reached:
        awaited = [each for name, each in change.programs.items() if not self._start(name).daemon]
        if awaited and all(each.is_done for each in awaited):
            change.end()
        moment = change.moment()
        found = self._by_moment.get(moment)
        if found is None:
            content = repr(([each.name for each in moment.programs], moment[1:]))
            name = blake2b(content.encode(), digest_size=16).hexdigest()
            options = [] if moment.is_over else self._options(moment)
            waits = [-moment.zone[0][each[2]] for each in options if each[1] is Change.happen]
            found = Reached(name, moment, _by_text(options), min(waits, default=0) / US_PER_S)
            self.known[name] = self._by_moment[moment] = found
            self._spent.update(moment.spent)
        return found

    def _states_of(self, start: Start, renumbers: bool) -> States:
        return States(start, renumbers)

    def _packet_text(self, packet: Packet) -> str:
        return packet.text(self.is_alone)

    def detail(self, before: str, text: str, after: str) -> str:
        """Return what a counterexample adds to the choice `text` between two states."""
        return ""

    def _start(self, name: str) -> Start:
        return self.states[name].start

    def _of(self, name: str, text: str) -> str:
        return text if self.is_alone else f"{name}: {text}"

    # -- choices ---------------------------------------------------------------------------------

    def _options(self, moment: Moment) -> list[_Option]:
        programs = dict(zip(self.states, moment.programs, strict=True))
        busy = next((name for name, each in programs.items() if each.is_busy), "")
        found: list[_Option] = []
        faults: list[_Option] = []
        for at in next_of(moment.timed, moment.zone, busy):
            each: Any = moment.timed[at]
            name = owner(each)
            pending = programs[name].pending[each.place] if isinstance(each, Due) else None
            if pending is None or not pending.is_timer:
                self._arrivals.add(name)
                is_full = moment.burst.overlaps >= self._start(name).overlaps
                if busy and (is_full or programs[name].has_rung):
                    continue
            elif not self._start(name).reorders_timers and _is_behind(moment, at, programs[name]):
                continue
            text = self._packet_text(each) if pending is None else self._of(name, pending.text)
            found.append((text, Change.happen, at))
            if pending is None and not busy:
                faults += self._faults_of_packet(moment, each, text, at)
        if busy:
            cancels = self._cancels(moment, busy, programs[busy])
            return [(self._of(busy, GOES_ON), Change.go_on, busy), *found, *cancels]
        found += self._repairs(moment)
        if not found:
            self._check_rest(moment)
        faults += self._faults(moment)
        # A world is at rest only once no choice is left.
        return [*(found or [(ENDS, Change.end)] * bool(faults)), *faults]

    def _check_rest(self, moment: Moment) -> None:
        for name, each in zip(self.states, moment.programs, strict=True):
            if each.stuck is not None:
                raise each.stuck.with_traceback(None)
            if each.is_up and not self._start(name).is_app:
                self.remarks.fixed.add(
                    f"program {name} was treated as a server, so waiting forever is not a deadlock"
                )

    def _has(self, moment: Moment, budget: str) -> bool:
        return bool(moment.spent.count(budget) < getattr(self.faults, budget))

    def _faults_of_packet(
        self, moment: Moment, packet: Packet, text: str, at: int
    ) -> Iterator[_Option]:
        name = packet.end.owner
        is_segment, is_datagram = packet.kind == packets.DATA, packet.kind == packets.DATAGRAM
        if is_segment and len(packet.data) > 1:
            cuts = self._start(name).cuts
            if moment.spent.count(f"cuts {name}") < cuts:
                yield f"{text}, cut", Change.cut, at
            if not cuts:
                self.remarks.fixed.add(
                    "no segment of a stream was split; set program(..., cuts=1) to check partial "
                    "reads"
                )
            elif len(packet.data) > CUT_EVERYWHERE_MAX:
                self.remarks.fixed.add(
                    "long segments were only split near their ends and in the middle"
                )
        if (is_segment or is_datagram) and self._has(moment, "drops"):
            yield f"drop {text}", Change.drop, at
        if is_datagram and self._has(moment, "duplicates"):
            yield f"duplicate {text}", Change.duplicate, at

    def _repairs(self, moment: Moment) -> Iterator[_Option]:
        for name, each in zip(self.states, moment.programs, strict=True):
            if not each.is_up and not each.is_done and self._has(moment, "restarts"):
                yield f"restart {name}", Change.restart, name
        if moment.side and self._has(moment, "heals"):
            yield "heal", Change.heal

    def _faults(self, moment: Moment) -> Iterator[_Option]:
        faults, names = self.faults, list(self.states)
        down = sum(not each.is_up and not each.is_done for each in moment.programs)
        may_crash = self._has(moment, "crashes") and down < faults.down_max
        for name, each in zip(names, moment.programs, strict=True):
            if may_crash and each.is_up and name in (faults.crashable or names):
                yield f"crash {name}", Change.crash, name
            yield from self._cancels(moment, name, each)
        if not moment.side and self._has(moment, "partitions"):
            sides = (
                side for size in range(1, len(names)) for side in combinations(names[1:], size)
            )
            for side in faults.splits or sides:
                here = tuple(name for name in names if name in side)
                if here and (there := [name for name in names if name not in side]):
                    yield f"partition {' '.join(here)} | {' '.join(there)}", Change.partition, here

    def _cancels(self, moment: Moment, name: str, local: Local) -> Iterator[_Option]:
        if moment.spent.count(f"cancels {name}") < self._start(name).cancels:
            for text, task in local.cancellable:
                yield self._of(name, text), Change.cancel, name, task

    # -- for the verdict -------------------------------------------------------------------------

    def assumptions(self) -> list[str]:
        """What was held fixed."""
        by_latency: dict[tuple[float, ...], list[str]] = {}
        for name in sorted(n for n in self._arrivals if self._start(n).server is None):
            by_latency.setdefault(
                (*self._start(name).latency, self._start(name).overlaps), []
            ).append(name)
        found = [
            f"each packet or job result on its way to program {', '.join(names)} took "
            f"{seconds(least)}"
            + f" to {seconds(most)}" * (least != most)
            + f"; up to {overlaps + 1} arrived at once" * (overlaps != math.inf)
            for (least, most, overlaps), names in by_latency.items()
        ]
        found += [
            f"a run ended without waiting for program {name}"
            for name in self.states
            if self._start(name).daemon and self._start(name).server is None
        ]
        if "crashes" in self._spent:
            found.append("programs only crashed while they were waiting")
        found += self._unused_budgets()
        for name in self.states:
            start = self._start(name)
            if start.cancels and f"cancels {name}" not in self._spent:
                found.append(Unexplored(f"program {name} has `cancels`, but no task was cancelled"))
            if not start.reorders_timers:
                found.append(f"timers of program {name} that were due together kept their order")
        found += unending([*map(self._start, self.states)], self.known, self._steps)
        return [*found, *sorted(self.remarks.fixed), _SHARED]

    def _unused_budgets(self) -> list[str]:
        declared = (each for each in _BUDGETS if getattr(self.faults, each))
        return [
            f"the fault budget allows {each}, but none was injected into a program"
            for each in declared
            if each not in self._spent
        ]

    def close(self) -> None:
        """Let go of the runs that are alive."""
        for each in self.states.values():
            each.close()


_SHARED = "the internal state of the standard library and of frameworks was not compared"
_BUDGETS = ("crashes", "partitions", "drops", "duplicates", "fills", "pauses", *DISK_BUDGETS)


def _is_behind(moment: Moment, at: int, local: Local) -> bool:
    """Return whether an older timer of the same program is due no later than the one at `at`."""
    timer: Any = moment.timed[at]
    return any(
        each.program == timer.program
        and each.place < timer.place
        and local.pending[each.place].is_timer
        and moment.zone[other][at] <= 0
        for other, each in enumerate(moment.timed)
        if type(each) is Due
    )


def _by_text(options: list[_Option]) -> dict[str, _Option]:
    """Each has a name of its own, by which a trace finds it."""
    found: dict[str, _Option] = {}
    for option in options:
        text, number = option[0], 1
        while text in found:
            number += 1
            text = f"{option[0]} ({number})"
        found[text] = option
    return found
