"""The table of the general suites' scenarios, and the suite that it gives for an implementation."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import KW_ONLY, dataclass, replace
from functools import partial
from zlib import crc32

from happysim.spec.suite import SERVER_VALUES
from happysim.suites.implementations import lost_replies, searches, simulations
from happysim.suites.implementations.implementation import Implementation
from happysim.suites.implementations.openings.cases import failovers, openings, possible
from happysim.suites.implementations.openings.table import FAILOVERS
from happysim.suites.implementations.options import Style
from happysim.suites.implementations.subject import Specification, Subject
from happysim.suites.protocols.stuck import is_tolerated
from happysim.suites.suite import Case, Suite

# Returns the scenario of the given name: its clients, faults, checks and search strategy.
Build = Callable[[Subject, str], Case]

# The steps of all timed runs of a quick suite, for nodes without clients.
_TIMED_STEPS = 200_000
# The same for programs, whose steps cost more.
_PROGRAM_STEPS = 27_000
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

    @property
    def seed(self) -> int:
        """Its `Case.seed`. They are far apart, because a simulation counts its seeds up."""
        return crc32(self.name.encode()) >> 2


_UNTIMED = (Style.NODES, Style.CAUSAL_NODES)
_SEARCHED = (*_UNTIMED, Style.NODES_WITH_TIMING, Style.PROGRAMS)
_SEARCHED_FOR_PROGRESS = (Style.NODES, Style.NODES_WITH_TIMING)
_PROGRAMS = (Style.PROGRAMS, Style.TIMED_PROGRAMS)
_ONLY_SIMULATED = (Style.TIMED_NODES, *_PROGRAMS)
_SIMULATED_NODES = (*_SEARCHED_FOR_PROGRESS, Style.TIMED_NODES)
_SIMULATED = (*_SIMULATED_NODES, *_PROGRAMS)
# What a scenario needs if it does not apply to a style.
_OTHER_STYLE = {
    Style.CAUSAL_NODES: "a network= other than causal()",
    Style.NODES_WITH_TIMING: "no timing=",
    Style.TIMED_NODES: "timed=False",
    Style.PROGRAMS: "nodes or connected objects",
    Style.TIMED_PROGRAMS: "timed=False",
}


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


def _searches_progress(subject: Subject) -> bool:
    return subject.style not in _ONLY_SIMULATED


def _searches_given_faults(subject: Subject) -> bool:
    """Return whether `given_faults` replaces the scenarios of faults that last."""
    return subject.tested.options.get("faults") is not None and _searches_progress(subject)


def _crashes_under_timing(subject: Subject, name: str) -> Case:
    """Return a search, or cheaper simulations if the timing loses no messages."""
    build = searches if _chooses_faults(subject) else simulations
    case: Case = build.permanent_crashes(subject, name)
    return case


def _needs_power_loss(subject: Subject) -> str:
    faults = subject.env.faults
    is_allowed = faults is None or min(faults.crashes, faults.down_max) >= subject.size
    return "" if is_allowed else "faults= with a crash for each server"


def _needs_lost_connections(subject: Subject) -> str:
    faults = subject.env.faults
    is_allowed = faults is None or faults.resets or faults.crashes
    return "" if is_allowed else "faults= with resets or crashes"


def _needs_healing(subject: Subject) -> str:
    return "" if simulations.can_heal(subject) else "faults= whose partitions and cuts can end"


def _needs_tolerance(subject: Subject) -> str:
    faults = subject.env.faults
    if faults is None or is_tolerated(faults, subject.minority, subject.lasting_cuts):
        return ""
    return "faults= after which a majority is up and connected"


def _needs_lasting_crashes(subject: Subject) -> str:
    return "" if subject.lasting_crashes else "faults= with more crashes than restarts"


def _needs_lasting_cuts(subject: Subject) -> str:
    if not subject.minority:
        return "nodes=3 or more"
    return "" if subject.lasting_cuts else "faults= with more cuts than mends"


def _needs_depositions(subject: Subject) -> str:
    if subject.style is Style.NODES:
        return _needs_tolerance(subject)
    return "" if simulations.depositions(subject) else "faults= with partitions or crashes that end"


def _needs_effort(subject: Subject) -> str:
    """With threads and Flask, one long run takes minutes. It stays if a keyword asks for it."""
    is_too_slow = subject.tested.has_threads and subject.env.effort == "quick"
    return 'effort="thorough"' if is_too_slow and not subject.spec.only_in_long_runs else ""


def _can_replace_leader(subject: Subject) -> bool:
    return bool(simulations.depositions(subject)) and not _needs_stability(subject)


def _needs_stability(subject: Subject) -> str:
    return simulations.needs_of_leaders(subject) or _needs_healing(subject)


def _must_fail_over(subject: Subject) -> bool:
    """Return whether an election must survive what `FAILOVERS` do to it."""
    if subject.spec.service.clients or not subject.lasting_crashes or _needs_stability(subject):
        return False
    # A simulated partition loses messages, which that of a search only delays.
    faults = subject.env.faults
    if faults and faults.partitions and not faults.drops and _searches_progress(subject):
        return False
    return bool(possible(subject, FAILOVERS))


ROWS = (
    Row("openings", _for(_SIMULATED, openings), possible),
    Row("failovers", _for(_SIMULATED, failovers), _must_fail_over),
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
        "reconnections",
        _for(_SIMULATED_NODES, simulations.reconnections) | {Style.NODES: searches.reconnections},
        lambda it: it.env.has_connections,
        needs=_needs_lost_connections,
    ),
    Row(
        "5_nodes_elections",
        _for(_SEARCHED, partial(searches.elections, size=5)),
        lambda it: _chooses_size(it) and _elects_for_clients(it),
    ),
    Row("5_nodes_crashes", _for(_SEARCHED, partial(searches.with_faults, size=5)), _chooses_size),
    Row(
        "random_faults",
        _for(_SIMULATED_NODES, lost_replies.in_some_runs(simulations.random_faults, 3))
        | _for(_PROGRAMS, lost_replies.in_some_runs(simulations.short_random_faults, 3)),
    ),
    Row(
        "power_losses",
        _for(_PROGRAMS, lost_replies.in_some_runs(simulations.power_losses, 2)),
        lambda it: it.tested.has_programs,
        needs=_needs_power_loss,
    ),
    # For timed nodes, `random_faults` checks the same.
    Row(
        "transient_faults",
        _for(_SEARCHED_FOR_PROGRESS, searches.recovery) | _for(_PROGRAMS, simulations.recovery),
        lambda it: it.tested.has_programs or (_searches_progress(it) and _chooses_faults(it)),
        needs=_needs_healing,
    ),
    Row(
        "given_faults",
        _for(_SEARCHED_FOR_PROGRESS, searches.recovery),
        lambda it: _searches_progress(it) and not _chooses_faults(it),
        needs=_needs_tolerance,
    ),
    Row(
        "permanent_crashes",
        {Style.NODES: searches.permanent_crashes, Style.NODES_WITH_TIMING: _crashes_under_timing}
        | _for(_ONLY_SIMULATED, simulations.permanent_crashes),
        lambda it: it.minority and not _searches_given_faults(it),
        needs=_needs_lasting_crashes,
    ),
    Row(
        "permanent_cuts",
        _for(_SEARCHED_FOR_PROGRESS, searches.permanent_cuts)
        | _for(_ONLY_SIMULATED, simulations.permanent_cuts),
        lambda it: (
            it.tested.options.get("progress_under_cuts")
            and not (it.lasting_cuts and _searches_given_faults(it))
        ),
        needs=_needs_lasting_cuts,
    ),
    Row(
        "leader_changes",
        _for(_SIMULATED, simulations.leader_changes) | {Style.NODES: searches.leader_changes},
        lambda it: it.minority,
        needs=_needs_depositions,
        is_borrowed=True,
    ),
    Row(
        "new_leader",
        _for(_SIMULATED, simulations.new_leader),
        lambda it: it.minority and "followers_agree" in it.goals and _can_replace_leader(it),
    ),
    Row("steady_state", _for(_SIMULATED, simulations.steady_state), lambda it: it.spec.steady),
    Row(
        "stable_after_faults",
        _for(_SIMULATED, simulations.stable_after_faults),
        lambda it: it.spec.lasting,
        needs=_needs_stability,
    ),
    Row(
        "stable_after_crashes",
        _for(_SIMULATED, simulations.stable_after_crashes),
        lambda it: it.spec.lasting and it.minority,
        needs=lambda it: simulations.needs_of_leaders(it) or _needs_lasting_crashes(it),
    ),
    Row("dead_holder", _for(_SIMULATED, simulations.dead_holder), lambda it: it.spec.deaths),
    Row(
        "lost_replies",
        _for(_SIMULATED, simulations.late_retries),
        lambda it: it.spec.retries,
        needs=lost_replies.needs,
    ),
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
        _for(_SIMULATED, lost_replies.in_some_runs(simulations.long_outages, 3)),
        lambda it: it.spec.load,
        needs=_needs_effort,
        group="long runs",
    ),
)


def suite_for(tested: Implementation, spec: Specification) -> Suite:
    """Return the suite that checks `tested` against `spec`, in each scenario that applies."""
    subject = Subject(tested, spec)
    preflight = subject.first_run or tested.first_steps(spec.reads)
    duration = max(tested.timeout, spec.lease)
    cases = [
        replace(case, left_out=subject.left_out, preflight=preflight, duration=duration)
        for case in _build(subject)
    ]
    if tested.has_programs:
        steps = _PROGRAM_STEPS // (3 if tested.has_threads else 1)
        suite = tested.env.suite_of(cases, steps, timed_runs=_ADVERSARIAL_RUNS)
        if tested.subjects is not None:
            for member in suite:
                SERVER_VALUES.put(member.scenario.function, tested.subjects.texts)
        return suite
    return tested.env.suite_of(cases, _TIMED_STEPS // (4 if spec.retrying(1) else 1))


def _build(subject: Subject) -> Iterator[Case]:
    """Yield the cases of the rows that apply to `subject`. Name the others as left out."""
    style, left_out, unchecked = subject.style, subject.left_out, dict(subject.goals)
    checked: set[str] = set()
    if style is Style.NODES_WITH_TIMING and subject.tested.options.get("timed"):
        left_out["timed=True"] = _OTHER_STYLE[style]
    for row in (each for each in ROWS if each.when(subject)):
        name = row.name.format(size=subject.size)
        if style not in row.builds:
            lacks_programs = subject.tested.has_programs and Style.PROGRAMS not in row.builds
            left_out[row.group or name] = _OTHER_STYLE[Style.PROGRAMS if lacks_programs else style]
        elif needs := row.needs(subject):
            left_out[row.group or name] = needs
        elif (case := row.builds[style](subject, name)).checks:
            checked.update(case.checks)
            unchecked = {key: each for key, each in unchecked.items() if key not in case.checks}
            yield replace(case, seed=row.seed)
    needs = _OTHER_STYLE[style] if style is Style.CAUSAL_NODES else "faults= that can all end"
    left_out |= dict.fromkeys(unchecked, needs)
    spec = subject.spec
    for scenario, names in (
        ("long runs", spec.only_in_long_runs),
        ("steady_state", spec.steady),
        ("stable_after_faults", spec.lasting),
    ):
        if scenario in left_out:
            left_out |= {name: left_out[scenario] for name in names if name not in checked}
