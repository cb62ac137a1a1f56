"""Traces one call of a property, to learn which lines and helpers have led to its answer."""

from __future__ import annotations

import sys
from collections.abc import Callable
from dataclasses import dataclass, field
from types import CodeType, FrameType
from typing import Any

from happysim.sandbox.ownership import Owner, Ownership
from happysim.spec.identity.sites import sites_of

# These count as part of the enclosing function, because only some Pythons give them frames.
_COMPREHENSIONS = frozenset({"<listcomp>", "<setcomp>", "<dictcomp>", "<genexpr>"})


@dataclass(eq=False)
class Call:
    """A call of one of the user's functions.

    Attributes:
        frame: Its frame, which keeps its variables.
        caller_line: The line of the user's function that has made it.
        lines: The lines that it has run, ordered by the last time that they ran.
        results: For each variable that it may return, its value and the line that last changed it.
        scopes: Its own code and that of its helpers, each with its globals.
        false_helper: Its last helper that returned a bool, if that was False.
        message_helper: Its last helper that returned or yielded the property's message.
    """

    frame: FrameType
    caller_line: int = 0
    lines: dict[int, None] = field(default_factory=dict)
    results: dict[str, tuple[object, int]] = field(default_factory=dict)
    scopes: dict[CodeType, dict[str, Any]] = field(default_factory=dict)
    false_helper: Call | None = None
    message_helper: Call | None = None

    def begin_line(self) -> None:
        """Record the line that its frame is about to run, and the changes of the previous one."""
        previous = next(reversed(self.lines), 0)
        for name, (value, _) in self.results.items():
            if (now := self.frame.f_locals.get(name)) is not value:
                self.results[name] = now, previous
        self.lines.pop(self.frame.f_lineno, None)
        self.lines[self.frame.f_lineno] = None


class CallTracer:
    """Records the calls of the code of `owners` that pass on False or `message`, or that raise.

    `root` stands for the engine, so the property is its helper.
    """

    def __init__(self, owners: Ownership, message: str) -> None:
        self._owners = owners
        self._message = message
        self.root = Call(sys._getframe())
        self.raising: dict[FrameType, Call] = {}
        self._running: dict[FrameType, Call] = {}

    def run(self, function: Callable[..., Any], *arguments: Any) -> Any:
        """Return `function(*arguments)`. A debugger or a coverage tool does not see this call."""
        self._running[sys._getframe()] = self.root
        before = sys.gettrace()
        sys.settrace(self._enter)
        try:
            return function(*arguments)
        finally:
            sys.settrace(before)
            self._running.clear()

    def is_traced(self, frame: FrameType) -> bool:
        """Return whether `frame` runs a function of the user's."""
        is_own = self._owners.of_frame(frame) is Owner.USER
        return is_own and frame.f_code.co_name not in _COMPREHENSIONS

    def _enter(self, frame: FrameType, event: str, value: Any) -> Any:
        if not self.is_traced(frame):
            return None
        call = Call(frame, scopes={frame.f_code: frame.f_globals})
        if sites := sites_of(frame.f_code):
            call.results = dict.fromkeys(sites.returned_variables, (None, 0))
        self._running[frame] = call
        return self._step

    def _step(self, frame: FrameType, event: str, value: Any) -> Any:
        call = self._running.get(frame)
        if call is None:  # A generator has outlived the trace.
            return None
        if event == "line":
            call.begin_line()
        elif event == "exception":
            self.raising[frame] = call
        elif event == "return":
            del self._running[frame]
            self._leave(call, value)
        return self._step

    def _leave(self, call: Call, value: object) -> None:
        outer = call.frame.f_back
        is_direct = True
        while outer is not None and outer not in self._running:
            is_direct = is_direct and outer.f_code.co_name in _COMPREHENSIONS
            outer = outer.f_back
        if outer is None:  # It ran in another greenlet.
            return
        caller = self._running[outer]
        call.caller_line = outer.f_lineno
        # Whether the engine runs the user's code, such as a program's, depends on its caches.
        if is_direct:
            caller.scopes.update(call.scopes)
        if value is False:
            caller.false_helper = call
        elif value is True:
            caller.false_helper = None
        elif issubclass(type(value), str) and value == self._message:
            caller.message_helper = call
