"""The random values that a program holds at its start, as from an import.

Real processes each import their modules, so each has its own. Programs share one import. So an id
that a library drew and keeps for itself is replaced in each life of each program. Any other value
may be a key that the programs must share: it stays, and the verdict names it. So does an id of
which other code holds a copy. A saved process id becomes the program's.
"""

from __future__ import annotations

import os
import random  # noqa: TID251 - its generators are seeded
import re
import socket
import sys
from base64 import b64encode, urlsafe_b64encode
from builtins import id
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import cache, cached_property, partial
from hashlib import shake_128
from itertools import repeat
from operator import is_
from pathlib import PurePath
from types import FunctionType
from typing import Any, NamedTuple
from uuid import UUID  # noqa: TID251 - it only formats

from happysim.content.value_diff import common_length
from happysim.model.note import SHARED_DRAW, assumption
from happysim.programs.config import ProgramConfig
from happysim.programs.heap.copies import holds_any, parts_of, rebuilt
from happysim.programs.heap.drawing_statements import drawing_statement
from happysim.programs.heap.isolated_modules import is_isolated
from happysim.programs.heap.places import Bases, Cell, Entries, Generator, Held, Items, Place
from happysim.programs.heap.reachable import Reachable
from happysim.programs.library import LIBRARIES
from happysim.sandbox import entropy_log
from happysim.sandbox.entropy_log import Draw, Line
from happysim.sandbox.intercept import sandboxed
from happysim.sandbox.ownership import Owner
from happysim.sandbox.source_files import source_of

# Code often shortens an id, so this many characters of it are enough to recognize it.
_PREFIX = 8
# Of the process that has imported the scenario, from which a worker may have been forked.
_PID = sandboxed(None, os.getpid)
_TEXT_MAX, _UUID_BYTES = 300, 16
_NUMBER_MAX = 10**_TEXT_MAX
_HEX = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|([0-9a-f]{2}){4,}")
# The commonest types that neither are nor wrap a random value.
_WITHOUT_TEXT = frozenset({FunctionType, type, type(None), bool, dict, list})
_SEEDS = re.compile(r"\.(seed|setstate)\(")
_LOOKS_RANDOM = re.compile(r"[0-9a-f]{8}|\A(?=.*\d)[\w+/=-]{16,}\Z|[\x80-\xff]", re.ASCII)
_OF_SECRET = re.compile(r"key|secret|passw|token|salt|seed|nonce|auth|sign", re.IGNORECASE)
_OF_PID = re.compile(r"pid|process", re.IGNORECASE)
_OF_ID = re.compile(r"(^|_)(u?u?id|ident\w*|name|owner|node|worker|consumer)$", re.IGNORECASE)


class _Entry(NamedTuple):
    """A `value` in `place`, as `text`. `variable` is its name there, or an empty string."""

    place: Place
    variable: str
    value: Any
    text: str

    @property
    def name(self) -> str:
        is_part = self.variable and type(self.place) is not Cell
        name = f"{self.place.name}.{self.variable}" if is_part else self.place.name
        return (self.variable if _is_module(self.place) else name).replace("'.", ".").rstrip("'")


@dataclass
class _Value:
    """A random value: its `draw`, and the `entries` of a program that hold it.

    If the draw was not logged, `function` is the one that made it, and its bytes may be unknown.
    """

    draw: Draw
    entries: list[_Entry]
    function: str = ""
    is_certain: bool = True

    @cached_property
    def forms(self) -> list[str]:
        """The texts that the value may be a part of. A process id is too short to search for."""
        return [self.entries[0].text] if self.function == "os.getpid" else _forms(self.draw)

    def is_in(self, text: str) -> bool:
        length = _TEXT_MAX if self.function == "os.getpid" else _PREFIX
        return any(each[:length] in text for each in self.forms)


class DrawnValues:
    """Finds the random values that the program `config` can reach, and notes the shared ones."""

    def __init__(self, config: ProgramConfig, found: Reachable) -> None:
        self._config, self._found, self._pid = config, found, str(os.getpid())
        # The libraries' ids and unseeded generators.
        self.own: list[_Value] = []
        # A cache of `_is_users`.
        self._of_user: dict[Place, bool] = {}
        self._with_pid = self._places_with_pid(found)
        restarts = config.may_crash or config.faults.crashes
        if not restarts and len(config.names) - len(config.servers) < 2:
            return

        @cache
        def of_world() -> Reachable:
            return Reachable(dict(config.targets), config.ownership)

        for value in self._values(found):
            named = [
                e for e in value.entries if not _is_module(e.place) or e.variable in found.all_words
            ]
            if not named:
                continue
            name, line = named[0].name, self._line_of(value)
            if self._is_own(value, of_world):
                self.own.append(value)
                text = f"`{name}`, which a library drew ({line}), was drawn again for each program"
                config.notes.assumptions.add(assumption(text, "ids of libraries differ"))
                continue
            fact = f"holds {value.draw.data.hex()} {named[0].text} from {line}"
            config.notes.facts.add((config.name, fact))
            if restarts or any(
                (each, fact) in config.notes.facts for each in config.names if each != config.name
            ):
                text = (
                    f"the random value in `{name}` ({line}) was the same in all programs and after "
                    "a restart; if each process has its own, draw it in the program"
                )
                config.notes.assumptions.add(
                    assumption(text, f"one `{name}` for all programs", detail=SHARED_DRAW)
                )

    def _places_with_pid(self, found: Reachable) -> list[Place]:
        """Return the objects that have saved the real process id, as to detect a fork.

        A driver should take its program for a fork, because it then drops its real connections.
        """
        if any(issubclass(type(each), socket.socket) for each in found.objects):
            return []
        places = [
            place
            for place in found.filled_places
            if any(_has_pid(value) for value in place.first if type(value) in (int, tuple))
        ]
        return [
            place
            for place in places
            if any(_OF_PID.search(e.variable) and _has_pid(e.value) for e in _entries([place]))
            and not (_is_module(place) and self._is_users(place))
            and not any(module.partition(".")[0] in LIBRARIES for module, _ in _definers(place))
        ]

    def _values(self, found: Reachable) -> list[_Value]:
        """Return the logged values that `found` holds, and those that its source shows."""
        entries = list(_entries(found.places))
        whole = "\n".join(each.text for each in entries)
        logged = [_Value(_with_version(draw), []) for draw in entropy_log.draws()]
        values = [each for each in logged if each.is_in(whole)]
        for entry in entries:
            is_named = entry.variable and not entry.variable.startswith("__")
            if is_named and not any(each.is_in(entry.text) for each in values):
                values += self._by_source(entry, found)
        for value in values:
            held = (each for each in entries if value.is_in(each.text)) if value.forms else ()
            # A framework's own ids, such as that of a connection pool, only label its metrics.
            is_label = not is_isolated(value.draw.stack[0].module)
            held = (each for each in held if not is_label or self._is_users(each.place))
            value.entries[:] = [*held] or value.entries
        if not values:
            return []
        position = {id(each): at for at, each in enumerate(entries)}
        return sorted((e for e in values if e.entries), key=lambda e: position[id(e.entries[0])])

    def _by_source(self, entry: _Entry, found: Reachable) -> Iterator[_Value]:
        """Yield the value of `entry` if the statement that assigns it draws at random."""
        is_generator = type(entry.value) is random.Random
        # Reading the source of every library would be slow.
        is_likely = is_generator or _LOOKS_RANDOM.search(entry.text) or self._pid in entry.text
        if not is_likely and not self._is_users(entry.place):
            return
        for module, file, holder in self._sources(entry, found):
            if not self._is_users(entry.place) and _is_literal(entry, file):
                continue
            statement = drawing_statement(file, holder, entry.variable)
            if statement is None:
                continue
            scope, number, function, is_certain = statement
            # A library keeps the process id to detect a fork.
            is_replaced = entry.place in self._with_pid or not self._is_users(entry.place)
            if "pid" in entry.variable.lower() and is_replaced:
                return
            digits = _HEX.search(entry.text) if type(entry.value) in (str, bytes, UUID) else None
            data = bytes.fromhex(digits[0].replace("-", "")) if digits else b""
            if function == "os.urandom" and type(entry.value) is bytes and not digits:
                data = entry.value
            line = Line(module, scope, file, number)
            yield _Value(Draw(data, "uuid" in function, (line,)), [entry], function, is_certain)
            return

    def _sources(self, entry: _Entry, found: Reachable) -> Iterator[tuple[str, str, str]]:
        """Yield each module, file and holder that may have the statement which assigns `entry`."""
        code = found.words.get(entry.variable) if type(entry.place) is Cell else None
        if code and self._config.ownership.of_file(code.co_filename) is Owner.USER:
            yield "__main__", code.co_filename, "<locals>"
        for module, holder in _definers(entry.place):
            if is_isolated(module) and (file := getattr(sys.modules.get(module), "__file__", "")):
                yield module, file, holder

    def _is_own(self, value: _Value, of_world: Callable[[], Reachable]) -> bool:
        """Return whether `value` is a library's id, of which no other code has taken a copy."""
        stack = value.draw.stack
        if self._owner(stack[0].module) is not Owner.LIBRARY or not value.is_certain:
            return False
        first = value.entries[0]
        if value.function == "random.Random":
            return type(first.value) is random.Random
        scopes = {(e.module, e.scope) for e in stack if self._owner(e.module) is Owner.LIBRARY}
        scopes |= {(module, scope.rpartition(".")[0]) for module, scope in scopes}

        modules = [getattr(sys.modules.get(module), "__dict__", {}) for module, _ in scopes]
        # The constructor of a dataclass does not name its class.
        generated = {each.module for each in stack if each.file == "<string>"} & dict(scopes).keys()

        def is_origin(entry: _Entry) -> bool:
            if _is_module(entry.place):
                is_imported = any(each.get(entry.variable) is entry.value for each in modules)
                return is_imported or not self._is_users(entry.place)
            return any(each in scopes or each[0] in generated for each in _definers(entry.place))

        names = [each.variable for each in value.entries if is_origin(each)]
        public = [each for each in names if not _OF_SECRET.search(each)]
        is_id = any(map(_OF_ID.search, public)) or (value.draw.is_uuid and public == names)
        if not (is_id and value.forms and type(first.value) in (str, bytes, UUID)):
            return False
        places = of_world().places
        holders = [each for each in _entries(places) if value.is_in(each.text)]
        origins = [each.place for each in holders if is_origin(each)]
        inside = _inside([e for e in origins if not (_is_module(e) and self._is_users(e))], places)
        copies = [e.place for e in holders if not is_origin(e) and e.place not in inside]
        # Any object of a library may copy a global, but only its parts may copy an attribute.
        is_global = any(map(_is_module, origins))
        return all(is_global and _definers(each) and not self._is_users(each) for each in copies)

    def _owner(self, module: str) -> Owner:
        return self._config.ownership.of_module(module)

    def _is_users(self, place: Place) -> bool:
        if place not in self._of_user:
            modules = [module for module, _ in _definers(place)]
            self._of_user[place] = bool(modules) and self._owner(modules[0]) is Owner.USER
        return self._of_user[place]

    def _line_of(self, value: _Value) -> str:
        stack = value.draw.stack
        lines = [stack[0], *[each for each in stack if self._owner(each.module) is Owner.USER][:1]]
        texts = (f"{PurePath(each.file).name}, line {each.number}" for each in lines)
        return ", called from ".join(dict.fromkeys(texts))

    @cached_property
    def unseeded(self) -> list[random.Random]:
        """The generators that were made without a seed, in a file that seeds none."""
        places = self._found.places
        if not any(type(place) is Generator for place in places):
            return []
        generators = {id(place.owner) for place in places if type(place) is Generator}
        holders = [place for place in places if holds_any(place.first, generators)]
        held = [entry for entry in _entries(holders) if type(entry.value) is random.Random]
        return [
            entry.value
            for entry in held
            for value in self._by_source(entry, self._found)
            if value.function == "random.Random" and value.is_certain
            if not _SEEDS.search(source_of(value.draw.stack[0].file))
        ]

    def draw_again(self, life: str, pid: int) -> None:
        """Replace the libraries' ids in the current run, whose process id is `pid`.

        `life` distinguishes that run from other programs, and from itself before a restart.
        """
        for place in self._with_pid:
            place.write(_with_pid(place, pid))
        counts = Counter[str]()
        for value in self.own:
            first = value.entries[0]
            counts[first.variable] += 1
            source = shake_128(f"{life} {first.variable} {counts[first.variable]}".encode())
            if type(first.value) is random.Random:
                first.value.seed(source.digest(16))
                continue
            if value.function == "os.getpid":
                forms = [first.text.replace(self._pid, str(pid))]
            else:
                forms = _forms(
                    _with_version(value.draw._replace(data=source.digest(len(value.draw.data))))
                )
            for place in dict.fromkeys(each.place for each in value.entries):
                place.write(tuple(_replaced(each, value, forms) for each in place.read()))


def _is_literal(entry: _Entry, file: str) -> bool:
    """Return whether `file` spells out the long text of `entry`, so that it need not be parsed."""
    return len(entry.text) >= _PREFIX and entry.text in source_of(file)


def _has_pid(value: Any) -> bool:
    """Return whether `value` is the real process id, or a short tuple with it."""
    parts = value[:3] if type(value) is tuple else (value,)
    return any(type(each) is int and each == _PID for each in parts)


def _with_pid(place: Place, pid: int) -> Held:
    """Return the variables of `place`, with `pid` in those that are named for the process id."""

    def replaced(value: Any) -> Any:
        if not _has_pid(value):
            return value
        return tuple(map(replaced, value)) if type(value) is tuple else pid

    if type(place) is Cell:
        return tuple(map(replaced, place.read()))
    space = dict(place.pairs(place.read()))
    space |= {name: replaced(each) for name, each in space.items() if _OF_PID.search(name)}
    return (*space, *space.values())


def _forms(draw: Draw) -> list[str]:
    """Return the usual ways to write the bytes of `draw`, as `_text_of` gives them."""
    data = draw.data
    encoded = (each(data).decode().rstrip("=") for each in (b64encode, urlsafe_b64encode))
    forms = [data.hex(), data.hex().upper(), data.decode("latin-1"), *encoded] if data else []
    return [*forms, str(UUID(bytes=data))] if len(data) == _UUID_BYTES else forms


def _with_version(draw: Draw) -> Draw:
    is_whole = draw.is_uuid and len(draw.data) == _UUID_BYTES
    return draw._replace(data=UUID(bytes=draw.data, version=4).bytes) if is_whole else draw


def _text_of(value: Any) -> str:
    if type(value) in (str, bytes) and len(value) <= _TEXT_MAX:
        return value if type(value) is str else str(value, "latin-1")
    is_number = type(value) in (int, float) and abs(value) < _NUMBER_MAX
    return str(value) if is_number or type(value) is UUID else ""


def _entries(places: list[Place]) -> Iterator[_Entry]:
    """Yield the short texts, numbers and generators in `places`, also those in tuples."""
    for place in places:
        if not place.first or type(place) is Generator or type(place.owner) is UUID:
            continue
        names, held = [place.name if type(place) is Cell else ""] * len(place.first), place.first
        if place.is_namespace and type(place) not in (Cell, Items, Bases):
            half = len(held) // 2
            names, held = [*map(str, held[:half])], held[half:]
        pending = list(zip(names, held, strict=True))
        for name, value in pending:
            if type(value) in _WITHOUT_TEXT:
                continue
            if (text := _text_of(value)) or type(value) is random.Random:
                yield _Entry(place, name, value, text)
            elif issubclass(type(value), (tuple, partial)):
                pending += zip(repeat(name), parts_of(value))


def _replaced(held: Any, value: _Value, forms: list[str]) -> Any:
    """Return `held` with `value` in it replaced by another, which has the texts `forms`."""
    if issubclass(type(held), tuple | partial):
        parts = [_replaced(each, value, forms) for each in parts_of(held)]
        return held if all(map(is_, parts, parts_of(held))) else rebuilt(held, parts)
    if type(held) not in (str, bytes, UUID) or not value.is_in(text := _text_of(held)):
        return held
    old, new = max(
        (
            (each[: common_length(text[text.index(each[:_PREFIX]) :], each)], other)
            for each, other in zip(value.forms, forms, strict=True)
            if each[:_PREFIX] in text
        ),
        key=lambda pair: len(pair[0]),
    )
    text = text.replace(old, new if old in value.forms else new[: len(old)])
    return text.encode("latin-1") if type(held) is bytes else type(held)(text)


def _is_module(place: Place) -> bool:
    return type(place) is Entries and place.is_namespace


def _definers(place: Place) -> list[tuple[str, str]]:
    """Return the modules and scopes whose code may have assigned the variables of `place`."""
    if _is_module(place):
        return [(str(place.owner.get("__name__")), "<module>")]
    kind = place.owner if issubclass(type(place.owner), type) else type(place.owner)
    pairs = ((str(each.__module__), each.__qualname__) for each in kind.__mro__)
    return [each for each in pairs if each[0] != "builtins"]


def _inside(roots: list[Place], places: list[Place]) -> set[Place]:
    """Return `roots`, and those of `places` that are in their attributes or items at any depth."""
    by_owner = defaultdict[int, list[Place]](list)
    for place in places:
        by_owner[id(place.owner)].append(place)
    found = [*roots]
    for place in found:
        found += (inner for each in place.first for inner in by_owner.pop(id(each), ()))
    return {*found}
