"""The transition function of one node: applies an event to its frozen local state.

To *freeze* a node is to turn its fields into hashable values, and to *thaw* it is to build a fresh
node from those. `NodeProcess.run` takes a step like this:

1. Find the handler for the event. A fault has none, and only changes the state.
2. Thaw the node, and call the handler with a new `Host`, which collects its effects.
3. Freeze the node. The new state and the effects are one `Outcome`.
4. If the handler called `host.choose`, repeat 2 and 3 for each other combination of options.

An `Event` has a `kind`, such as "deliver", and `what` it is about: a message, a timer or an action.
A `NodeState` has the frozen `fields`, the pending `timers` and a `status`: NEW before the node has
started, UP, DOWN after a crash, or FAILING if a full disk is about to crash it.

This module knows nothing of worlds: `Tables` numbers and caches its results.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from operator import attrgetter
from typing import Any

from happysim.content.freeze import Frozen
from happysim.content.snapshots.snapshot import are_equal_but_for_copying
from happysim.errors import DeterminismError, NoClock
from happysim.model.actions import Action, action_name
from happysim.model.node import Node
from happysim.model.picks import may_lead_to
from happysim.model.program_node import is_searched_program
from happysim.model.tcp.connections import FIRST, pair_with
from happysim.model.tcp.notices import HALF_OPEN_NOTICE, is_notice
from happysim.model.waiting.text import is_answer
from happysim.sandbox.suspect_state import RepeatedCall
from happysim.sandbox.watchdog import OutOfBudget, name_interrupted_work
from happysim.step.announcements import Moment
from happysim.step.copied_constants import sharing_doubts
from happysim.step.guards import enabled_steps
from happysim.step.handler_call import call_handler, data_timer, ignore_unknown, new_host
from happysim.step.handler_result import HandlerResult, Picks, other_picks
from happysim.step.local_step import DISABLED, NEW, UP, Event, NodeState, Outcome, Progress
from happysim.step.node_faults import NodeFaults
from happysim.step.node_setup import CHECKED_EVERY, CHECKED_FIRST, FirstRun
from happysim.step.nondeterminism import confirmed
from happysim.step.outcomes import result_of, result_of_failure
from happysim.step.program_steps import step_programs
from happysim.step.script_process import ScriptProcess

__all__ = ["CHECKED_EVERY", "NodeProcess", "Process", "ignore_unknown"]

# If a limit interrupts a step that has this many outcomes, the verdict names its handler.
_MANY_OUTCOMES = 100
# Marks a field that a tracked run has not touched; see `field_cache.py`.
UNTOUCHED: Any = object()


class NodeProcess(NodeFaults):
    """The transition function of one node: `events` lists its steps, and `run` takes one.

    Its base classes handle faults, and hold the node's settings. This file uses these:

    Attributes:
        name: The node's name.
        kind: The node's class.
        made_with: The initial values of its fields.
        faults: The scenario's fault settings.
        disk: Tracks which of its writes a crash could lose.
        upgrades: Usually empty. Else the node may restart as a newer class, which has a process of
            its own. `at(state)` returns the process that is in charge of a state.
    """

    def initial(self) -> NodeState:
        """Return the node's state before it starts."""
        return self.disk.tracked(NodeState(NEW, self.made_with))

    # -- which steps are enabled -----------------------------------------------------------------

    def events(self, state: NodeState) -> Iterable[Event]:
        """Return what the node can do by itself in `state`: start, fire a timer, or act."""
        if self.upgrades and self.at(state) is not self:
            return self.at(state).events(state)
        if state.status == NEW:
            return [Event("start")]
        actions = self.kind.happysim_handlers.actions
        if state.status != UP or not (state.timers or actions):
            return []
        events = [Event("fire", timer) for timer in state.timers]
        for action in actions.values():
            for step in self.steps_of(state, action):
                events.append(Event("act", step))
        return events

    def steps_of(self, state: NodeState, action: Action) -> list[str]:
        """Return the text of each step of `action` that its guard allows in `state`."""
        steps = enabled_steps(self, action, state)
        if not self.guard_runs.is_full:
            self.guard_runs.append((state, action.name, steps))
        return list(steps)

    # -- taking a step ---------------------------------------------------------------------------

    def run(
        self, state: NodeState, event: Event, chosen: dict[str, tuple[Frozen, ...]] | None = None
    ) -> list[Outcome]:
        """Return every outcome of `event` in `state`, one for each sequence of `choose` results.

        If `event` has a `choosing`, the outcomes with another one may be missing.
        If the caller wants those results too, it passes `chosen`, which gets them under their text.
        """
        # Three kinds of steps are taken elsewhere: those of a newer class, programs and faults.
        if self.upgrades and self._needs_newer_class(state, event):
            state, event = self._after_upgrade(state, event)
            return self.at(state).run(state, event, chosen)
        kind = event.kind
        if kind == "fire" and is_searched_program(self.kind):
            return step_programs(self, state, self.handler_for(event, state) or "")
        if kind in {"crash", "reset", "fill", "free"}:  # The last two fill and free the disk.
            return [self._after_fault(state, event)]

        if kind == "restart":
            state = self._before_restart(state, event)
        name = self.handler_for(event, state)
        if name is None:
            return [self._without_handler(state, event)]

        # An action that finds nothing to choose from is DISABLED: that run is not a step.
        first = self._run_checked(state, event, name, picks=())
        if not first.options:  # The handler had no choice to make.
            return [] if first.outcome is DISABLED else [first.outcome]
        runs = self._all_runs(state, event, name, first)
        if chosen is not None:
            chosen.update((run.outcome.choosing, run.chosen_values()) for run in runs)
        return [run.outcome for run in runs if run.outcome is not DISABLED]

    def moments_of(self, state: NodeState, event: Event, choosing: str) -> list[Moment]:
        """Return the `moments` of the handler for `event` in `state`, which is `choosing`."""
        if self.upgrades and self._needs_newer_class(state, event):
            state, event = self._after_upgrade(state, event)
            return self.at(state).moments_of(state, event, choosing)
        if event.kind == "restart":
            state = self._before_restart(state, event)
        name = self.handler_for(event, state)
        assert name is not None
        picks: Picks = ()
        if choosing:
            runs = self._all_runs(state, event, name, self._run_once(state, event, name, ()))
            picks = next(run.picks for run in runs if run.outcome.choosing == choosing)
        return self.moments(Progress(state, (), (event, name, picks)))

    def handler_for(self, event: Event, state: NodeState) -> str | None:
        """Return the name of the node's method that handles `event`, or None if it has none."""
        if event.kind == "deliver":
            if state.network is not None and is_unseen_notice(state, event):
                return None
            # A frozen message is a tuple that begins with its class.
            return self._message_handlers.get(event.what[0])  # type: ignore[index]
        if event.kind in ("start", "restart"):
            return None if self.kind.on_start is Node.on_start else "on_start"
        text = str(event.what)
        if event.kind != "fire":
            return action_name(text)
        timer_handlers = self.kind.happysim_handlers.timers
        if text in timer_handlers:
            return timer_handlers[text]
        return timer_handlers[data_timer(text, state.timers).name]  # `text` includes its data.

    def _without_handler(self, state: NodeState, event: Event) -> Outcome:
        """Return the outcome of a start without `on_start`, or of a message without handler."""
        if event.kind != "deliver":
            return Outcome(state._replace(status=UP))
        message = event.what[0]  # type: ignore[index]
        # An answer may come after an upgrade to a class that makes no calls.
        if not (is_notice(event.what) or is_answer(message)):
            ignore_unknown(self.kind, self.site, message, self.faults.ignores_unknown)
        return Outcome(state)

    def _all_runs(
        self, state: NodeState, event: Event, name: str, first: HandlerResult
    ) -> list[HandlerResult]:
        """Return `first`, and a run of the handler `name` for each other result of its choices.

        A run's *picks* are the indexes of the options that it takes. After a run with the picks
        (0, 0) among two options each, (1,) and (0, 1) remain. Each may lead to further choices.
        If `event` names its picks, those that cannot lead to them are skipped.
        """
        runs = [first]
        pending = other_picks(first.options, first.picks, 0, event.choosing)
        try:
            while pending:
                picks = pending.pop()
                run = self._run_checked(state, event, name, picks)
                runs.append(run)
                pending += other_picks(run.options, run.picks, len(picks), event.choosing)
        except OutOfBudget:
            if len(runs) >= _MANY_OUTCOMES:
                count = f"over {len(runs):,} outcomes"
                name_interrupted_work(f"{self._where(name)} had {count} in one step")
            raise
        runs.sort(key=attrgetter("picks"))
        return runs

    def _run_checked(
        self, state: NodeState, event: Event, name: str, picks: Picks
    ) -> HandlerResult:
        """Run the handler `name`, and now and then again, to check that it is deterministic."""
        watches_ids = self.site.ids.are_drawn
        run = self._run_once(state, event, name, picks)
        if self.site.ids.are_drawn and not watches_ids:  # It has drawn the first id of its world.
            run = self._run_once(state, event, name, picks)
        if self._should_rerun(name):
            run_again = partial(self._run_once, state, event, name, picks)
            run = confirmed(self, name, run, run_again)
            if self._calls[name] <= CHECKED_FIRST:
                self.first_runs.append(
                    FirstRun(state, event, name, picks, _whole(run.outcome, state))
                )
        if not self.later_runs.is_full and self._calls[name] > CHECKED_FIRST:
            self.later_runs.append(FirstRun(state, event, name, picks, run.outcome))
        if event.kind == "act" and run.outcome is not DISABLED:
            self._actions_taken.add(name)  # A verdict warns of actions that were never taken.
        return run

    def confirm_first_runs(self, suspect: str) -> None:
        """Repeat the first runs of each handler, and raise `DeterminismError` if one differs now.

        Later steps have then changed state that cannot be inspected, such as that in `suspect`.
        """
        for run in self.first_runs:
            if error := self._confirm_run(run, suspect):
                raise error

    def kept_calls(self, suspect: str) -> list[RepeatedCall]:
        """Return a function for each kept run of a handler or guard, which confirms it likewise."""
        runs = [*self.first_runs, *self.later_runs]
        return [
            *(partial(self._confirm_run, run, suspect) for run in runs),
            *(partial(self._confirm_guard, *run, suspect) for run in self.guard_runs),
        ]

    def _confirm_run(self, run: FirstRun, suspect: str) -> DeterminismError | None:
        again = self._run_once(run.state, run.event, run.name, run.picks).outcome
        outcome = _whole(run.outcome, run.state)
        if again == outcome or are_equal_but_for_copying(outcome, again):
            return None
        error = _outside_state_error(self._where(run.name), suspect)
        if again.raised and not outcome.raised:  # `SuspectState.repeat` may be to blame for that.
            raise error
        return error

    def _confirm_guard(
        self, state: NodeState, name: str, steps: tuple[str, ...], suspect: str
    ) -> DeterminismError | None:
        if enabled_steps(self, self.kind.happysim_handlers.actions[name], state) == steps:
            return None
        return _outside_state_error(f"the guard of {self._where(name)}", suspect)

    def _run_once(self, state: NodeState, event: Event, name: str, picks: Picks) -> HandlerResult:
        """Thaw the node from `state`, call its handler `name` for `event`, and freeze it again.

        Its first calls of `choose` take the options `picks`, and any further ones the first option.
        """
        node = self._thaw(state.fields)
        host = new_host(self, node, state, event, name, picks)
        try:
            failure = call_handler(self, name, node, host, state, event)
        except NoClock:
            if not event.choosing or may_lead_to(event.choosing, host._options, host._picks):
                raise
            # The readings of `event` are for other picks, which may need fewer.
            return HandlerResult(DISABLED, host._options, tuple(host._picks))
        if failure is not None:  # The handler has raised an exception.
            return result_of_failure(self, failure, node, host, state, event, name)
        fields = self._freeze(node, self.name, host._where, state.fields)
        if self._compares_variables:
            self.site.assumed.update(sharing_doubts(node))
        return result_of(self, fields, host, state, event, name)


def _outside_state_error(where: str, suspect: str) -> DeterminismError:
    return DeterminismError(
        f"{where} gave another result after other steps had run, so it depends on state outside "
        f"its fields, probably in {suspect}. The search cannot save or restore that state; keep it "
        "in a field or in an adopted object"
    )


def _whole(outcome: Outcome, before: NodeState) -> Outcome:
    """Return `outcome` with the value from `before` for each field that is `UNTOUCHED`."""
    if outcome.state is None:
        return outcome
    pairs = zip(before.fields, outcome.state.fields, strict=True)
    fields = tuple(old if new is UNTOUCHED else new for old, new in pairs)
    return outcome._replace(state=outcome.state._replace(fields=fields))


def is_unseen_notice(state: NodeState, event: Event) -> bool:
    """Return whether `event` delivers a notice of `tcp()` for which no handler may run."""
    if not is_notice(event.what):
        return False
    pair = pair_with(state.network, event.source)
    return event.what == HALF_OPEN_NOTICE or not pair.has_used(event.stamp or FIRST)


Process = NodeProcess | ScriptProcess
