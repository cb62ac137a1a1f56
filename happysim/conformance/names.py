"""Rejects a name that no step of the model can have, so that a typo is not taken for a mismatch."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable
from itertools import filterfalse

from happysim.conformance.mapping import Entry, LogError
from happysim.content.codec import field_names
from happysim.model.choice import Kind
from happysim.model.foreign import Foreign
from happysim.model.tcp.notices import NOTICE_NAMES
from happysim.model.timer import ANY_TIMER
from happysim.model.waiting.text import answer_names, is_answer
from happysim.trace.divergence.stale_names import stale_name
from happysim.worlds.step_data import parameters_of
from happysim.worlds.world import World

# The steps and arguments that no class declares; see `Step`.
_BUILT_IN = {
    "answer": {"call", "result"},
    "timeout": set[str](),
    "sleep": set[str](),
    "partition": {"sides"},
    "reset": {"peer"},
    **{name: set[str]() for name in sorted(NOTICE_NAMES)},
    **{name: {"source", "target"} for name in ("cut", "mend")},
    **{name: {"message"} for name in ("invoke", "drop", "duplicate")},
}


class Names:
    """The names of the steps in the model of `worlds`, and those of their arguments.

    If a node has a catch-all handler, any name may occur, and none is rejected.
    """

    def __init__(self, worlds: Collection[World]) -> None:
        self._worlds, self._is_open = worlds, False
        self._nodes = {name for each in worlds for name in each.tables.names}
        self._declared = defaultdict[str, set[str]](set)
        kinds = {e for world in worlds for some in world.node_classes.values() for e in some}
        has_calls = any(kind.happysim_routines is not None for kind in kinds)
        for kind in kinds:
            own = kind.happysim_handlers
            self._is_open |= own.is_open or Foreign in own.messages or ANY_TIMER in own.timers
            for name, method in (*own.timers.items(), *((each, each) for each in own.actions)):
                self._declared[name].update(parameters_of(getattr(kind, method)))
            for message in filterfalse(is_answer, own.receives):
                self._declared[message.__name__].update(field_names(message), ["message"])
            if has_calls:
                for request in own.message_names:
                    returns, raises = answer_names(request)
                    self._declared[returns].update(["call", "result"])
                    self._declared[raises].update(["call", "error"])
        self._steps = {*_BUILT_IN, *Kind, *self._declared}

    def undeclared(self, names: Iterable[str]) -> list[str]:
        """Return those of `names` that are not a declared step, a kind or a node."""
        return sorted({*names} - self._steps - self._nodes, key=str)

    def check_unlogged(self, names: Iterable[str]) -> None:
        """Raise `LogError` if one of `names` is not a step, a kind or a node."""
        for name in self.undeclared(names):
            self._arguments_of(name, "unlogged=")

    def check_entry(self, entry: Entry) -> None:
        """Raise `LogError` if `entry` or a remark on it has an unknown step, argument or key."""
        stale = [
            stale_name(entry.event.choice or "", each, with_fields=True) for each in self._worlds
        ]
        if all(stale):
            raise LogError(f"{entry.place}: {stale[0]}")
        self._check_step(entry.names, entry.event.arguments, entry.place)
        for each in entry, *entry.remarks:
            for sent in each.event.sent or ():
                _require(sent, {"name", "target", "arguments"}, f"{each.place}: `sent` has no key")
                target = [sent["target"]] if "target" in sent else []
                _require(target, self._nodes, f"{each.place}: the model has no node")
                name, given = sent.get("name", "deliver"), sent.get("arguments")
                self._check_step([str(name)], given if isinstance(given, dict) else (), each.place)

    def _check_step(self, names: Collection[str], arguments: Iterable[str], place: str) -> None:
        names = sorted(names, key=str)
        known = {each for name in names for each in self._arguments_of(name, place)}
        if not self._is_open:
            _require(arguments, known, f"{place}: {' or '.join(names)} has no argument")

    def _arguments_of(self, name: str, place: str) -> set[str]:
        """Return the arguments that a step with the name or kind `name` can have."""
        if not self._is_open and name not in self._steps:
            own = ", ".join(sorted(self._declared.keys() - {"HostPing"}))
            raise LogError(
                f"{place}: the model has no step {name!r}; it has {own}, and kinds such as crash"
            )
        if name in (Kind.DELIVER, Kind.INVOKE, Kind.ACT, Kind.FIRE):
            return set[str]().union(*self._declared.values(), _BUILT_IN["answer"])
        return self._declared.get(name, set()) | _BUILT_IN.get(name, set())


def _require(names: Iterable[str], known: Collection[str], problem: str) -> None:
    for name in names:
        if str(name) not in known:
            raise LogError(f"{problem} {name!r}; it has {', '.join(sorted(known)) or 'none'}")
