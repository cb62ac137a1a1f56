"""Infers the calling conventions of a user's CRDT from a few trial calls, before the search.

Whether a function changes its replica or returns a new one is decided at each call. The trials show
what one call cannot: whether a returned replica may be a delta. They also turn wrong arguments into
errors, which would otherwise be false alarms or vacuous passes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from functools import partial
from itertools import islice
from typing import TypeVar

from happysim.content.snapshots.snapshot import Snapshot
from happysim.errors import HappysimError, ScenarioError
from happysim.model.adoption.adopted import Called, Saved
from happysim.sandbox.early_bindings import rebind_from
from happysim.sandbox.intercept import watch
from happysim.sandbox.panics import exception_or_panic
from happysim.suites.crdts.data_type import (
    Conventions,
    DataType,
    Definition,
    Updated,
    outcomes,
    returns_replica,
)
from happysim.suites.crdts.rejections import Origin

_T = TypeVar("_T")
# The exceptions with which an update may reject a call, as `set.remove` does.
_PRECONDITIONS = (LookupError, ValueError, AssertionError)
_TRIALS_MAX = 1000
# The index of an update, the replica that it was tried on, and the outcome.
_Trial = tuple[int, Saved, Called | BaseException]


def probed(definition: Definition) -> DataType:
    """Return `definition` as a `DataType` with its inferred conventions.

    Raises `ScenarioError` if the CRDT cannot be checked.
    """
    watch()
    for each in (definition.kind, definition.receive, *(it.function for it in definition.updates)):
        rebind_from(each)
    data_type = DataType(definition, Conventions())
    first, second = _new_replicas(data_type)
    trials = [*islice(_trials(data_type, first), _TRIALS_MAX)]
    conventions = _conventions_of_updates(data_type, first, trials)
    # What `merge` takes comes first, because the updates that return a replica may need a merge.
    if definition.is_state_based and definition.state is not None:
        updated = (replica for _, replica, _ in trials)
        changed = (each for each in updated if data_type.looks_changed(first, each))
        sender = _checked(definition, "value=", lambda: next(changed, first))
        conventions = replace(conventions, merges_states=_merges_states(definition, sender, second))
    data_type = DataType(definition, conventions)
    deltas = _receives_deltas(data_type, _effective_run(data_type, first, second), second)
    return DataType(definition, replace(conventions, receive_deltas=deltas))


def _new_replicas(data_type: DataType) -> tuple[Saved, Saved]:
    definition = data_type.definition
    advice = " (each replica is created with its name as the only argument)"
    first, second = (
        _checked(
            definition, f"the constructor, given {each!r},", partial(data_type.new, each), advice
        )
        for each in definition.ids[:2]
    )
    for part in ("value", "state") if definition.state else ("value",):
        _checked(definition, f"{part}=", partial(data_type.check_comparable, first, part))
    if differ := data_type.difference(first, second):
        raise ScenarioError(
            f"{definition.title}: two new replicas already differ, with {differ[0]} and "
            f"{differ[1]}; leave the replica's name out of what value= and state= return"
        )
    return first, second


def _checked(definition: Definition, what: str, call: Callable[[], _T], advice: str = "") -> _T:
    try:
        return call()
    except HappysimError:
        raise
    except exception_or_panic() as error:
        raise ScenarioError(f"{definition.title}: {what} raised {_text(error)}{advice}") from error


def _text(error: BaseException) -> str:
    return f"{type(error).__name__}: {error}"


def _listed(errors: dict[Origin, BaseException]) -> str:
    """Describe `errors`, with their places if there are several."""
    texts = []
    for origin, error in errors.items():
        text = _text(error)
        if len(errors) > 1 and origin.place:
            text += f" ({origin.place})"
        texts.append(text)
    return " or ".join(texts)


def _trials(data_type: DataType, new: Saved) -> Iterator[_Trial]:
    """Try sequences of updates on the initial replica `new`, breadth first.

    The updates of an operation-based CRDT return no replica, so they are only tried on `new`.
    """
    replicas, seen = [(new, 1)], {new}
    longest = data_type.definition.operations if data_type.definition.is_state_based else 1
    for replica, seconds in replicas:
        for index in range(len(data_type.definition.updates)):
            for outcome in outcomes(partial(data_type.call_update, replica, index, seconds)):
                yield index, replica, outcome
                if isinstance(outcome, Called) and seconds < longest:
                    is_pure = outcome.after.snapshot == replica.snapshot
                    after = _plainly_after(outcome) if is_pure else outcome.after
                    if after not in seen:
                        replicas.append((after, seconds + 1))
                    seen.add(after)


def _plainly_after(called: Called) -> Saved:
    """Return the replica that a call has returned if it can be saved, or else its argument."""
    if returns_replica(called) and not (new := Snapshot.of(called.result, is_own=True)).uncopied:
        return Saved(new, called.after.outside)
    return called.after


def _conventions_of_updates(data_type: DataType, new: Saved, trials: list[_Trial]) -> Conventions:
    """Infer whether updates return deltas, and which exceptions mean a failed precondition.

    The latter are those that the `trials` have raised on `new`, a replica in its initial state.
    """
    rejected = [(at, each) for at, replica, each in trials if replica is new]
    preconditions = {(at, type(each)) for at, each in rejected if isinstance(each, _PRECONDITIONS)}
    calls: dict[int, list[tuple[Saved, Called]]] = {}
    if data_type.definition.is_state_based:
        for index, replica, outcome in trials:
            if isinstance(outcome, Called):
                calls.setdefault(index, []).append((replica, outcome))
    deltas = any(_returns_deltas(data_type, each) for each in calls.values())
    return Conventions(update_deltas=deltas, preconditions=frozenset(preconditions))


def _returns_deltas(data_type: DataType, calls: Iterable[tuple[Saved, Called]]) -> bool:
    """Return whether one function changes its replica and also returns one that is not a copy.

    Each of its `calls` comes with the replica before it.
    """
    returning = [(before, each) for before, each in calls if returns_replica(each)]
    changes = (partial(data_type.looks_changed, before, each.after) for before, each in returning)
    return any(_checked(data_type.definition, "value=", each) for each in changes) and any(
        each.after.snapshot.uncopied or _plainly_after(each) != each.after for _, each in returning
    )


def _receives_deltas(data_type: DataType, run: list[Updated], receiver: Saved) -> bool:
    """Return whether `merge` or `apply` returns deltas, by sending it the updates of `run`."""
    definition, calls = data_type.definition, list[tuple[Saved, Called]]()
    if definition.is_state_based:
        # The second merge changes nothing, so its delta differs from the replica.
        name, payloads = "merge=", [data_type.payload(run[-1].replica)] * 2
    else:
        name, payloads = "apply=", [each.operation for each in run if each.operation is not None]
    for payload in payloads:
        call = partial(data_type.call_receive, receiver, payload, len(run))
        try:
            calls.append((receiver, _checked(definition, name, call)))
        except ScenarioError:
            if definition.is_state_based and calls:
                break  # A merge that rejects a duplicate is a violation, which the search reports.
            raise
        receiver = data_type.receive(receiver, payload, len(run))
    if not definition.is_state_based:
        # An operation cannot be applied twice, so any result of a changing call counts as a delta.
        return any(
            returns_replica(it) and data_type.looks_changed(was, it.after) for was, it in calls
        )
    return _returns_deltas(data_type, calls)


def _merges_states(definition: Definition, sender: Saved, receiver: Saved) -> bool:
    """Return whether the user's `merge` takes the result of `state`, instead of a whole replica.

    It tries to merge the replica `sender` into `receiver`.
    """
    errors = []
    for merges_states in (True, False):
        trial = DataType(definition, Conventions(merges_states=merges_states))
        try:
            trial.call_receive(receiver, trial.payload(sender), 1)
        except exception_or_panic() as error:
            errors.append(error)
        else:
            return merges_states
    raise ScenarioError(
        f"{definition.title}: merge= accepts neither a state ({_text(errors[0])}) nor a replica "
        f"({_text(errors[1])})"
    ) from errors[0]


def _effective_run(data_type: DataType, new: Saved, other: Saved) -> list[Updated]:
    """Return a shortest sequence of updates that changes the value of the initial replica `new`.

    Raises `ScenarioError` if there is none, or if one of the updates has only raised exceptions.
    `other` is a second initial replica, used only to suggest `apply_locally=True` in that error.
    """
    definition = data_type.definition
    # Turn preconditions off, so that their exceptions are seen here.
    trial = DataType(definition, replace(data_type.conventions, preconditions=frozenset()))
    errors: dict[int, dict[Origin, BaseException]] = {}
    has_worked: set[int] = set()
    found: list[Updated] = []
    unapplied = False
    for index, run, outcome in islice(_runs(trial, new), _TRIALS_MAX):
        if isinstance(outcome, BaseException):
            errors.setdefault(index, {}).setdefault(Origin.of(index, outcome), outcome)
            continue
        has_worked.add(index)
        if outcome is not None and not found:
            if _checked(definition, "value=", partial(trial.difference, new, outcome.replica)):
                found = [*run, outcome]
            elif not run and outcome.operation is not None:
                apply = partial(trial.receive, other, outcome.operation, 1)
                unapplied |= bool(trial.difference(other, _checked(definition, "apply=", apply)))
        if found and len(has_worked) == len(definition.updates):
            return found
    for index in sorted(errors.keys() - has_worked):
        # The first is often a valid guard, which the initial replica does not pass.
        *_, last = errors[index].values()
        raise ScenarioError(
            f"{definition.title}: {definition.updates[index].label} raised "
            f"{_listed(errors[index])}, and it worked in no state that was tried; correct it, or "
            "guard it with a condition"
        ) from last
    if found:
        return found
    advice = "check updates= and value="
    if unapplied:
        advice = "if an update only prepares an operation, pass apply_locally=True"
    raise ScenarioError(
        f"{definition.title}: no sequence of up to {definition.operations} updates changes the "
        f"value of a replica, so every law would hold vacuously; {advice}"
    )


def _runs(
    data_type: DataType, new: Saved
) -> Iterator[tuple[int, list[Updated], Updated | BaseException | None]]:
    """Try sequences of updates on the initial replica `new`, breadth first.

    Yields (index of the last update, results of the earlier ones, result or exception of the last).
    """
    runs: list[list[Updated]] = [[]]
    for run in runs:
        replica = run[-1].replica if run else new
        for index in range(len(data_type.definition.updates)):
            for outcome in outcomes(partial(data_type.update, replica, index, len(run) + 1)):
                yield index, run, outcome
                if isinstance(outcome, Updated) and len(run) + 1 < data_type.definition.operations:
                    runs.append([*run, outcome])
