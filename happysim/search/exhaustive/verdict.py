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
from happysim.search.exhaustive.partitions import untried_faults
from happysim.spec.convergence.answers import Answer, why_undecided
from happysim.spec.deadlock import lack_of_ends
from happysim.spec.evidence_rule import nothing_to_check
from happysim.spec.property import Property, Sort
from happysim.spec.scenario import Scenario
from happysim.spec.stop_reason import HANDLER_RAISED, OTHERS_DECIDED, Stop
from happysim.spec.suite import advice
from happysim.spec.verdict import Broken, Holds, Unknown, Verdict

# The number of steps that a note shows of a run that never becomes quiescent.
_SHOWN = 4


def infinite_space_advice(scenario: Scenario, more: str = "") -> str:
    """Return how to make the search of `scenario` end. `more` is a further remedy for its user."""
    own = f"@bounded(within=...) or max_depth{more}"
    return f"; if the state space is infinite, bound it with {advice(scenario, own, '--max-depth')}"


def verdict_without_finding(
    search: CheckedSearch,
    prop: Property,
    exploration: Exploration,
    endless_cycle: Callable[[], Sequence[Choice]],
) -> Verdict:
    """Return the verdict on `prop`, which the exhaustive `search` neither violated nor reached.

    `exploration` has its counts. `endless_cycle` returns the steps of a cycle that keeps a run from
    becoming quiescent, or none. It is called only if the verdict needs it.
    """
    if exploration.stopped is not None and exploration.stopped != "done":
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
    if exploration.stopped == "done":
        return Unknown(prop, reason=OTHERS_DECIDED)
    raised = search.checker.raised_property
    if prop is not raised and raised in search.checker.findings:
        return Unknown(prop, reason=HANDLER_RAISED)
    gap = search.tables.gap or untried_faults(search)
    if not exploration.worlds or gap:
        return Unknown(prop, reason=gap or "no initial state satisfies the constraint `within`")
    if prop.sort is Sort.REACHABLE:
        return _unreached_verdict(search, prop, exploration)
    bounds, reduction = _limits_text(search, exploration), search.reduction_text(exploration)
    holds = Holds(prop, bounds=bounds, reduction=reduction)
    if prop.sort is not Sort.QUIESCENT:
        return holds
    if prop in search.checker.converging:
        return _convergence_verdict(search, holds, exploration)
    return _quiescent_verdict(search, holds, endless_cycle() if exploration.complete else ())


def _unreached_verdict(search: CheckedSearch, prop: Property, exploration: Exploration) -> Verdict:
    """Return the verdict on a `reachable` property that no state satisfies."""
    within = _limits_text(search, exploration)
    if exploration.depth_limited or exploration.outside:
        return Unknown(prop, reason=f"not reached within {within}")
    reason = f"none of the {exploration.worlds:,} states satisfies it"
    if exploration.worlds == 1:
        reason = "the only state does not satisfy it"
    return Broken(prop, reason=f"{reason}, within {within}" if within else reason)


def _convergence_verdict(search: CheckedSearch, holds: Holds, exploration: Exploration) -> Verdict:
    """Return `holds` if the replicas were seen to agree from each state, or else `Unknown`."""
    prop = holds.of
    if why := why_undecided(prop.name, search.checker.answers):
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
        if not (checked or waiting) and (lack := lack_of_ends(holds.of, search.tables)):
            return replace(holds, notes=(nothing_to_check(holds.of.name, lack),))
        stops = str(holds.of.__doc__) if checked or waiting else "no run ever stops"
        return replace(holds, notes=(info(stops),))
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


def _limits_text(search: CheckedSearch, exploration: Exploration) -> str:
    """Describe the bounds that cut states off, or return "" if none did."""
    texts = []
    if exploration.depth_limited:
        texts.append(f"depth {search.bounds.max_depth}")
    if exploration.outside:
        texts.append("the state constraint")
    if exploration.fingerprint_bits is not None:
        texts.append(_fingerprints(exploration.worlds, exploration.fingerprint_bits))
    return " and ".join(texts)


def _fingerprints(worlds: int, bits: int) -> str:
    """Describe the collision probability of `bits`-bit fingerprints, by the birthday bound."""
    omission = min(1.0, worlds**2 / 2 ** (bits + 1))
    states = count_of(worlds, "state")
    return f"{bits}-bit fingerprints ({states}, collision probability {omission:.1e})"
