"""What the states of a run under a `Timing` do not show: delays, latencies, losses and clocks."""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import cached_property
from itertools import islice
from math import inf

from happysim.errors import HappysimError, ProtocolError
from happysim.model.choice import Choice, Kind
from happysim.model.latency import NS_PER_S
from happysim.model.message_class import message_class
from happysim.model.tcp.notices import NOTICE_NAMES
from happysim.sandbox.virtual_system import UPTIME_NS, WALL_START
from happysim.search.schedule import Run
from happysim.search.timing.plans import Follower, Manner
from happysim.search.timing.validation import CheckedRun, Trip
from happysim.spec.property import PropertyError
from happysim.spec.run_rules import TIMED
from happysim.trace.message_origins import known_senders
from happysim.trace.render.dict_messages import short_dict_name

_FLOAT = re.compile(r"(?<![\w.])\d+\.\d+(?![\w.])")
# A delay is long, and a message that has not arrived is missing, from these parts of the run on.
_LONG, _MISSING = 1 / 8, 1 / 100
# The most links that a note names, and the most ties of timers that are tried in the other order.
_LINKS_MAX, _TIES_MAX = 2, 6


def facts_of(run: Run) -> TimedFacts | None:
    """Return the facts of `run`, or None unless it has times that its world's timing allows."""
    if "facts" not in vars(run):  # A run may be drawn many times, and has no hash of its times.
        has_timing = run.worlds[0].tables.declared.timing is not None
        has_facts = has_timing and run.kind.has_times and bool(run.schedule)
        try:
            vars(run)["facts"] = TimedFacts(run) if has_facts else None
        except HappysimError:
            vars(run)["facts"] = None
    return vars(run)["facts"]  # type: ignore[no-any-return]


def senders_of(run: Run) -> Sequence[int | None]:
    """Return `known_senders(run)`, such that each latency is within the bounds of a `Timing`."""
    return facts.senders if (facts := facts_of(run)) else known_senders(run)


_TIMED_OBJECT = re.compile(r"Adopted\(\((.*?), 'timed'\)\)", re.DOTALL)


def seconds(ns: float) -> str:
    """Format nanoseconds as seconds, to the microsecond unless they are fewer."""
    return f"{ns / NS_PER_S:.{6 if abs(ns) >= 1000 else 9}f}".rstrip("0").rstrip(".") + " s"


def readable(text: str) -> str:
    """Round the floats in `text`, and write an object's time as `T+1.5`."""

    text = _TIMED_OBJECT.sub(r"Adopted(\1)", text)

    def short(match: re.Match[str]) -> str:
        value = float(match[0])
        for name, start in ("T", WALL_START), ("M", UPTIME_NS // NS_PER_S):
            if abs(value - start) < start / (1000 if name == "T" else 50):
                return f"{name}{round(value - start, 6):+}"
        return str(round(value, 6)) if value >= 0.001 else match[0]

    return _FLOAT.sub(short, text)


class TimedFacts:
    """Checks `run` against its timing. Steps are numbered from 1, and 0 is the initial state.

    `senders` has for each step the one that sent its message, `setters` the step that last set the
    timer which a step fires, `ages` the latency of each delivery, and `missing` the messages of a
    step that never arrive.
    """

    def __init__(self, run: Run) -> None:
        self._run, prop = run, run.judged
        checked = CheckedRun(run.worlds[0], run.schedule, bool(prop and prop.is_of_liveness))
        self._checked, self.delays = checked, checked.delays
        self.setters: dict[int, int] = {}
        self._ties: list[tuple[int, Choice]] = []
        last_set: dict[tuple[str, str], int] = {}
        for number, choice in enumerate(run.schedule, 1):
            if choice.kind is Kind.FIRE:
                self.setters[number] = last_set.get((choice.node, choice.what), 0)
                self._ties += ((number, each) for each in self._due_with(choice, last_set))
            checked.take(choice)
            last_set |= {(choice.node, timer): number for timer in self.delays.get(number, ())}
        taken, end = checked.taken, checked.now
        self.senders = [taken[n].step if n in taken else None for n in range(1, checked.steps + 1)]
        self.ages = {n: self._at(n) - e.sent for n, e in taken.items() if self._is(n, Kind.DELIVER)}
        ended = {(e.content, e.step) for n, e in taken.items() if not self._is(n, Kind.DUPLICATE)}
        left = [each for each in checked.sent if (each.content, each.step) not in ended]
        # A message that must arrive, and still can, is only slow. A run of programs records losses.
        programs = checked.declared.programs
        self._slow = [each for each in left if programs or (each.is_due and each in checked.trips)]
        self.missing: dict[int, list[Trip]] = defaultdict(list)
        for each in left:
            if each not in self._slow and (each.last < end or end - each.sent > _MISSING * end):
                self.missing[each.step].append(each)

    def sendings(self) -> list[tuple[Choice, int]]:
        """Return the delivery of each message with its sending step, oldest first."""
        sent = ((trip.content, trip.step) for trip in self._checked.sent)
        return [(Choice(Kind.DELIVER, e.target, e.source, e.text), step) for e, step in sent]

    def _is(self, number: int, kind: Kind) -> bool:
        return self._run.schedule[number - 1].kind is kind

    def _due_with(self, fire: Choice, last_set: dict[tuple[str, str], int]) -> Iterator[Choice]:
        """Yield the timers that were set just before that of `fire`, and end at the same time."""
        timers, own, at = self._checked.timers, (fire.node, fire.what), fire.at or 0
        if timers.get(own, (0,))[0] < at:
            return
        for key, (_, last) in timers.items():
            one, other = last_set.get(key, 0), last_set.get(own, 0)
            if key != own and last <= at + 1 and one <= other and self._at(one) == self._at(other):
                yield Choice(Kind.FIRE, key[0], what=key[1], at=at)

    def _at(self, number: int) -> int:
        return (self._run.schedule[number - 1].at or 0) if number else 0

    def is_long(self, number: int, timer: str) -> bool:
        """Return whether step `number` sets `timer` for a good part of the run, and not again."""
        high = self.delays.get(number, {}).get(timer, (0, -1))[1]
        return high >= _LONG * self._checked.now and not self.repeats(number, timer)

    def repeats(self, number: int, timer: str) -> bool:
        """Return whether step `number` fires `timer` and sets it again."""
        is_fired = number in self.setters and self._run.schedule[number - 1].what == timer
        return is_fired and timer in self.delays.get(number, ())

    def expires(self, number: int) -> bool:
        """Return whether step `number` fires a long timer, and does not set it again."""
        timer = self._run.schedule[number - 1].what
        return self.is_long(self.setters.get(number, -1), timer) and not self.repeats(number, timer)

    def delay(self, number: int, timer: str) -> str:
        """Return for how long step `number` sets `timer`."""
        low, high = self.delays[number][timer]
        if high == inf:
            return f"at least {seconds(low)}"
        return seconds(low) if low == high else f"{seconds(low)[:-2]} to {seconds(high)}"

    def losses(self, number: int) -> Iterator[str]:
        """Describe the messages of step `number` that never arrive."""
        targets: dict[str, dict[str, None]] = defaultdict(dict)
        for each in self.missing.get(number, ()):
            targets[self._class_of(each)][each.content.target] = None
        yield from (f"{name} never reaches {', '.join(to)}" for name, to in targets.items())

    def _class_of(self, trip: Trip) -> str:
        text = trip.content.text
        return short_dict_name(text) or message_class(text)

    def _is_notice(self, trip: Trip) -> bool:
        return self._run.world.tables.tracks_connections and self._class_of(trip) in NOTICE_NAMES

    def clock(self, name: str) -> str:
        """Describe the offset and the rate of the clock of `name`; "" if it is exact."""
        clock, parts = self._checked.clocks[name], []
        if offset := clock.read(0):
            parts.append(f"starts {seconds(abs(offset))} {'ahead' if offset > 0 else 'behind'}")
        if clock.drift:
            lasts = 1 / (1 + clock.drift)
            pace = "fast" if lasts < 1 else "slow"
            parts.append(f"runs {pace} (its second lasts {float(lasts):.9g} s)")
        return " and ".join(parts)

    @cached_property
    def assumptions(self) -> str:
        """The sentence that says which of the timing's freedoms the run uses, or ""."""
        names = self._checked.clocks
        clocks = (f"the clock of {name} {text}" for name in names if (text := self.clock(name)))
        parts = [*self._slowest(), *self._lost(), *clocks, *self._pauses(), *self._race()]
        return f"in this run, {'; '.join(parts)}" if parts else ""

    def _slowest(self) -> Iterator[str]:
        checked = self._checked
        ages = [(age, f"takes {{}} (step {n}, ", checked.taken[n]) for n, age in self.ages.items()]
        ages += [(checked.now - e.sent, "is still in flight after {} (", e) for e in self._slow]
        ages = [(age, text, trip) for age, text, trip in ages if not self._is_notice(trip)]
        if not ages:
            return
        age, text, trip = max(ages, key=lambda each: each[0])
        source, target = trip.content[:2]
        bound = checked.declared.latency_ns(source, target)[1]
        limit = "no bound on latency" if bound == inf else f"the bound is {seconds(bound)}"
        if age > bound:
            limit += ", not counting a cut link, a crash or a pause"
        kind = "a packet" if self._run.world.tables.has_programs else self._class_of(trip)
        which = f"{kind} from {source} to {target}"
        yield f"the slowest message, {which}, {text.format(seconds(age))}{limit})"

    def _lost(self) -> Iterator[str]:
        dropped = (each for n, each in self._checked.taken.items() if self._is(n, Kind.DROP))
        lost = [*dropped, *(each for some in self.missing.values() for each in some)]
        lost = [each for each in lost if not self._is_notice(each)]
        links = Counter(" to ".join(each.content[:2]) for each in lost)
        if lost:
            most = [f"{count} from {link}" for link, count in links.most_common(_LINKS_MAX)]
            are = "1 message is" if len(lost) == 1 else f"{len(lost):,} messages are"
            yield f"{are} lost ({', '.join(most)}{', ...' if len(links) > _LINKS_MAX else ''})"

    def _pauses(self) -> Iterator[str]:
        schedule, limit = self._run.schedule, self._checked.declared.pause_max_ns
        for number, pause in enumerate(schedule, 1):
            if pause.kind is Kind.PAUSE:
                # Its next step is the one that resumes it, or a crash.
                own = (e for e in schedule[number:] if e.node == pause.node and not e.source)
                length = (next(own, schedule[-1]).at or 0) - (pause.at or 0)
                yield f"{pause.node} pauses for {seconds(length)} (the bound is {seconds(limit)})"

    def _race(self) -> Iterator[str]:
        """Name two timers that are due at one instant, if the other order hides the violation."""
        run, prop = self._run, self._run.judged
        if prop is None or prop.is_of_liveness or run.wrong is None or not self._ties:
            return
        follower = Follower(run.worlds[0], prop, TIMED)
        for number, due in islice(reversed(self._ties), _TIES_MAX):
            rest = run.schedule[number - 1 :]
            later = [e for e in rest if (replace(e, reading=""), e.at) != (due, due.at)]
            clocks, plan = follower.plan_for([*run.schedule[: number - 1], due, *later])
            try:
                points = follower.run(clocks, plan, Manner(is_patient=True))
            except (ProtocolError, PropertyError):  # That order is not known to pass.
                continue
            if all(each.wrong is None for each in points):
                first = later[0]
                yield (
                    f"timer {first.what} of {first.node} must fire before {due.what} of "
                    f"{due.node}, which is due at the same instant (step {number})"
                )
                return
