"""Random edits of a counterexample: the neighbourhood of the local search for a shorter one.

They edit a *plan*, which names each message by the step that sent it; see `plans.py`.

A *burst* is a step together with its causal descendants: the deliveries of the messages that it
sent, the actions that it enabled, the replies to those, and so on. An election is one burst, and so
is a round of heartbeats. No edit adds a fault.
"""

from __future__ import annotations

from happysim.content.prng import Random
from happysim.search.shrinking.plans import PlanMatcher, PlanRun, Step
from happysim.worlds.tables.rows import NOWHERE

Plan = list[Step]
_SPAN_MAX = 7
# Divisible by each small number of outcomes, so that they are equally likely.
_OUTCOMES_MAX = 60
_REPAIRS_PER_SWAP = 4


def _burst(plan: Plan, at: int) -> set[int]:
    """Return the ids of `plan[at]` and of the steps that it causes, directly or not."""
    ids = {plan[at].id}
    for step in plan[at + 1 :]:
        if step.cause in ids:
            ids.add(step.id)
    return ids


def _split(plan: Plan, ids: set[int]) -> tuple[Plan, Plan]:
    """Return the steps with these `ids`, and the others."""
    return [each for each in plan if each.id in ids], [each for each in plan if each.id not in ids]


def swapped(step: Step, one: int, other: int) -> Step:
    """Return `step` with the processes `one` and `other` exchanged."""
    swap = {one: other, other: one}
    if step.node not in swap and step.source not in swap:
        return step
    node, source = swap.get(step.node, step.node), swap.get(step.source, step.source)
    return step._replace(node=node, source=source)


class Editor:
    """Makes random edits to a counterexample for the local search: deletions, moves, insertions."""

    def __init__(self, matcher: PlanMatcher, random: Random) -> None:
        self._matcher, self._random = matcher, random
        self._run = PlanRun([], [], [])
        self._edits = (
            *[self._delete_step] * 3,
            *[self._delete_burst] * 4,
            self._delete_span,
            self._delete_process,
            *[self._move] * 2,
            *[self._replace] * 3,
            *[self._insert] * 2,
            self._repeat,
            *[self._redirect] * 2,
            self._swap_roles,
        )

    def edited(self, run: PlanRun) -> Plan:
        """Return the steps of the counterexample `run` after random edits, two on average."""
        self._run, plan, random = run, run.steps, self._random
        while plan:
            plan = random.choice(self._edits)(plan, random.below(len(plan)))
            if random.below(2):
                break
        return plan

    def deletions(self, plan: Plan) -> list[Plan]:
        """Return `plan` without each of its bursts in turn, the smallest burst last."""
        return sorted((self._delete_burst(plan, at) for at in range(len(plan))), key=len)

    def without_retries(self, run: PlanRun) -> list[Plan]:
        """Return the steps of `run` without each of its retries in turn.

        A retry lasts from a timer of a call until its node waits in such a call again. The earlier
        request then stands for the later one.
        """
        plans = []
        for at, timer in enumerate(run.steps):
            if timer.source == NOWHERE and timer.label:
                plans += self._without_retry(run, at)
        return plans

    def _without_retry(self, run: PlanRun, at: int) -> list[Plan]:
        timer = run.steps[at]
        ids = set[int]()
        for step, after in zip(run.steps[at:], run.worlds[at + 1 :], strict=False):
            if step.node == timer.node or step.cause in ids:
                ids.add(step.id)
            if timer.label in self._matcher.call_timers.labels(after, timer.node).values():
                return [_split(run.steps, ids)[1]]
        return []

    def repaired(self, plan: Plan, failed: PlanRun) -> Plan | None:
        """Return `plan` with a change that may enable a step that its replay `failed` skipped.

        It changes the first skipped step or one of its causal ancestors. Usually a new step of the
        same node goes before it. For example, a Raft candidate that got no vote fires its timer
        once more to reach a higher term. Return None if that node has no step there. Otherwise the
        node exchanges its role with a peer from there on, as after a deleted reconfiguration.
        """
        missed = failed.missed[0]
        planned = {step.id: at for at, step in enumerate(plan)}
        taken = {step.id: at for at, step in enumerate(failed.steps)}
        before = [taken[step.id] for step in plan[: planned[missed.id]] if step.id in taken]
        places, cause = [(missed, max(before, default=-1) + 1)], missed.cause
        while cause in planned and taken.get(cause, len(taken)) < places[-1][1]:
            ancestor = failed.steps[taken[cause]]
            places.append((ancestor, taken[cause]))
            cause = ancestor.cause
        step, reached = self._random.choice(places)
        at = planned[step.id]
        if not self._random.below(_REPAIRS_PER_SWAP):
            pair = step.node, self._peer(step.node)
            return plan[:at] + [swapped(each, *pair) for each in plan[at:]]
        other = self._drawn(failed, reached, step.node)
        return other and [*plan[:at], other, *plan[at:]]

    def _delete_step(self, plan: Plan, at: int) -> Plan:
        return plan[:at] + plan[at + 1 :]

    def _delete_burst(self, plan: Plan, at: int) -> Plan:
        return _split(plan, _burst(plan, at))[1]

    def _delete_span(self, plan: Plan, at: int) -> Plan:
        return plan[:at] + plan[at + 2 + self._random.below(_SPAN_MAX - 1) :]

    def _delete_process(self, plan: Plan, at: int) -> Plan:
        """Delete the steps of the process of `plan[at]`, with those that they cause."""
        ids = set[int]()
        for step in plan:
            if plan[at].node in (step.node, step.source) or step.cause in ids:
                ids.add(step.id)
        return _split(plan, ids)[1]

    def _move(self, plan: Plan, at: int) -> Plan:
        """Move `plan[at]` later with the steps it causes, or earlier, perhaps with its causes."""
        to, ids = self._random.below(len(plan) + 1), _burst(plan, at)
        if to > at:
            moved, others = _split(plan[:to], ids)
            return others + moved + plan[to:]
        if self._random.below(2):
            ids = {plan[at].id}
        cause = plan[at].cause
        for step in reversed(plan[to:at]):
            if step.id == cause:
                ids.add(cause)
                cause = step.cause
        moved, others = _split(plan[to:], ids)
        return plan[:to] + moved + others

    def _replace(self, plan: Plan, at: int) -> Plan:
        """Replace `plan[at]` by a random step of its node. Later steps refer to that instead."""
        other = self._option(plan, at, plan[at].node)
        if other is None:
            return plan
        return [*plan[:at], other._replace(id=plan[at].id), *plan[at + 1 :]]

    def _insert(self, plan: Plan, at: int) -> Plan:
        """Insert a random step before `plan[at]`, by a node that acts in the rest of `plan`."""
        other = self._option(plan, at, self._random.choice(plan[at:]).node)
        return plan if other is None else [*plan[:at], other, *plan[at:]]

    def _repeat(self, plan: Plan, at: int) -> Plan:
        """Fire a timer or run an action twice."""
        step = plan[at]
        if step.source != NOWHERE or step.choice.is_fault:
            return plan
        return [*plan[:at], step._replace(id=self._matcher.new_id()), *plan[at:]]

    def _redirect(self, plan: Plan, at: int) -> Plan:
        """Exchange the node of `plan[at]` with a peer, in that step and those that it causes.

        For example, another node then casts the vote.
        """
        one, ids = plan[at].node, _burst(plan, at)
        other = self._peer(one)
        if other == plan[at].source:
            return plan
        return [swapped(step, one, other) if step.id in ids else step for step in plan]

    def _swap_roles(self, plan: Plan, at: int) -> Plan:
        """Exchange two nodes in a prefix, a suffix or an inner part of the plan."""
        one = plan[at].node
        other = self._peer(one)
        inner = at + 1 + self._random.below(len(plan) - at)
        begin, end = self._random.choice([(0, at + 1), (at, len(plan)), (at, inner)])
        return plan[:begin] + [swapped(step, one, other) for step in plan[begin:end]] + plan[end:]

    def _option(self, plan: Plan, at: int, node: int) -> Step | None:
        """Draw a step that `node` could take near `plan[at]` in the unedited run, if any."""
        position = next((step.id for step in plan[at:] if step.id >= 0), len(self._run.steps) - 1)
        return self._drawn(self._run, position, node)

    def _drawn(self, run: PlanRun, at: int, node: int) -> Step | None:
        """Draw a step that `node` can take after `at` steps of `run`, if any."""
        options = self._matcher.options(run.worlds[at], node)
        if not options:
            return None
        step = self._matcher.step_for(run, at, node, self._random.choice(options))
        return step._replace(outcome=self._random.below(_OUTCOMES_MAX))

    def _peer(self, node: int) -> int:
        """Draw another process of the same class, or return `node` if there is none."""
        kinds = self._matcher.tables.fixed_kinds
        if node == NOWHERE:
            return node
        peers = [slot for slot, kind in enumerate(kinds) if slot != node and kind is kinds[node]]
        return self._random.choice(peers) if peers else node
