"""The table of the general suites' scenarios, and the suite that it gives for an implementation."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import KW_ONLY, dataclass, replace
from functools import partial

from happysim.suites.implementations import searches, simulations
from happysim.suites.implementations.implementation import Implementation
from happysim.suites.implementations.options import Style
from happysim.suites.implementations.subject import Specification, Subject
from happysim.suites.protocols.stuck import is_tolerated
from happysim.suites.suite import Case, Suite

# Returns the scenario of the given name: its clients, faults, checks and search strategy.
Build = Callable[[Subject, str], Case]

# The steps of all timed runs of a quick suite: of nodes without clients, and of programs.
_TIMED_STEPS, _PROGRAM_STEPS = 200_000, 30_000
# The most adversarial runs of a scenario, because a start costs as much as many steps.
_ADVERSARIAL_RUNS = 200


@dataclass(frozen=True)
class Row:
    """A scenario of the general suites.

    Attributes:
        name: Its name, in which `{size}` stands for the number of servers.
        builds: The function that builds it, for each style that it applies to.
        when: Whether the protocol and the user's options call for it at all.
        needs: Returns what the user must pass to get it, or "" if that is given.
        group: The name under which it is left out, if not its own.
        is_borrowed: Whether the shipped suites take it too, because they have no counterpart.
    """

    name: str
    builds: Mapping[Style, Build]
    when: Callable[[Subject], object] = lambda subject: True
    _: KW_ONLY
    needs: Callable[[Subject], str] = lambda subject: ""
    group: str = ""
    is_borrowed: bool = False


_UNTIMED = (Style.NODES, Style.CAUSAL_NODES)
_SEARCHED = (*_UNTIMED, Style.NODES_WITH_TIMING, Style.PROGRAMS)
_SEARCHED_FOR_PROGRESS = (Style.NODES, Style.NODES_WITH_TIMING)
_PROGRAMS = (Style.PROGRAMS, Style.TIMED_PROGRAMS)
_SIMULATED_NODES = (*_SEARCHED_FOR_PROGRESS, Style.TIMED_NODES)
_SIMULATED = (*_SIMULATED_NODES, *_PROGRAMS)


def _for(styles: tuple[Style, ...], build: Build) -> dict[Style, Build]:
    return dict.fromkeys(styles, build)


def _chooses_faults(subject: Subject) -> bool:
    return subject.env.faults is None


def _chooses_size(subject: Subject) -> bool:
    return 5 in subject.env.sizes(3, 5) and subject.size != 5


def _has_terms(subject: Subject) -> bool:
    return "single_leader_per_term" in subject.safety


def _elects_for_clients(subject: Subject) -> bool:
    return _has_terms(subject) and bool(subject.spec.racing(subject.size, True))


def _may_all_crash(subject: Subject) -> bool:
    faults = subject.env.faults
    return faults is None or min(faults.crashes, faults.down_max) >= subject.size


def _asks_for_cuts(subject: Subject) -> bool:
    return subject.tested.options.get("progress_under_cuts", False) and subject.size > 2


def _tolerates_faults(subject: Subject) -> bool:
    faults, cuts = subject.env.faults, 2 if _asks_for_cuts(subject) else 0
    return faults is None or is_tolerated(faults, subject.minority, cuts)


def _needs_effort(subject: Subject) -> str:
    """With threads and Flask, one long run takes minutes."""
    is_too_slow = subject.tested.has_threads and subject.env.effort == "quick"
    return 'effort="thorough"' if is_too_slow else ""


ROWS = (
    Row("{size}_nodes_elections", _for(_SEARCHED, searches.elections), _elects_for_clients),
    Row("{size}_nodes", _for(_SEARCHED, searches.without_faults)),
    Row("{size}_nodes_crashes", _for(_SEARCHED, searches.with_faults), _chooses_faults),
    Row(
        "{size}_nodes_given_faults",
        _for(_SEARCHED, searches.with_faults),
        lambda it: not _chooses_faults(it),
    ),
    Row("{size}_nodes_first_elections", _for(_UNTIMED, searches.first_elections), _has_terms),
    Row(
        "{size}_nodes_interrupted",
        _for(_UNTIMED, searches.interrupted),
        lambda it: it.spec.proposing(it.size),
        is_borrowed=True,
    ),
    Row(
        "{size}_nodes_roaming",
        _for(_UNTIMED, searches.roaming),
        lambda it: it.spec.load and it.size > 1 and not it.spec.proposing(it.size),
    ),
    Row(
        "5_nodes_elections",
        _for(_SEARCHED, partial(searches.elections, size=5)),
        lambda it: _chooses_size(it) and _elects_for_clients(it),
    ),
    Row("5_nodes_crashes", _for(_SEARCHED, partial(searches.with_faults, size=5)), _chooses_size),
    Row(
        "random_faults",
        _for(_SIMULATED_NODES, simulations.random_faults)
        | _for(_PROGRAMS, simulations.short_random_faults),
    ),
    Row("power_losses", _for(_PROGRAMS, simulations.power_losses), _may_all_crash),
    Row(
        "transient_faults",
        _for(_SEARCHED_FOR_PROGRESS, searches.recovery) | _for(_PROGRAMS, simulations.recovery),
        lambda it: _chooses_faults(it) or it.tested.has_programs,
    ),
    Row(
        "given_faults",
        _for(_SEARCHED_FOR_PROGRESS, searches.recovery),
        lambda it: not _chooses_faults(it) and _tolerates_faults(it),
    ),
    Row(
        "permanent_crashes",
        _for(_SEARCHED_FOR_PROGRESS, searches.permanent_crashes)
        | _for(_PROGRAMS, simulations.permanent_crashes),
        lambda it: it.minority and _chooses_faults(it),
    ),
    Row(
        "permanent_cuts",
        _for(_SEARCHED_FOR_PROGRESS, searches.permanent_cuts),
        lambda it: _asks_for_cuts(it) and _chooses_faults(it),
    ),
    Row(
        "leader_changes",
        {Style.NODES: searches.leader_changes},
        lambda it: it.minority and _tolerates_faults(it),
        is_borrowed=True,
    ),
    Row("dead_holder", _for(_SIMULATED, simulations.dead_holder), lambda it: it.spec.deaths),
    Row(
        "long_run",
        _for(_SIMULATED, simulations.long_run),
        lambda it: it.spec.load,
        needs=_needs_effort,
        group="long runs",
        is_borrowed=True,
    ),
    Row(
        "long_outages",
        _for(_SIMULATED, simulations.long_outages),
        lambda it: it.spec.load,
        needs=_needs_effort,
        group="long runs",
    ),
)


def suite_for(tested: Implementation, spec: Specification) -> Suite:
    """Return the suite that checks `tested` against `spec`, in each scenario that applies."""
    subject = Subject(tested, spec)
    preflight = tested.preflight(spec.retrying(subject.size), spec.reads)
    duration = max(tested.timeout, spec.lease)
    cases = [
        replace(case, left_out=subject.left_out, preflight=preflight, duration=duration)
        for case in _build(subject)
    ]
    if tested.has_programs:
        steps = _PROGRAM_STEPS // (3 if tested.has_threads else 1)
        return tested.env.suite_of(cases, steps, timed_runs=_ADVERSARIAL_RUNS)
    return tested.env.suite_of(cases, _TIMED_STEPS // (4 if spec.retrying(1) else 1))


def _build(subject: Subject) -> Iterator[Case]:
    """Yield the cases of the rows that apply to `subject`. Name the others as left out."""
    for row in ROWS:
        name = row.name.format(size=subject.size)
        if not row.when(subject) or subject.style not in row.builds:
            continue
        if needs := row.needs(subject):
            subject.left_out[row.group or name] = needs
        elif (case := row.builds[subject.style](subject, name)).checks:
            yield case
