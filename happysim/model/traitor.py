"""The traitor of `byzantine(traitor=True)`: it may send what its class sends from other states.

Beside its own state, a traitor keeps *other states*: those that it would have if it had missed some
events, or had made other choices. Each event is also given to these, in dry runs. A *lie* is

- a message that one of them sends, such as a second vote;
- a copy of the message that a peer has just sent, because that peer is in another state too; or
- what `mutate` makes of a message from its own state or from one of its other states.

Before its handler runs, the traitor chooses lies with `host.choose`. To every engine it is
therefore an ordinary node.

**No certificate is forged.** Each other state is the result of correct handlers on messages that
did arrive, in their order and at most once each. Fields of two states are never mixed, because that
could put the votes for one value under another. A peer's message is never altered, and is not
copied if it holds a collection, which may be a certificate that is good only for that peer.

A lie is never a message that its receiver has been sent before. Otherwise lies and their answers
could multiply without end. Only the budget `replays` repeats one (`byzantine.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass, fields, is_dataclass
from functools import lru_cache
from itertools import zip_longest
from operator import ne
from typing import Any, NamedTuple
from weakref import WeakKeyDictionary

from happysim.content.describe import describe
from happysim.content.freeze import Frozen, freeze, thaw
from happysim.model.alterations import Alterations
from happysim.model.dry_runs import Call, DryRuns, Questions, Result, Send, State
from happysim.model.fields import ghost
from happysim.model.foreign import Foreign
from happysim.model.host import Host
from happysim.model.node import Node
from happysim.model.script import Operation
from happysim.model.site import Site
from happysim.model.tcp.notices import is_notice
from happysim.model.timer import DataTimer

NO_LIE = "no lie"
# The entries of each cache of a traitor. A long simulation must not fill the memory with them.
_CACHED_MAX = 20_000


@dataclass(frozen=True, eq=False)
class OtherState:
    """A `State` as plain values, which a field can hold. Each timer is its name and any data."""

    fields: tuple[Any, ...]
    timers: tuple[tuple[Any, ...], ...]


def traitor_fields() -> dict[str, Any]:
    """Return the declarations of the fields that a traitor has besides those of its class."""
    return {
        # A traitor that crashes forgets nothing, so that durable fields do not bind it either.
        "_other_states": ghost(frozenset()),
        # Its state after its first start, which has made no promise yet, and is always kept.
        "_first_state": ghost(None),
        # The names of the fields of those states. An upgrade may change them.
        "_field_names": ghost(""),
        "_own_timers": (),
        # Each (receiver, message) so far.
        "_sent": set(),
        # Those that its own handlers really sent, altered or not, while it has `replays` left.
        "_repeatable": (),
    }


class _Memory(NamedTuple):
    """A traitor's `own` state, and the values of its `traitor_fields`."""

    own: State
    others: tuple[State, ...]
    first: State | None
    sent: frozenset[tuple[str | Operation, Any]]


class _Step(NamedTuple):
    """What an event can do to a traitor.

    Attributes:
        own: The possible results in its own state.
        others: Its other states afterwards, the newest first.
        ways: What else it may send, by the text of that choice.
    """

    own: list[Result]
    others: tuple[State, ...]
    ways: dict[str, list[Send]]


class Traitor:
    """Adds lies to the steps of nodes of the class `kind`, from up to `states_max` other states."""

    def __init__(self, kind: type[Node], states_max: int, alterations: Alterations) -> None:
        self._kind = kind
        self._field_names = " ".join(kind.happysim_fields)
        self._states_max = states_max
        self._alterations = alterations
        self._steps: WeakKeyDictionary[Site, _Steps] = WeakKeyDictionary()

    def __reduce__(self) -> tuple[Any, ...]:
        # An executor may get the node's class by value, and weak references cannot be pickled.
        return Traitor, (self._kind, self._states_max, self._alterations)

    def handle(
        self, node: Any, host: Host, name: str, arguments: tuple[Any, ...], run: Callable[[], Any]
    ) -> Any:
        """Let `node` lie, and then `run` its handler `name`, which has been given `arguments`."""
        steps = self._steps.get(host._site)
        if steps is None:
            steps = self._steps[host._site] = _Steps(self._kind, host._site, self._alterations)
        if node._field_names != self._field_names:
            node._field_names = self._field_names
            node._other_states = frozenset()
            node._first_state = None
        own = State(self._fields_of(node), _timers_from(freeze(node._own_timers)))
        stored: Any = freeze(node._other_states)
        others = [_state_from(state) for state in stored[1:]]
        first = None
        if node._first_state is not None:
            first = _state_from(freeze(node._first_state))
        memory = _Memory(own, tuple(others), first, frozenset(node._sent))
        step = steps.take(memory, self._call(host, name, arguments), host)

        for lie in step.ways[host.choose(list(step.ways))]:
            _tell(node, host, lie)
        returned = run()

        after = self._fields_of(node)
        # None matches if a disk fault has changed the course of the handler.
        matching = [result for result in step.own if result.state.fields == after]
        own = matching[0].state if matching else State(after, own.timers)
        node._sent.update([(send.to, thaw(send.message)) for send in _sent_by_all(matching)])
        node._own_timers = thaw(_frozen_timers(own.timers))
        kept = _nearest(step.others, own, self._states_max)
        node._other_states = frozenset([thaw(_frozen_state(state)) for state in kept])
        if first is None:
            node._first_state = thaw(_frozen_state(own))
        return returned

    def _fields_of(self, node: Node) -> tuple[Frozen, ...]:
        return tuple([freeze(getattr(node, name), name) for name in self._kind.happysim_fields])

    def _call(self, host: Host, name: str, arguments: tuple[Any, ...]) -> Call:
        if host._sender is None:
            return Call(name, tuple(map(freeze, arguments)))
        sender, message = arguments
        if self._kind.happysim_handlers.handler_of(type(message)) is None:
            message = Foreign.of(message, host._where)
        return Call(name, (freeze(sender), freeze(message)), sender, host.operation)


class _Steps:
    """Computes each `_Step` of the traitor at `site`. Caches the runs that ask no `Questions`."""

    def __init__(self, kind: type[Node], site: Site, alterations: Alterations) -> None:
        self._site = site
        self._runs = DryRuns(kind, site)
        self._peers = {name: site.receivers[name] for name in site.peers}
        self._alterations = alterations
        self._own_calls = lru_cache(_CACHED_MAX)(self._runs.own_calls)
        self._altered = lru_cache(_CACHED_MAX)(self._mutations)
        self._results: dict[tuple[State, Call], list[Result]] = {}
        # A search repeats a handler for each of its choices.
        self._last: tuple[object, _Step] | None = None

    def take(self, memory: _Memory, call: Call, host: Host) -> _Step:
        """Return what `call` can do to a traitor that has this `memory`."""
        key = memory, call
        if self._last is not None and self._last[0] == key:
            return self._last[1]
        own, others, first, sent = memory
        questions = Questions(host)
        own_results = self._run(own, call, questions)
        results = list(own_results)
        unchanged = list(others)
        if call.handler != "on_start":
            unchanged.insert(0, own)
            for state in others if first is None else (*others, first):
                if call.sender is not None or call in self._own_calls(state):
                    results += self._run(state, call, questions)

        # No event will come for a timer or an action that its own state lacks. So the other states
        # take those now.
        coming = [self._own_calls(result.state) for result in own_results]
        before = self._own_calls(own)
        for state in dict.fromkeys([*(result.state for result in results), *unchanged]):
            for own_call in self._own_calls(state):
                is_new = own_call in before or state not in others
                if is_new and not all(own_call in calls for calls in coming):
                    results += self._run(state, own_call, questions)

        sends = dict.fromkeys(send for result in results for send in result.sends)
        altered = [other for send in sends for other in self._altered(send)]
        honest = _sent_by_all(own_results)
        possible = dict.fromkeys([*sends, *altered, *self._copies(call)])
        lies = [send for send in possible if send not in honest]
        lies = [send for send in lies if (send.to, thaw(send.message)) not in sent]
        known = set(others)
        new = [result.state for result in results if result.state not in known]
        states = tuple(dict.fromkeys([*new, *unchanged]))
        step = _Step(own_results, states, _ways_to_lie(lies, own_results))
        if not questions.count:
            self._last = key, step
        return step

    def _run(self, state: State, call: Call, questions: Questions) -> list[Result]:
        results = self._results.get((state, call))
        if results is None:
            asked = questions.count
            results = self._runs.results(state, call, questions)
            if len(self._results) == _CACHED_MAX:
                self._results.clear()
            if questions.count == asked:
                self._results[state, call] = results
        return results

    def _mutations(self, send: Send) -> list[Send]:
        if self._alterations.mutate is None:
            return []
        message = thaw(send.message)
        if isinstance(send.to, Operation):
            answers = self._alterations.mutated_answers(message, send.to, self._site)
            return [Send(send.to, freeze(answer)) for answer in answers or ()]
        if isinstance(message, Foreign):
            message = message.value
        others = self._alterations.of_message(message, send.to)
        return [self._runs.checked(send.to, other, "byzantine(mutate=...)") for other in others]

    def _copies(self, call: Call) -> list[Send]:
        """Return a send to each peer of the message that `call` delivers, if it may be copied."""
        if call.sender not in self._peers:
            return []
        _, frozen = call.arguments
        message = thaw(frozen)
        if is_notice(frozen) or _may_hold_collection(message):
            return []
        peers = self._peers.items()
        return [Send(to, frozen) for to, handlers in peers if type(message) in handlers.messages]


def _may_hold_collection(value: Any) -> bool:
    if hasattr(value, "__freeze__"):
        return True
    if is_dataclass(value):
        return any(_may_hold_collection(getattr(value, field.name)) for field in fields(value))
    return isinstance(value, Collection) and not isinstance(value, str | bytes) and len(value) > 0


def _sent_by_all(results: list[Result]) -> list[Send]:
    if not results:
        return []
    return [send for send in results[0].sends if all(send in other.sends for other in results[1:])]


def _nearest(states: Iterable[State], own: State, count: int) -> list[State]:
    """Return `count` of the `states` other than `own`, preferring the earlier ones.

    The fields take turns, and each picks a state that differs from `own` in that field and in the
    fewest others. So a state that lacks only the lock stays, however often a tally changes.
    """
    others = [state for state in states if state != own]
    if len(others) <= count:
        return others
    differs = [list(map(ne, state.fields, own.fields)) for state in others]
    order = sorted(range(len(others)), key=lambda at: sum(differs[at]))
    by_field = [[at for at in order if differs[at][field]] for field in range(len(own.fields))]
    picked = [at for turn in zip_longest(*by_field) for at in turn if at is not None]
    return [others[at] for at in dict.fromkeys(picked + order)][:count]


# -- lying ---------------------------------------------------------------------------------------


def _ways_to_lie(lies: list[Send], own: list[Result]) -> dict[str, list[Send]]:
    """Return the traitor's options by their text: none of `lies`, one message of them, or all.

    Other subsets would add little, because the network can delay the rest. But on a FIFO link a
    lie arrives before the message of `own` that it contradicts, so it may also go to one receiver.
    """
    if not lies:
        return {NO_LIE: []}
    by_message: dict[Frozen, list[Send]] = {}
    for send in lies:
        by_message.setdefault(send.message, []).append(send)
    by_text = {_text_of(sends): sends for sends in by_message.values()}
    texts = sorted(by_text)
    everything = [send for text in texts for send in by_text[text]]
    honest = {_topic(send) for result in own for send in result.sends}
    return {
        NO_LIE: [],
        **{text: by_text[text] for text in texts},
        " and ".join(texts): everything,
        **{_text_of([send]): [send] for send in everything if _topic(send) in honest},
    }


def _tell(node: Any, host: Host, lie: Send) -> None:
    host._note_lie()
    node._sent.add((lie.to, thaw(lie.message)))
    if isinstance(lie.to, Operation):
        host.respond(thaw(lie.message), lie.to)
    else:
        host.send(lie.to, thaw(lie.message))


def _topic(send: Send) -> tuple[str | Operation, type]:
    return send.to, type(thaw(send.message))


def _text_of(sends: list[Send]) -> str:
    """Return the text in a trace for `sends`, which have the same message."""
    names = [to.client if isinstance(to, Operation) else to for to, _ in sends]
    return f"lie {describe(sends[0].message)} to {' '.join(sorted(names))}"


# -- between a `State` and a frozen `OtherState` -------------------------------------------------


def _frozen_state(state: State) -> Frozen:
    return OtherState, (tuple, *state.fields), _frozen_timers(state.timers)


def _state_from(frozen: Any) -> State:
    _, values, timers = frozen
    return State(values[1:], _timers_from(timers))


def _frozen_timers(timers: tuple[str, ...]) -> Frozen:
    frozen: list[Frozen] = [tuple]
    for timer in timers:
        if isinstance(timer, DataTimer):
            frozen.append((tuple, timer.name, timer.data))
        else:
            frozen.append((tuple, timer))
    return tuple(frozen)


def _timers_from(frozen: Any) -> tuple[str, ...]:
    return tuple([DataTimer(name, *data) if data else name for _, name, *data in frozen[1:]])
