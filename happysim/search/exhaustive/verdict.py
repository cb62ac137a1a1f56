"""The verdict on a property for which an exhaustive search found nothing, and its wording."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace

from happysim.content.plain_text import count_of
from happysim.kernel.contract import Exploration
from happysim.model.choice import Choice
from happysim.model.note import info, sampled
from happysim.sandbox.watchdog import cause_of
from happysim.search.checked_search import CheckedSearch
from happysim.search.exhaustive.partitions import subsumed_faults
from happysim.spec import gate
from happysim.spec.convergence.answers import Answer, waiver_for, why_undecided
from happysim.spec.property import Property, Sort
from happysim.spec.scenario import Scenario
from happysim.spec.stop_reason import OTHERS_DECIDED, Stop
from happysim.spec.suite import advice
from happysim.spec.verdict import Holds, Unknown, Verdict

# The number of steps that a note shows of a run that never becomes quiescent.
_SHOWN = 4


def infinite_space_advice(scenario: Scenario, more: str = "") -> str:
    """Return how to make the search of `scenario` end. `more` is a further remedy for its user."""
    own = f"@bounded(within=...) or max_depth{more}"
    return f"; if the state space is infinite, bound it with {advice(scenario, own, '--max-depth')}"


def verdicts_without_finding(
    search: CheckedSearch,
    properties: Sequence[Property],
    exploration: Exploration,
    endless_cycle: Callable[[], Sequence[Choice]],
    may_repeat: Callable[[], bool],
) -> dict[Property, Verdict]:
    """Return the verdicts on `properties`, which the exhaustive `search` has not decided by a run.

    `exploration` has its counts. `endless_cycle` returns the steps of a cycle that keeps a run from
    becoming quiescent, or none. `may_repeat` returns False if there is no such cycle. They are
    called only if a verdict needs them.
    """
    if exploration.stopped is not None:
        return {prop: _stopped_verdict(search, prop, exploration) for prop in properties}
    verdicts = gate.verdicts_on(properties, _covered(search, exploration))
    for prop, verdict in verdicts.items():
        if not isinstance(verdict, Holds) or prop.sort is not Sort.QUIESCENT:
            continue
        if prop in search.checker.converging:
            verdicts[prop] = _convergence_verdict(search, verdict, exploration)
        else:
            # For the others, `stages/endless_runs.py` asks whether a cycle has an exit.
            shows_cycle = not prop.is_of_deadlock and (
                prop.divergence or search.tables.has_programs
            )
            repeated = endless_cycle() if shows_cycle and exploration.complete else ()
            is_finite = not (exploration.depth_limited or exploration.outside)
            holds = replace(verdict, all_runs_end=is_finite and not may_repeat())
            verdicts[prop] = _quiescent_verdict(search, holds, repeated)
    return verdicts


def _stopped_verdict(search: CheckedSearch, prop: Property, exploration: Exploration) -> Unknown:
    """Return the verdict on `prop` after a search that has not visited every state."""
    assert exploration.stopped is not None
    if exploration.stopped == "done":
        return Unknown(prop, reason=OTHERS_DECIDED)
    after = f" after {count_of(exploration.worlds, 'state')}"
    if exploration.trouble:
        after += f": {exploration.trouble}"
    cause = cause_of(exploration.stopped)
    unasked = cause == "memory" and search.bounds.memory_mib is None
    unbounded = search.bounds.max_depth is None and search.bounds.within is None
    needs_end = unasked or (cause == "interrupt" and unbounded)
    remedy = infinite_space_advice(prop.scenario) if needs_end else ""
    stop = Stop(exploration.stopped, after=after, advice=remedy)
    return Unknown(prop, reason=stop.reason)


def _covered(search: CheckedSearch, exploration: Exploration) -> gate.Covered:
    """Return what `search` has covered, which has ended with the counts `exploration`."""
    bounds = []
    if exploration.depth_limited:
        bounds.append(f"depth {search.bounds.max_depth}")
    if exploration.outside:
        bounds.append("the state constraint")
    collisions = ""
    if exploration.fingerprint_bits is not None:
        collisions = _fingerprints(exploration.worlds, exploration.fingerprint_bits)
    unreached = f"none of the {exploration.worlds:,} states satisfies it"
    if exploration.worlds == 1:
        unreached = "the only state does not satisfy it"
    checker = search.checker
    return gate.Covered(
        scenario=search.scenario,
        tables=search.tables,
        evaluators=[checker],
        has_start=exploration.worlds > 0,
        has_raised=checker.raised_property in checker.findings,
        subsumes=subsumed_faults(search),
        bounds=" and ".join(bounds),
        collisions=collisions,
        reduction=search.reduction_text(exploration),
        unreached=unreached,
    )


def _convergence_verdict(search: CheckedSearch, holds: Holds, exploration: Exploration) -> Verdict:
    """Return `holds` if the replicas were seen to agree from each state, or else `Unknown`."""
    prop = holds.of
    if why := why_undecided(prop.name, search.checker.answers):
        if waiver_for(prop.name) in search.tables.allows:
            why = sampled("some states are undecided")  # The accepted doubt has the cause, for -v.
        return Unknown(prop, reason=why)
    is_bounded = exploration.depth_limited or exploration.outside
    if not (is_bounded or search.checker.converging[prop].are_agreements_final()):
        return Unknown(prop, reason=sampled(f"from some states, {Answer.HELD.value}"))
    return holds


def _quiescent_verdict(search: CheckedSearch, holds: Holds, repeated: Sequence[Choice]) -> Verdict:
    """Return the verdict on a `quiescent` property that no quiescent state violates.

    `repeated` is a cycle that keeps a run from becoming quiescent, if one was found.
    """
    checked, waiting = search.checker.quiescent_worlds, search.checker.waiting_worlds
    if not search.uses_up:
        why = "the checkpoint's version kept ignored messages in flight; start a new search"
        return Unknown(holds.of, reason=why)
    if holds.of.is_of_deadlock:
        stops = str(holds.of.__doc__) if checked or waiting else "no run ever stops"
        return replace(holds, notes=(info(stops),))
    if not holds.of.divergence:
        waiting = 0  # Those that are terminal were checked.
    if checked:
        worlds = "1 quiescent state was" if checked == 1 else f"{checked:,} quiescent states were"
        notes = [info(f"{worlds} checked")]
        if repeated:
            steps = ", ".join(dict.fromkeys(map(str, repeated[:_SHOWN])))
            more = ", ..." if len(repeated) > _SHOWN else ""
            notes.append(
                info(f"some runs never become quiescent, because they can repeat: {steps}{more}")
            )
        return replace(holds, waiting=waiting, endless=tuple(repeated), notes=tuple(notes))
    if search.checker.cut_worlds:
        note = info("no run ended, so it was checked only where the horizon cut a run")
        return replace(holds, waiting=waiting, notes=(note,))
    why = "no state is quiescent, so there was nothing to check"
    if waiting:
        why += f"; deadlock in {count_of(waiting, 'state')}: a client waits forever"
    return Unknown(holds.of, reason=why)


def _fingerprints(worlds: int, bits: int) -> str:
    """Describe the collision probability of `bits`-bit fingerprints, by the birthday bound."""
    omission = min(1.0, worlds**2 / 2 ** (bits + 1))
    states = count_of(worlds, "state")
    return f"{bits}-bit fingerprints ({states}, collision probability {omission:.1e})"
