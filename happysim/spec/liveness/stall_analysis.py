"""Summarizes a continuation that did not recover as a `Stall`."""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator

from happysim.content.freeze import Frozen
from happysim.content.snapshots.snapshot import differences, displayed_differences, is_adopted
from happysim.model.choice import Kind
from happysim.model.message_class import message_class
from happysim.model.timer import DefaultDelay, name_of
from happysim.spec.liveness.continuation import Continuation
from happysim.spec.liveness.stall import AFTERMATH_MAX, Change, Repeat, SetTimer, Stall
from happysim.step.local_step import UP, NodeState
from happysim.step.process import NodeProcess
from happysim.worlds.tables.rows import Effect
from happysim.worlds.tables.tables import Tables

_Changes = tuple[Change, ...]


def stall_of(short: Continuation, longest: Continuation, runs: int, is_phased: bool) -> Stall:
    """Describe the second half of the run `short`, and the length of the run `longest`.

    `runs` counts all that failed, and `is_phased` says that they had one phase between timers.
    """
    begin = short.round_ends[short.rounds // 2]
    if short.demand.lasting and len(short.relapses) > 2 and short.relapses[-1] >= begin:
        # The goal comes and goes, so include a whole cycle of that.
        begin = min(begin, short.relapses[-2])
    # Begin at a timer or an action, so that causes come before their effects.
    starts = (at for at, e in enumerate(short.taken) if at <= begin and not e.choice.source)
    begin = max(starts, default=begin)
    states = zip(short.tables.names, short.tables.states, short.states, strict=True)
    values = {name: each.values[state] for name, each, state in states}
    nodes = {name: each for name, each in values.items() if isinstance(each, NodeState)}
    settled, changing = _changes(short, nodes, begin)
    end = _end_of_damage(short, nodes, min(begin, AFTERMATH_MAX), {e.field for e in changing})
    return Stall(
        short.observer.unmet,
        runs,
        len(longest.taken),
        longest.seconds,
        tuple(_lasting(short, nodes)),
        tuple(_repeats(short, begin)),
        tuple(name for name, each in nodes.items() if each.status == UP),
        tuple(_timers(short, nodes, begin)),
        settled,
        changing,
        is_phased,
        tuple(short.schedule[:end]),
    )


def _end_of_damage(run: Continuation, nodes: Container[str], begin: int, changing: set[str]) -> int:
    """Return the number of steps of `run` until it only does what it does from index `begin` on.

    The fields in `changing` go on changing. A goal that comes and goes has been lost by then.
    """
    kinds = [(e.kind, e.source, e.node, message_class(e.what)) for e in run.schedule]
    repeated, states = {*kinds[begin:]}, [*run.first_states]
    end = run.relapses[0] + 1 if run.demand.lasting and run.relapses else 0
    for at, effect in enumerate(run.taken[:begin]):
        slot = run.tables.slot_of[effect.choice.node]
        before, states[slot] = states[slot], effect.state
        is_moved = before != effect.state and effect.choice.node in nodes
        changes = _differences(run.tables, slot, before, effect.state) if is_moved else ()
        if kinds[at] not in repeated or any(each.field not in changing for each in changes):
            end = max(end, at + 1)
    return min(end, AFTERMATH_MAX)


def _lasting(run: Continuation, nodes: dict[str, NodeState]) -> Iterator[str]:
    tables = run.tables
    for name, state in nodes.items():
        if state.status != UP:
            yield f"{name} is down"
        elif state.full:
            yield f"the disk of {name} is full"
    fault_state = tables.fault_budgets.values[run.fault_state]
    if fault_state.cut:
        yield f"the network is split into {tables.fault_budgets.cut_text(fault_state.cut)}"
    for source, target in sorted(fault_state.links):
        yield f"{tables.names[source]} -> {tables.names[target]} is cut"


def _repeats(run: Continuation, begin: int) -> Iterator[Repeat]:
    """Yield one example of each kind of step from index `begin` on, in the order of the run."""
    relapses = set(run.relapses if run.demand.lasting else ())
    groups: dict[tuple[str, ...], list[Effect]] = {}
    for at, effect in enumerate(run.taken[begin:], begin):
        choice = effect.choice
        what = "the goal is lost again" if at in relapses else _idle_text(effect)
        key = what, choice.kind, choice.source or choice.node, message_class(choice.what)
        groups.setdefault(key, []).append(effect)
    for (what, *_), effects in groups.items():
        first = effects[0].choice
        varies = len({(each.choice.what, each.choice.choosing) for each in effects}) > 1
        others = sorted({each.choice.node for each in effects} - {first.node})
        lost = dict.fromkeys(text for each in effects for text in _never_arriving(run, each))
        yield Repeat(str(first), tuple(others), varies, what, tuple(lost))


def _idle_text(effect: Effect) -> str:
    if not effect.idle or effect.choice.kind is not Kind.DELIVER:
        return ""
    timers = ", ".join(timer for timer, _, _ in effect.delays)
    return f"only resets {timers}" if timers else "changes nothing"


def _never_arriving(run: Continuation, effect: Effect) -> Iterator[str]:
    tables = run.tables
    for target, batch in effect.sends:
        for message in tables.batches.values[batch]:
            if not run.can_arrive(message):
                kind = message_class(tables.envelopes.values[message].text)
                yield f"{kind} to {tables.names[target]}"


def _timers(run: Continuation, nodes: dict[str, NodeState], begin: int) -> Iterator[SetTimer]:
    """Yield the timers that are pending at the end, or that fire from the step `begin` on."""
    delays = {
        (effect.choice.node, str(timer)): (timer, low, high)
        # The first setting from `begin` on counts, because the steps and fields are shown there.
        for effect in (*run.taken[:begin], *reversed(run.taken[begin:]))
        for timer, low, high in effect.delays
    }
    choices = (each.choice for each in run.taken[begin:])
    fired = dict.fromkeys((each.node, each.what) for each in choices if each.kind is Kind.FIRE)
    for node, state in nodes.items():
        timers = {str(each): each for each in state.timers}
        names = {*map(name_of, state.timers)}
        for key in [each for each in fired if each[0] == node and each in delays]:
            if name_of(timer := delays[key][0]) not in names:
                names.add(name_of(timer))
                timers[key[1]] = timer
        for text, timer in timers.items():
            _, low, high = delays.get((node, text), (None, DefaultDelay(), 0.0))
            seconds = None if isinstance(low, DefaultDelay) else (low, high)
            # A timer with data may be new each time.
            like = (delays[key][0] for key in fired if key[0] == node and key in delays)
            yield SetTimer(node, text, seconds, name_of(timer) in map(name_of, like))


def _changes(run: Continuation, nodes: Iterable[str], begin: int) -> tuple[_Changes, _Changes]:
    """Return the fields that change only before the step `begin`, and those that change later."""
    settled, changing = dict[str, Change](), dict[str, Change]()
    for name in nodes:
        slot = run.tables.slot_of[name]
        first = state = run.first_states[slot]
        for at, effect in enumerate(run.taken):
            if effect.choice.node == name:
                if at >= begin and effect.state != state:
                    for each in _differences(run.tables, slot, state, effect.state):
                        changing.setdefault(each.field, each)
                state = effect.state
        settled |= {each.field: each for each in _differences(run.tables, slot, first, state)}
    only_before = tuple(each for each in settled.values() if each.field not in changing)
    return only_before, tuple(changing.values())


def _differences(tables: Tables, slot: int, before: int, after: int) -> Iterator[Change]:
    """Yield the changes between two states of a node, and of an adopted object by attribute."""
    old, name = dict(tables.state_text(slot, before)), tables.names[slot]
    was, now = (_fields(tables, slot, each) for each in (before, after))
    for field, text in tables.state_text(slot, after):
        if text != old.get(field, text) and field != "timers":
            found = [(field, old[field], text)]
            if field in was and field in now:
                found = _displayed(field, was[field], now[field])
            yield from (Change(f"{name}.{path}", *texts) for path, *texts in found)


def _displayed(field: str, was: Frozen, now: Frozen) -> list[tuple[str, str, str]]:
    """Like `differences`, but with the attributes of an adopted object as a diagram shows them."""
    compare = displayed_differences if is_adopted(was) and is_adopted(now) else differences
    return compare(field, was, now)


def _fields(tables: Tables, slot: int, number: int) -> dict[str, Frozen]:
    process, state = tables.processes[slot], tables.states[slot].values[number]
    assert isinstance(process, NodeProcess)
    return dict(zip(process.at(state).kind.happysim_fields, state.fields, strict=True))
