"""Logs the values that a property reads from each program, so that a diagram can show them."""

from __future__ import annotations

import dis
from collections import deque
from collections.abc import Callable
from contextvars import ContextVar
from functools import partial
from types import CodeType
from typing import Any, NamedTuple
from weakref import ref

from happysim.content.search_variables import search_variable
from happysim.model.program_control import ValuesRead
from happysim.programs.states.views.read_cache import Uncacheable, plain_copy
from happysim.sandbox.type_calls import View

_OF_ONE = {"len": "len({})", "bool": "bool({})", "str": "str({})", "repr": "repr({})", "iter": "{}"}
_LOADS_OF_NAMES = ("LOAD_GLOBAL", "LOAD_ATTR", "LOAD_METHOD")


class Source(NamedTuple):
    """The origin of a value: a program, its state, and an expression like `app.state.sold`."""

    program: str
    state: str
    text: str


class ReadLog:
    """Collects in `values` each plain value that a property reads, by the expression for it.

    A proxy is named by the first expression that returned it.
    """

    def __init__(self) -> None:
        self.values: ValuesRead = {}
        self.count = 0
        # The states and keys of the accessors whose reads are in `values`.
        self.accessed: set[tuple[object, object]] = set()
        self._sources: dict[int, tuple[Source, Any]] = {}

    def note(self, source: Source, value: Any) -> None:
        """Record that the expression `source` evaluated to `value`."""
        if issubclass(type(value), View):
            if id(value) not in self._sources:
                self._sources[id(value)] = source, self._reference(value)
            return
        try:
            text = _text(plain_copy(value))
        except Uncacheable:
            for key, each in _items(value):
                self.note(source._replace(text=f"{source.text}[{key!r}]"), each)
        else:
            self.count += 1
            self.values.setdefault(source[:2], {})[source.text.removeprefix(".")] = text

    def _reference(self, view: View) -> object:
        """Return a weak reference if `view` allows one, because a proxy holds its instance back."""
        if not type(view).__weakrefoffset__:
            return view
        return ref(view, partial(self._sources.pop, id(view)))

    def note_use(self, proxy: Any, operation: str, arguments: tuple[Any, ...], value: Any) -> None:
        """Record that `operation`, such as "getattr" or "len", gave `value` for `proxy`."""
        if id(proxy) not in self._sources:
            return
        source = self._sources[id(proxy)][0]
        of, given = source.text, ", ".join(map(self._argument, arguments))
        texts = {
            "getitem": f"{of}[{given}]",
            "call": f"{of}({given})",
            "contains": f"{given} in {of}",
        }
        if operation == "getattr":
            self.note(source._replace(text=f"{of}.{arguments[0]}"), value)
        elif operation in texts or operation in _OF_ONE:
            text = texts.get(operation) or _OF_ONE[operation].format(of)
            self.note(source._replace(text=text), value)
        elif operation == "eq":
            self.note(source._replace(text=f"({of} == {given})"), value)

    def _argument(self, value: Any) -> str:
        known = self._sources.get(id(value))
        return known[0].text if known else "..." if isinstance(value, View) else repr(value)


def call_text(function: Callable[..., Any]) -> str:
    """Return a name for `read(function)`. A lambda is named by the attributes that it uses."""
    name = getattr(function, "__name__", "read")
    if name != "<lambda>":
        return f"{name}()"
    code = function.__code__
    held = zip(code.co_freevars, function.__closure__ or (), strict=True)
    given = [f"{key}={e.cell_contents!r}" for key, e in held if type(e.cell_contents) in (str, int)]
    return f"read({', '.join([*_dotted_names(code), *given])})"


def _dotted_names(code: CodeType) -> list[str]:
    """Return the names that `code` uses, with each attribute joined to the name before it."""
    names: list[str] = []
    is_after_name = False
    for step in dis.get_instructions(code):
        if step.opname not in _LOADS_OF_NAMES:
            is_after_name = False
        elif is_after_name and step.opname != "LOAD_GLOBAL":
            names[-1] += f".{step.argval}"
        else:
            names.append(step.argval)
            is_after_name = True
    return list(dict.fromkeys(names))


def _items(value: Any) -> list[tuple[Any, Any]]:
    if isinstance(value, dict):
        return [each for each in value.items() if type(each[0]) in (str, int)]
    return list(enumerate(value)) if type(value) in (list, tuple, deque) else []


def _text(value: Any) -> str:
    """Return the `repr` of `value` with its sets sorted, so that the hash seed has no effect."""
    if type(value) in (set, frozenset) and value:
        return f"{{{', '.join(sorted(map(_text, value)))}}}"
    if type(value) is dict:
        return f"{{{', '.join(f'{_text(key)}: {_text(each)}' for key, each in value.items())}}}"
    if type(value) in (list, deque):
        return f"[{', '.join(map(_text, value))}]"
    if type(value) is tuple:
        return f"({', '.join(map(_text, value))}{',' if len(value) == 1 else ''})"
    return repr(value)


LOG: ContextVar[ReadLog | None] = search_variable("read_log")
