"""The `updates=` of `converges`: what it may name, and the sources of writes that a name means."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from inspect import isroutine
from typing import Any, NamedTuple

from happysim.errors import ScenarioError
from happysim.model.handlers import users_name
from happysim.model.timer import ANY_TIMER
from happysim.step.process import NodeProcess
from happysim.step.script_process import ScriptProcess
from happysim.worlds.tables.tables import Tables

# One of the kinds of `Source`: by name, or as a function or a class.
Update = str | Callable[..., Any]
# Returns whether the nodes of a class are replicas.
IsReplica = Callable[[Any], bool]

# The kinds of `Source` that are one piece of a node's code.
_STEP_KINDS = ("action", "timer", "method")
_KINDS = (*_STEP_KINDS, "client", "request")


class Source(NamedTuple):
    """Something at the process `slot` that can write.

    `kind` is "action", "timer", "method" for one that waits and is not a handler, "client" for a
    whole process, or "request" for the messages of one class that it sends. `what` is that class,
    or else a name.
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

    def sources(self, tables: Tables, is_replica: IsReplica) -> frozenset[Source]:
        """Return their sources in `tables`. Raises `ScenarioError` if an update matches none."""
        if tables.has_programs or tables.externals:
            raise ScenarioError(
                "converges: updates= does not work with programs or external nodes; leave it out "
                "and let the clients end, or use eventually_always"
            )
        candidates = [*_candidates(tables, is_replica)]
        found: set[Source] = set()
        for update in sorted(self.given, key=_name):
            matches = [*_matches(update, candidates)]
            if not matches:
                raise ScenarioError(
                    f"converges: updates= names {_name(update)!r}, which is not an action, a "
                    f"timer, a method that waits, a client or a request; {_listed(candidates)}"
                )
            found.update(matches)
        return frozenset(found)

    def names(self, tables: Tables, is_replica: IsReplica) -> list[str]:
        """Return names that mean the same as these updates in `tables`."""
        names = {update for update in self.given if isinstance(update, str)}
        others = Updates(tuple(update for update in self.given if not isinstance(update, str)))
        sources = others.sources(tables, is_replica)
        return sorted(names.union(names_of(sources, tables, is_replica)))


def names_of(sources: Iterable[Source], tables: Tables, is_replica: IsReplica) -> list[str]:
    """Return a name that `updates=` accepts for each of `sources`, without repetitions.

    A name has its class in front if it would otherwise also mean something else.
    """
    candidates = [*_candidates(tables, is_replica)]
    names = []
    for source in sources:
        own = next((it for it in candidates if it.source == source), None)
        if own is None:  # A timer that only the catch-all handler accepts.
            names.append(source.what)
            continue
        namesakes = [other for other in candidates if own.name in other.names]
        is_unique = all(_is_alike(own, other) for other in namesakes)
        names.append(own.name if is_unique else own.names[-1])
    return list(dict.fromkeys(names))


def declared_repairs(tables: Tables, is_replica: IsReplica) -> frozenset[Source]:
    """Return the actions, timers and methods that `allows=["repairs:NAME"]` names in `tables`."""
    names = [word.removeprefix("repairs:") for word in tables.allows if word.startswith("repairs:")]
    if not names:
        return frozenset()
    candidates = [it for it in _candidates(tables, is_replica) if it.source.kind in _STEP_KINDS]
    return frozenset(source for name in names for source in _matches(name, candidates))


def sources_in(tables: Tables, is_replica: IsReplica) -> list[Source]:
    """Return each source in `tables` that `updates=` can name."""
    return [*dict.fromkeys(candidate.source for candidate in _candidates(tables, is_replica))]


def classes_at(tables: Tables, slot: int) -> list[Any]:
    """Return the class of the node at `slot` and those of its upgrades. A script has none."""
    process = tables.processes[slot]
    if not isinstance(process, NodeProcess):
        return []
    return [version.kind for version in process.versions]


class _Candidate(NamedTuple):
    """A `source`, the `names` that select it, and the functions or classes that define it.

    The first name is the usual one, and the last is the most exact.
    """

    source: Source
    names: tuple[str, ...]
    definitions: tuple[Any, ...]

    @property
    def name(self) -> str:
        return self.names[0]


def _is_alike(one: _Candidate, other: _Candidate) -> bool:
    """Return whether two candidates of the same name stand for the same write."""
    if one.source.kind != other.source.kind:
        return False
    return one.source.kind in ("action", "timer") or one.definitions[:1] == other.definitions[:1]


def _candidates(tables: Tables, is_replica: IsReplica) -> Iterator[_Candidate]:
    slots = range(len(tables.processes))
    kinds = [(slot, kind) for slot in slots for kind in classes_at(tables, slot)]
    for slot, kind in kinds:
        yield from _steps_of(slot, kind)
    for slot, process in enumerate(tables.processes):
        source = Source(slot, "client", process.name)
        classes = classes_at(tables, slot)
        if isinstance(process, ScriptProcess):
            yield _Candidate(source, (process.name,), (process.script.function,))
        elif not any(map(is_replica, classes)):
            yield _Candidate(source, (process.name,), tuple(classes))
    for kind in dict.fromkeys(kind for _, kind in kinds):
        for request, handler in kind.happysim_handlers.messages.items():
            if not (method := users_name(handler)):
                continue
            names: tuple[str, ...] = (request.__name__, request.__qualname__)
            if method in _waiting_methods(kind):
                names = (names[0], method, names[1])
            definitions = (request, *_methods(kind, method))
            for slot in slots:
                yield _Candidate(Source(slot, "request", request), names, definitions)


def _steps_of(slot: int, kind: Any) -> Iterator[_Candidate]:
    """Yield the actions, the timers and the other waiting methods of the class `kind`."""
    handlers = kind.happysim_handlers

    def candidate(source_kind: str, name: str, method: str) -> _Candidate:
        names = (name, method, f"{kind.__name__}.{method}")
        return _Candidate(Source(slot, source_kind, name), names, _methods(kind, method))

    for name in handlers.actions:
        yield candidate("action", name, name)
    for timer, name in handlers.timers.items():
        if users_name(name):
            yield candidate("timer", timer, name)
    taken = {*handlers.actions, *handlers.timers.values()}
    taken.update(map(users_name, handlers.messages.values()))
    for name in _waiting_methods(kind):
        if name not in taken:
            yield candidate("method", name, name)


def _waiting_methods(kind: Any) -> list[str]:
    return [] if kind.happysim_routines is None else [*dict.fromkeys(kind.happysim_routines.names)]


def _methods(kind: type, name: str) -> tuple[Any, ...]:
    """Return the method `name` of `kind`, and those that it overrides."""
    return tuple(vars(base)[name] for base in kind.__mro__ if name in vars(base))


def _matches(update: Update, candidates: list[_Candidate]) -> Iterable[Source]:
    """Return the sources that `update` defines, or else those with its name.

    A method of a connected object defines no source, but its timer has its name.
    """
    function = getattr(update, "__func__", update)
    name = _name(update)
    defined = [it.source for it in candidates if function in it.definitions]
    named = [it.source for it in candidates if name in it.names]
    catch_all = [it.source for it in candidates if it.source.what == ANY_TIMER]
    return defined or named or [source._replace(what=name) for source in catch_all]


def _name(update: Update) -> str:
    return update if isinstance(update, str) else update.__name__


def _listed(candidates: list[_Candidate]) -> str:
    lists = []
    for kind in _KINDS:
        if names := dict.fromkeys(it.name for it in candidates if it.source.kind == kind):
            lists.append(f"{kind}s: {', '.join(names)}")
    return f"choose from {'; '.join(lists)}" if lists else "the scenario has none"
