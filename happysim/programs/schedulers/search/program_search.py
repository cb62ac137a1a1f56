"""The state space of a world's programs: the visited global states and their named choices."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from itertools import compress
from operator import attrgetter
from typing import Any

from happysim.content.overriding import overriding
from happysim.model.disk import STALE_LIMIT
from happysim.model.faults import DISK_BUDGETS
from happysim.model.note import assumption
from happysim.model.program_form import CUTS, FILE_CHANGES, Uninjected, Untried
from happysim.model.program_node import RunPhase
from happysim.model.program_runs import Guide, GuidedRun
from happysim.model.splits import LISTED_NODES_MAX, drawn_partitions_note, sides_of
from happysim.programs import packets
from happysim.programs.config import US_PER_S, ProgramConfig, seconds
from happysim.programs.errors import ProgramError
from happysim.programs.net.untried_cuts import cuts_at
from happysim.programs.packets import Packet
from happysim.programs.schedulers.search.branches import branches
from happysim.programs.schedulers.search.control import Control
from happysim.programs.schedulers.search.daemon_rule import DaemonRule
from happysim.programs.schedulers.search.global_state import GlobalState, Visited
from happysim.programs.schedulers.search.held_tasks import held_task_notes
from happysim.programs.schedulers.search.nontermination import LookAhead, nontermination_notes
from happysim.programs.schedulers.search.option import Option
from happysim.programs.schedulers.search.picks import Mode, Picks
from happysim.programs.schedulers.search.timeline import Event, PlainTimeline
from happysim.programs.schedulers.search.transition import Transition
from happysim.programs.shims.files.virtual_disk import first_disk
from happysim.programs.states.large_states import LargeStateCache
from happysim.programs.states.local_state import LocalState
from happysim.programs.states.transition_cache import TransitionCache
from happysim.programs.threads.reductions import SKIPPED, record_worker_fact

BEGINS, GOES_ON, ENDS = "it begins", "it goes on", "no more faults"


def _latency_note(names: list[str], least: float, most: float, overlaps: float) -> str:
    took = seconds(least) if least == most else f"{seconds(least)} to {seconds(most)}"
    text = f"each packet or job result on its way to program {', '.join(names)} took {took}"
    at_once = f"; up to {overlaps + 1} arrived at once" if overlaps != math.inf else ""
    return assumption(text + at_once, f"latency {took}", detail="latency")


class ProgramSearch(Control):
    """The state space of a world's programs: lists and applies the choices in each state.

    If there is only one program, the world may crash it like an ordinary node. Its
    `ProgramConfig.faults` then has no crashes, so that this class injects none.
    """

    transition_class: type[Transition] = Transition

    def __init__(self, configs: Sequence[ProgramConfig], renumbers: bool = False) -> None:
        """Create the search for the programs `configs`.

        `renumbers` gives connections canonical numbers, so that more states merge. Set it only if a
        `Transition` takes every step; see `net/connection_numbers.py`.
        """
        super().__init__({each.name: self._cache_of(each, renumbers) for each in configs})
        for cache in self.caches.values():
            cache.is_searched = True
        self._world = configs[0]
        self.faults, self.notes = self._world.faults, self._world.notes
        self.first = tuple(
            self.caches[each.name].down(first_disk(each.folder) if each.folder else ())
            for each in configs
        )
        self.known: dict[str, Visited] = {}
        # The programs that were ever sent a packet, and the fault budgets that were ever used.
        self._arrivals: set[str] = set()
        self._spent: set[str] = set()
        self._steps: dict[tuple[str, str, str], None] = {}
        # A cache of the repairs and faults of programs, keyed by everything that they depend on.
        self._idle_options: dict[Any, tuple[list[Option], list[Option]]] = {}
        self._daemon_rule = DaemonRule(self, self._world)
        self._look_ahead = LookAhead(configs, self._successors)

    def begin(self, disks: tuple[str, ...], picks: Picks) -> tuple[Visited, Transition]:
        """Start all programs, and return the resulting state and the transition to it.

        `disks` is empty at the first start. After a crash of all programs, it names the stopped
        state of each, which holds its files.
        """
        pairs = zip(self.caches.values(), disks, strict=False)
        programs = tuple(cache.known[name] for cache, name in pairs) or self.first
        transition = self.transition_class(self.caches, GlobalState(programs), picks)
        transition.begin(has_crashed=bool(disks))
        visited = self._visit(transition)
        self._raise_if_endless(visited, transition)
        return visited, transition

    def event(self, name: str, picks: Picks) -> str:
        """Choose an enabled event or fault in the state `name` by `picks`, and return its text."""
        if name not in self.known:
            raise ProgramError(
                f"program {', '.join(self.caches)}: this state belongs to another process; a "
                "search of programs runs in a single process and cannot resume from a checkpoint"
            )
        visited = self.known[name]
        if picks.journal is not None:
            text = picks.journal.decide(visited.state, visited.options)
            return picks.decided(text, len(visited.options))
        return picks.event(tuple(visited.options), visited.faults)

    @contextmanager
    def running(
        self, guide: Guide, sample: int, stabilizes: bool, shows_tasks: bool
    ) -> Iterator[GuidedRun]:
        searched = self.known, self._steps
        self.known, self._steps = {}, {}
        try:
            with super().running(guide, sample, stabilizes, shows_tasks) as run:
                yield run
        finally:
            self.known, self._steps = searched

    def _note_sets(self) -> list[set[Any]]:
        return [*super()._note_sets(), self._arrivals, self._spent]

    def after(self, name: str, text: str, picks: Picks) -> tuple[Visited, Transition]:
        """Apply the choice `text` in the state `name`; return the next state and the transition.

        `picks` makes the choices inside the step. Raises the program's error, or `Stuck`.
        """
        before = self.known[name]
        transition = self.transition_class(self.caches, before.state, picks)
        option = before.options[text]
        option.method(transition, *option.arguments)
        visited = self._visit(transition)
        self._raise_if_endless(visited, transition)
        if not picks.is_partial:  # Another value may lead to an end.
            self._steps[name, text, visited.name] = None
        return visited, transition

    def _raise_if_endless(self, visited: Visited, transition: Transition) -> None:
        if self._world.raises_if_endless and not transition.is_live:
            self._hash_from_here()
            self._look_ahead.raise_if_endless(visited)

    def _successors(self, visited: Visited) -> list[Visited] | None:
        """Return the states that follow `visited` without a new fault, or None if not all do."""
        successors = []
        options = (option for option in visited.options.values() if option.method not in _FAULTS)
        with self.looking_ahead():
            for option in options:
                for branch in branches():
                    transition = self.try_option(visited.state, option, Picks(branch, Mode()))
                    if transition.picks.is_partial:
                        return None
                    successors.append(self.store(transition))
        return successors

    def _visit(self, transition: Transition) -> Visited:
        # Scripts may need a daemon at any time.
        if transition.is_over or not transition.has_only_daemons or self._world.scripts:
            return self.store(transition)
        if self._world.daemons:
            if not transition.is_idle:  # The daemons' cycles show only in equal fingerprints.
                self._hash_from_here()
            return self._daemon_rule.visit(transition)
        transition.end()
        return self.store(transition)

    def store(self, transition: Transition) -> Visited:
        """Return the state after `transition`, and list its choices if it is new."""
        name, state = transition.outcome()
        found = self.known.get(name)
        if found is None:
            is_last = state.is_over or any(local.ends_run for local in state.programs)
            options = [] if is_last else self._options(state)
            if any(map(_TWINS, state.programs)):
                options = self._without_twins(state, options)
            faults = len([e for e in options if e.method not in _NO_FAULTS and e.text != ENDS])
            bounds = [state.timeline.bound(0, at) for at in due_events(options)]
            wait = int(-max(bounds, default=0)) / US_PER_S
            found = self.known[name] = Visited(name, state, _by_text(options), faults, wait)
            self._spent.update(state.spent)
        return found

    def try_option(self, state: GlobalState, option: Option, picks: Picks) -> Transition:
        """Apply `option` to `state`, as no step of a run. Call it only in `looking_ahead`."""
        transition = self.transition_class(self.caches, state, picks)
        option.method(transition, *option.arguments)
        return transition

    @contextmanager
    def looking_ahead(self) -> Iterator[None]:
        """Keep the steps in this context out of the record of the current run."""
        with ExitStack() as stack:
            for cache in self.caches.values():
                stack.enter_context(overriding(cache, "taken", None))
            yield

    def phase_of(self, name: str) -> RunPhase:
        """Return the phase of the state `name`, which is empty before the programs start."""
        return self.known[name].state.daemons.phase if name else RunPhase.AWAITING

    def cycle_of(self, name: str) -> list[Visited]:
        """Return the states that the daemons repeat after the last state of a run, `name`."""
        cycle = self._daemon_rule.cycles[self.known[name].state.daemons.ended_in]
        return [self.known[member] for member in cycle]

    def _cache_of(self, config: ProgramConfig, renumbers: bool) -> TransitionCache:
        # A fingerprint also finds the connections to a real server that have become garbage.
        if config.servers or config.others:
            return TransitionCache(config, renumbers)
        return LargeStateCache(config, renumbers)

    def _packet_text(self, event: Event) -> str:
        return event.text

    def _config(self, name: str) -> ProgramConfig:
        return self.caches[name].config

    def _of(self, name: str, text: str) -> str:
        return text if self.is_alone else f"{name}: {text}"

    # -- choices ---------------------------------------------------------------------------------

    def _options(self, state: GlobalState) -> list[Option]:
        if state.unstarted:
            name = state.unstarted[0][0]
            return [Option(self._of(name, BEGINS), Transition.start, (name,))]
        programs = dict(zip(self.caches, state.programs))  # noqa: B905 - `strict` is slow
        busy = next(compress(programs, map(_IS_BUSY, state.programs)), "")
        found: list[Option] = []
        faults: list[Option] = []
        timeline, loses = state.timeline, self.faults.drops or self.faults.duplicates
        for at in timeline.enabled(busy):
            event = timeline.event(at)
            name, config = event.owner, self.caches[event.owner].config
            if not event.is_timer:
                if event.packet is None or event.packet.end.server not in config.servers:
                    self._arrivals.add(name)
                if busy and (
                    state.burst.overlaps >= config.overlaps or programs[name].has_fired_timer
                ):
                    continue
            elif not config.reorders_timers and _is_behind(state, at):
                continue
            text = self._packet_text(event) if event.packet else event.text
            found.append(Option(text, Transition.happen, (at,)))
            if event.packet and not busy and (loses or event.stream):
                faults += self._faults_of_packet(state, event.packet, text, at)
        if busy:
            cancels = self._cancels(state, busy, programs[busy])
            return [Option(self._of(busy, GOES_ON), Transition.go_on, (busy,)), *found, *cancels]
        key = state.spent, state.side, *map(_STATUS, state.programs)
        if (known := self._idle_options.get(key)) is None:
            known = self._idle_options[key] = [*self._repairs(state)], [*self._faults(state)]
        repairs, faults_of_programs = known
        found += repairs
        if not found:
            self._check_quiescence(state)
        faults += faults_of_programs
        if faults and not found:
            # Offer an explicit end, because a world is quiescent only if it has no choice left.
            found.append(Option(ENDS, Transition.end))
        return found + faults

    def _without_twins(self, state: GlobalState, options: list[Option]) -> list[Option]:
        """Symmetry reduction: return `options` without the starts of redundant pool workers.

        A worker's start is redundant if an older worker of the same pool can start in its place.
        """
        timeline = state.timeline
        events = {at: timeline.event(at) for at in due_events(options)}
        places = {(each.owner, each.place): at for at, each in events.items()}
        skipped = set()
        for name, local in zip(self.caches, state.programs, strict=True):
            for pair in local.twins:
                older, younger = (places.get((name, each)) for each in pair)
                if older and younger and _may_swap(timeline, older, younger):
                    skipped.add(younger)
                    record_worker_fact(self._config(name), SKIPPED)
        return [e for e in options if e.method is not Transition.happen or e.subject not in skipped]

    def _check_quiescence(self, state: GlobalState) -> None:
        for name, each in zip(self.caches, state.programs, strict=True):
            if each.deadlock is not None:
                raise each.deadlock.with_traceback(None)
            self._note_if_server(name, each)

    def _note_if_server(self, name: str, local: LocalState) -> None:
        if local.is_up and not self._config(name).is_app:
            text = f"program {name} was treated as a server, so waiting forever is not a deadlock"
            self.notes.assumptions.add(assumption(text, f"{name} may wait forever"))

    def _has(self, state: GlobalState, budget: str) -> bool:
        return bool(state.spent.count(budget) < getattr(self.faults, budget))

    def _faults_of_packet(
        self, state: GlobalState, packet: Packet, text: str, at: int
    ) -> Iterator[Option]:
        name = packet.end.owner
        is_segment, is_datagram = packet.kind == packets.DATA, packet.kind == packets.DATAGRAM
        if is_segment and len(packet.data) > 1:
            config = self._config(name)
            cuts = cuts_at(config, packet.end, state.programs[config.names.index(name)].tls_ports)
            if state.spent.count(f"cuts {name}") < cuts:
                yield Option(f"{text}, cut", Transition.cut, (at,))
            if not cuts and CUTS not in config.left_out:
                self.notes.assumptions.add(
                    assumption(
                        "no segment of a stream was split; set program(..., cuts=1) to check "
                        "partial reads",
                        "no partial reads",
                        detail="cuts",
                    )
                )
        may_drop = self.faults.may_drop(packet.end.client, packet.end.server)
        if (is_segment or is_datagram) and may_drop and self._has(state, "drops"):
            yield Option(f"drop {text}", Transition.drop, (at,))
        if is_datagram and self._has(state, "duplicates"):
            yield Option(f"duplicate {text}", Transition.duplicate, (at,))

    def _repairs(self, state: GlobalState) -> Iterator[Option]:
        for name, each in zip(self.caches, state.programs, strict=True):
            # An exception may have crashed a program that the scenario spares.
            may_restart = self._has(state, "restarts") and name in (self.faults.crashable or [name])
            if may_restart and not each.is_up and not each.is_done:
                yield Option(f"restart {name}", Transition.restart, (name,))
        if state.side and self._has(state, "heals"):
            yield Option("heal", Transition.heal)

    def _faults(self, state: GlobalState) -> Iterator[Option]:
        """Yield the enabled crashes, cancellations and partitions in `state`.

        The caller caches the result by the faults injected so far, the partition, and the `_STATUS`
        fields of each program, so it must depend on nothing else.
        """
        faults, names = self.faults, list(self.caches)
        down = sum(not each.is_up and not each.is_done for each in state.programs)
        may_crash = self._has(state, "crashes") and down < faults.down_max
        for name, each in zip(names, state.programs, strict=True):
            if may_crash and each.is_up and name in (faults.crashable or names):
                yield Option(f"crash {name}", Transition.crash, (name,))
            yield from self._cancels(state, name, each)
        if not state.side and self._has(state, "partitions"):
            if not faults.splits and len(names) > LISTED_NODES_MAX:
                self.notes.gaps.add(drawn_partitions_note(len(names)).text)
            for side in faults.splits or sides_of(names):
                here = tuple(name for name in names if name in side)
                if here and (there := [name for name in names if name not in side]):
                    text = f"partition {' '.join(here)} | {' '.join(there)}"
                    yield Option(text, Transition.partition, (here,))

    def _cancels(self, state: GlobalState, name: str, local: LocalState) -> Iterator[Option]:
        if state.spent.count(f"cancels {name}") < self._config(name).cancels:
            for text, task in local.cancellable:
                yield Option(self._of(name, text), Transition.cancel, (name, task))

    # -- for the verdict -------------------------------------------------------------------------

    def assumptions(self) -> list[str]:
        """Return the assumptions of the search, for its verdict."""
        by_latency: dict[tuple[float, ...], list[str]] = {}
        for name in sorted(n for n in self._arrivals if self._config(n).server is None):
            by_latency.setdefault(
                (*self._config(name).latency, self._config(name).overlaps), []
            ).append(name)
        found: list[str] = [_latency_note(names, *latency) for latency, names in by_latency.items()]
        found += [
            assumption(
                f"program {name} is a daemon: after the others had ended, it went on until it was "
                f"idle, repeated its states or reached {config.horizon}",
                f"{name} need not end",
                detail="daemon",
            )
            for name in self.caches
            if name in (config := self._config(name)).daemons and not config.scripts
        ]
        found += self._unused_budgets()
        if self.faults.stales:
            found.append(STALE_LIMIT)
        for name in self.caches:
            config = self._config(name)
            if config.cancels and f"cancels {name}" not in self._spent:
                text = f"program {name} has `cancels`, but no task was cancelled"
                found.append(assumption(text, "no task was cancelled", detail="cancels"))
            if not config.reorders_timers:
                found.append(
                    assumption(
                        f"timers of program {name} that were due together kept their order",
                        "tied timers in order",
                    )
                )
        if not (
            self.mode.sample or self.mode.is_narrowed
        ):  # Only the full search reports its notes.
            found += nontermination_notes(
                [*map(self._config, self.caches)], self.known, self._steps
            )
            found += held_task_notes(self.known, self._steps, self.cycle_of)
        return [*found, *sorted(self.notes.assumptions), _SHARED]

    @property
    def injected_faults(self) -> set[str]:
        # Each program has its own budget of cancellations, as in "cancels app".
        names = {budget.partition(" ")[0] for budget in self._spent}
        return names.intersection((*_BUDGETS, "cancels"))

    def _unused_budgets(self) -> list[str]:
        declared = (each for each in _BUDGETS if getattr(self.faults, each))
        # If a second search crashes among the changes of files, its notes on crashes replace these.
        untried = Untried(FILE_CHANGES)
        is_first = any(getattr(note, "detail", None) == untried for note in self.notes.assumptions)
        replaced = ("crashes", *DISK_BUDGETS) if is_first else ()
        return [
            assumption(
                f"the fault budget allows {each}, but none was injected into a program",
                f"no {each} in programs",
                detail=untried if each in replaced else Uninjected(each),
            )
            for each in declared
            if each not in self._spent
        ]

    def close(self) -> None:
        """Close all live instances."""
        for each in self.caches.values():
            each.close()


_SHARED = assumption(
    "the internal state of the standard library and of frameworks was not compared",
    "framework internals not compared",
)
_BUDGETS = ("crashes", "partitions", "drops", "duplicates", "fills", "pauses", *DISK_BUDGETS)
_NO_FAULTS = frozenset(
    {Transition.happen, Transition.go_on, Transition.start, Transition.restart, Transition.heal}
)
_FAULTS = frozenset(
    {
        Transition.cancel,
        Transition.crash,
        Transition.cut,
        Transition.drop,
        Transition.duplicate,
        Transition.partition,
    }
)
_IS_BUSY, _TWINS = attrgetter("is_busy"), attrgetter("twins")
_STATUS = attrgetter("is_up", "is_done", "cancellable")


def due_events(options: Iterable[Option]) -> list[int]:
    """Return the timeline's indexes of the events that `options` let happen."""
    return [each.subject for each in options if each.method is Transition.happen]


def _may_swap(timeline: PlainTimeline, older: int, younger: int) -> bool:
    """Return whether the events at the indexes `older` and `younger` are interchangeable in time.

    They are if each timing in which `younger` comes first stays possible with the two swapped.
    """
    bound = timeline.bound
    return bound(older, younger) <= bound(younger, older) and all(
        bound(older, at) <= bound(younger, at) and bound(at, older) == bound(at, younger)
        for at in range(len(timeline.events))
        if at not in (older, younger)
    )


def _is_behind(state: GlobalState, at: int) -> bool:
    """Return whether the timer at index `at` is due no earlier than an older one of its program."""
    timer = state.timeline.event(at)
    return any(
        each.is_timer
        and each.owner == timer.owner
        and each.place < timer.place
        and state.timeline.bound(other, at) <= 0
        for other, each in enumerate(state.timeline.events)
    )


def _by_text(options: list[Option]) -> dict[str, Option]:
    """Return `options` by a unique text, which is how a trace refers to them."""
    found = {each.text: each for each in options}
    if len(found) == len(options):
        return found
    found = {}
    for option in options:
        text, number = option.text, 1
        while text in found:
            number += 1
            text = f"{option.text} ({number})"
        found[text] = option
    return found
