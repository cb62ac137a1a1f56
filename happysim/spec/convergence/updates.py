"""The `updates=` of `converges`: which steps are updates, and which remain without them."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from inspect import isroutine
from typing import Any, NamedTuple

from happysim.errors import ScenarioError
from happysim.model.actions import action_name
from happysim.model.choice import Choice
from happysim.model.handlers import users_name
from happysim.model.timer import ANY_TIMER, name_of
from happysim.spec.continuation_rule import ContinuationRule
from happysim.spec.liveness.continuation import Steps
from happysim.spec.liveness.fairness import Duty
from happysim.step.local_step import Event
from happysim.step.process import NodeProcess
from happysim.step.script_process import ScriptProcess
from happysim.worlds.tables.rows import Effect
from happysim.worlds.tables.tables import Tables

# An action, a timer, a client or a class of requests: by name, or as a function or a class.
Update = str | Callable[..., Any]


class Source(NamedTuple):
    """Something at the process `slot` that can make updates.

    `kind` is "action", "timer", "client" or "request". `what` is its name, or a request's class.
    """

    slot: int
    kind: str
    what: Any


@dataclass(frozen=True)
class Updates:
    """The `given` updates of `converges`."""

    given: tuple[Update, ...]

    @classmethod
    def of(cls, updates: object) -> Updates | None:
        """Return the updates for one or several `updates`, or None if they have another form."""
        is_several = isinstance(updates, list | tuple | set | frozenset)
        given: tuple[Any, ...] = tuple(updates) if is_several else (updates,)  # type: ignore[arg-type]
        is_valid = all(isinstance(update, str | type) or isroutine(update) for update in given)
        return cls(given) if is_valid else None

    @property
    def names(self) -> list[str]:
        """The name of each."""
        return sorted(map(_name, self.given))

    def leaves_out_steps(self, tables: Tables) -> bool:
        """Return whether `tables` have an action or a client that is not among these."""
        sources = {candidate.source for candidate in _candidates(tables)} - self.sources(tables)
        return any(source.kind in ("action", "client") for source in sources)

    def sources(self, tables: Tables) -> frozenset[Source]:
        """Return their sources in `tables`. Raises `ScenarioError` if an update matches none."""
        if tables.has_programs or tables.externals:
            raise ScenarioError(
                "converges: updates= does not work with programs or external nodes; leave it out "
                "and let the clients end, or use eventually_always"
            )
        candidates = [*_candidates(tables)]
        found: set[Source] = set()
        for update in sorted(self.given, key=_name):
            matches = [*_matches(update, candidates)]
            if not matches:
                raise ScenarioError(
                    f"converges: updates= names {_name(update)!r}, which is not an action, a "
                    f"timer, a client or a client's request; {_listed(candidates)}"
                )
            found.update(matches)
        return frozenset(found)


class _Candidate(NamedTuple):
    """A `source`, the `names` that select it, and the functions or class that define it."""

    source: Source
    names: tuple[str, ...]
    definitions: tuple[Any, ...]


def _candidates(tables: Tables) -> Iterator[_Candidate]:
    kinds = [
        (slot, version.kind)
        for slot, process in enumerate(tables.processes)
        if isinstance(process, NodeProcess)
        for version in (process, *process.upgrades)
    ]
    for slot, kind in kinds:
        for name in kind.happysim_handlers.actions:
            yield _Candidate(Source(slot, "action", name), (name,), _methods(kind, name))
        for timer, name in kind.happysim_handlers.timers.items():
            if users_name(name):
                yield _Candidate(Source(slot, "timer", timer), (timer, name), _methods(kind, name))
    handled = [pair for _, kind in kinds for pair in kind.happysim_handlers.messages.items()]
    requests = [request for request, name in handled if users_name(name)]
    for slot, process in enumerate(tables.processes):
        if isinstance(process, ScriptProcess):
            name = process.name
            yield _Candidate(Source(slot, "client", name), (name,), (process.script.function,))
            for request in dict.fromkeys(requests):
                yield _Candidate(Source(slot, "request", request), (request.__name__,), (request,))


def _methods(kind: type, name: str) -> tuple[Any, ...]:
    """Return the method `name` of `kind`, and those that it overrides."""
    return tuple(vars(base)[name] for base in kind.__mro__ if name in vars(base))


def _matches(update: Update, candidates: list[_Candidate]) -> Iterable[Source]:
    """Return the sources that `update` defines, or else those with its name.

    A method of a connected object defines no source, but its timer has its name.
    """
    function, name = getattr(update, "__func__", update), _name(update)
    defined = [each.source for each in candidates if function in each.definitions]
    named = [each.source for each in candidates if name in each.names]
    catch_all = [each.source for each in candidates if each.source.what == ANY_TIMER]
    return defined or named or [source._replace(what=name) for source in catch_all]


def _name(update: Update) -> str:
    return update if isinstance(update, str) else update.__name__


def _listed(candidates: list[_Candidate]) -> str:
    by_kind: dict[str, dict[str, None]] = {}
    for candidate in candidates:
        by_kind.setdefault(candidate.source.kind, {})[candidate.names[0]] = None
    lists = [f"{kind}s: {', '.join(names)}" for kind, names in by_kind.items()]
    return f"choose from {'; '.join(lists)}" if lists else "the scenario has none"


class StepsWithoutUpdates(Steps):
    """The steps of continuations under `rule`, in which the `sources` make no further update.

    A client that has stopped still receives its response, and its requests in flight still arrive.
    """

    def __init__(
        self, rule: ContinuationRule, duty: Callable[[Choice], Duty], sources: frozenset[Source]
    ) -> None:
        super().__init__(rule, duty, fills_rows=False)
        self.sources = sources
        self._requesting = {source.slot for source in sources if source.kind == "request"}

    def over(self, tables: Tables) -> Steps:
        return StepsWithoutUpdates(self.rule.over(tables), self.duty, self.sources)

    def _events(self, slot: int, state: int) -> dict[Event, Duty]:
        events = super()._events(slot, state)
        return {event: events[event] for event in events if not self._is_update(slot, state, event)}

    def _is_update(self, slot: int, state: int, event: Event) -> bool:
        what: Any = event.what
        if isinstance(self.tables.processes[slot], ScriptProcess):
            if (slot, "client", self.tables.names[slot]) in self.sources:
                return True
            return slot in self._requesting and not self.outcomes(slot, state, event)
        if event.kind == "act":
            return (slot, "action", action_name(what)) in self.sources
        # A timer that only the catch-all handler accepts has both its own name and `ANY_TIMER`.
        names = (name_of(what), getattr(what, "name", what)) if event.kind == "fire" else ()
        return any((slot, "timer", name) in self.sources for name in names)

    def _outcomes(
        self, slot: int, state: int, cause: int | Event, *readings: int
    ) -> list[tuple[Effect, list[int]]]:
        outcomes = super()._outcomes(slot, state, cause, *readings)
        if slot not in self._requesting or isinstance(cause, int):
            return outcomes
        return [(effect, sent) for effect, sent in outcomes if not self._has_update(slot, sent)]

    def _has_update(self, slot: int, sent: list[int]) -> bool:
        messages: list[Any] = [self.tables.envelopes.values[number].message for number in sent]
        return any((slot, "request", message[0]) in self.sources for message in messages)
