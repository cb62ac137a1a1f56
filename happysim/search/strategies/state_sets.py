"""The strategy that searches over sets of local states; `search/state_sets/` has the method."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, ClassVar

from happysim.content.garbage_collection import rare_collection
from happysim.sandbox.watchdog import interruptible
from happysim.search.checked_search import Announcements, Progress, TablePolicy
from happysim.search.exhaustive.search import OBJECTS_PER_COLLECTION
from happysim.search.liveness.dispatch import explore_in_jobs, has_liveness
from happysim.search.vacuity.reached import Reached
from happysim.search.vacuity.sample import sample
from happysim.spec.policy import LivenessSearch, register_policy
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.stop_reason import OTHERS_DECIDED, STOPPED, Stop
from happysim.spec.verdict import Unknown, Verdict, placeholder
from happysim.spec.witness import is_companion

if TYPE_CHECKING:
    from happysim.search.state_sets.prover import Prover
    from happysim.search.state_sets.provers import Provers

# The seconds that the search gets to stop by itself at a limit, before the watchdog interrupts it.
_PATIENCE = 0.2
_SLICES_PER_PROGRESS = 16


@dataclass(frozen=True)
class StateSets(TablePolicy):
    """The search over sets of local states; see `state_sets`."""

    liveness_search: ClassVar[LivenessSearch] = LivenessSearch()  # See `Capabilities`.

    def explore(
        self,
        scenario: Scenario,
        properties: Sequence[Property],
        bounds: Bounds,
        progress: Callable[[Any], None] | None = None,
    ) -> Report:
        """See `Policy`."""
        # For a quick start.
        from happysim.search.state_sets.prover import Prover  # noqa: PLC0415
        from happysim.search.state_sets.provers import Provers  # noqa: PLC0415

        if has_liveness(properties):
            return explore_in_jobs(self, scenario, properties, bounds, progress)
        prover = Prover(scenario, properties, bounds)
        provers = Provers(prover)
        try:
            with (
                rare_collection(OBJECTS_PER_COLLECTION),
                prover.setting_uses_up(),
                interruptible(_PATIENCE),
            ):
                stopped = _search(provers, progress)
        except KeyboardInterrupt:
            stopped = "interrupt"
        verdicts = {prop: _verdict(provers, prop, stopped) for prop in prover.properties}
        for prop, verdict in verdicts.items():
            if verdict.unknown:
                verdicts[prop] = replace(verdict, notes=provers.notes_on(prop, verdicts))
        return provers.report(provers.explored(stopped), verdicts)


def _search(provers: Provers, progress: Progress | None) -> str | None:
    """Run `provers` to their end or to a limit. Return the `Report.stopped` of that."""
    prover = provers.real
    deadline = prover.began + (prover.bounds.seconds or math.inf)
    announcements, found = Announcements(progress), prover.found
    for count, _ in enumerate(provers.advance_all(), 1):
        announcements.add(found, found.__getitem__)
        if progress is not None and count % _SLICES_PER_PROGRESS == 0:
            progress(provers.explored(None))
        if time.perf_counter() > deadline and (provers.is_active or provers.may_prove_counters):
            return "seconds"
    if prover.is_full:
        return "worlds"
    has_declined = any(provers.obstacle(each) for each in prover.properties if each not in found)
    return None if prover.proved and not has_declined else "done"


def _verdict(provers: Provers, prop: Property, stopped: str | None) -> Verdict:
    prover = provers.real
    decided = prover.proved | prover.found
    if prop in decided:
        return decided[prop]
    if is_companion(prop) and stopped == "done" and not _is_missing(prover, prop):
        return placeholder(prop)
    if obstacle := provers.obstacle(prop):
        return Unknown(prop, reason=f"state_sets() cannot check it, because {obstacle}")
    if stopped in STOPPED:
        return Unknown(prop, reason=Stop(stopped, after=f" after {prover.size_text}").reason)
    return Unknown(prop, reason=OTHERS_DECIDED)


def _is_missing(prover: Prover, witness: Property) -> bool:
    """Return whether the invariant of `witness` is proved, but a few runs do not reach it."""
    is_proved = any(prop.name == witness.name for prop in prover.proved)
    if not is_proved or witness.sort is not Sort.REACHABLE:
        return False
    scenario = prover.scenario.with_new_tables()
    reached = sample(Reached(), scenario, [witness], prover.bounds.within, until={witness})
    return witness not in reached.facts


@register_policy
def state_sets() -> StateSets:
    """Return the exhaustive search that keeps a set of local states for each node.

    It does not enumerate the product of the nodes' states and the messages in flight, so it proves
    far larger scenarios than `bfs`, and also those that resend a message forever. The default
    strategy includes it. Its counterexamples are replayed, and need not be shortest.

    It checks properties of the nodes' fields, timers and history, and of steps. On `ordered()` and
    `tcp()` it proves those that do not need the order of messages. On an unordered or duplicating
    network it also proves `converges`. It proves a `quiescent` property if that holds whenever no
    node has a timer or an action. A proof covers any number of retries of a call.

    `within` must be a condition on each node alone, such as
    `all(node.term <= 2 for node in world.nodes())`. Anything else is `Unknown`, with the reason.
    Liveness properties and monitors are searched as by `bfs`.

    Without `within`, it lets the nodes' counters and containers grow further and further. If they
    never stop, it runs until a limit, and the verdict notes the widest bound that it has proved.
    `max_worlds` limits the sets of states and the local states together.
    """
    return StateSets()
