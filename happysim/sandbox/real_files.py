"""The one check that every change to a real file passes first. It denies checked code by default.

`intercept.py` reports the calls that name a path or a descriptor, and `open_files.py` the writes to
objects that were open before. Inside a step, the sandbox decides. Outside, checked code can still
run as a finalizer: a `__del__` method, a weak reference's callback, or a generator's `finally`.

Python does not record which code created an object, so a finalizer counts as a run's if a run
could have reached its code. The exception is an object that the user's code drops between checks.
"""

from __future__ import annotations

import dis
import inspect
import sys
import weakref
from collections.abc import Iterable, Iterator
from types import CodeType, FrameType
from typing import Any, TypeVar

from happysim.sandbox.cpython import locals_of, nested_code
from happysim.sandbox.finalizers import FINALIZERS
from happysim.sandbox.intercept import BEFORE_CHANGES, here, sandboxed
from happysim.sandbox.open_files import OPEN_FILES
from happysim.sandbox.ownership import Owner, is_installed, owner_of_file, package_of
from happysim.sandbox.patching import PATCHES

_T = TypeVar("_T")
_GENERATORS = inspect.CO_GENERATOR | inspect.CO_COROUTINE | inspect.CO_ASYNC_GENERATOR
_FINALIZE = weakref.finalize.__call__.__code__
# Their files are meant to outlast a run.
LOGGERS = frozenset({"logging", "loguru", "structlog"})


class _CheckedCode:
    """The code that runs can reach, and whose finalizers therefore must not change real files."""

    def __init__(self) -> None:
        # Whether a run has had objects that nothing has looked into.
        self.is_unknown = False
        # Whether an adopted object has had a part with a finalizer.
        self.has_copies = False
        # Packages that are not looked into, such as `shelve`, and through which a run has written.
        self.writers: set[str] = set()
        # By file name: the code of functions. That of the functions inside them counts too.
        self._by_file: dict[str, set[CodeType]] = {}

    def add(self, functions: Iterable[Any]) -> None:
        """Record that runs can reach `functions`, and begin to guard the real files."""
        if _check_finalizers not in BEFORE_CHANGES:
            BEFORE_CHANGES.append(_check_finalizers)
            OPEN_FILES.keep()
        FINALIZERS.expect_garbage()
        for each in functions:
            if code := getattr(each, "__code__", None):
                self._by_file.setdefault(code.co_filename, set()).add(code)

    def add_copied(self, finalizers: Iterable[Any]) -> None:
        """Record that the engine copies objects that have the `__del__` methods `finalizers`."""
        if in_python := [each for each in finalizers if hasattr(each, "__code__")]:
            self.has_copies = True
            self.writers.update(each.__module__.partition(".")[0] for each in in_python)
            self.add(in_python)

    def has(self, finalizer: FrameType, packages: set[str]) -> bool:
        """Return whether `finalizer` may be a run's. It makes its change through `packages`."""
        code = finalizer.f_code
        owner = owner_of_file(code.co_filename)
        # A run cancels the cleanup of its temporary files.
        if owner is Owner.ENGINE or package_of(finalizer) == "tempfile":
            return False
        if owner is not Owner.USER and not self.writers.isdisjoint(packages - {"happysim"}):
            return True
        if owner is Owner.GENERATED or (self.is_unknown and owner is not Owner.PYTHON):
            return True
        return any(code in nested_code(each) for each in self._by_file.get(code.co_filename, ()))


CHECKED = _CheckedCode()


def without_real_files(function: Any, /, *args: Any, **kwargs: Any) -> Any:
    """Call `function`, a run's finalizer, and stop it if it would change a real file."""
    return function(*args, **kwargs)


def _check_finalizers() -> None:
    """Raise `CutOff` if the caller, which is about to change a real file, is a run's finalizer."""
    frame: FrameType | None = sys._getframe(1)
    is_cut_off, is_in_step = FINALIZERS.is_cut_off(), getattr(here.sandbox, "has_disk", False)
    inner, packages = None, set[str]()
    # Beyond `sandboxed`, the engine is at work for the caller, as on a virtual disk.
    while frame is not None and frame.f_code is not sandboxed.__code__:
        if frame is FINALIZERS.interrupted():
            break
        # pytest changes files several times for each test, and no finalizer runs a test.
        if not is_cut_off and frame.f_globals.get("__name__") == "_pytest.runner":
            return
        packages.add(package_of(frame))
        if packages & LOGGERS:
            return
        is_dropped = not is_in_step and _is_finalizer(frame) and CHECKED.has(frame, packages)
        if frame.f_code is without_real_files.__code__ or (is_dropped and not _is_own(frame)):
            FINALIZERS.stop()
        inner, frame = frame, frame.f_back
    # The collector or the interpreter's exit has called `inner`. A `weakref.finalize` that a run
    # has made was stopped above.
    if not is_cut_off or inner is None or frame is not FINALIZERS.interrupted():
        return
    if inner.f_code is not _FINALIZE and (CHECKED.has(inner, packages) or not _is_finalizer(inner)):
        FINALIZERS.stop()


def _is_finalizer(frame: FrameType) -> bool:
    """Return whether `frame` is a `__del__` method under any name, or a generator being closed."""
    code = frame.f_code
    if code.co_flags & _GENERATORS:
        return any(type(each) is GeneratorExit for each in _being_handled())
    if code.co_name == "__del__":
        return True
    if not code.co_argcount or owner_of_file(code.co_filename) is Owner.ENGINE:
        return False
    kind = type(locals_of(frame).get(code.co_varnames[0]))
    is_alias = getattr(getattr(kind, "__del__", None), "__code__", None) is code
    return is_alias and not _is_called_by_name(frame)


def _is_called_by_name(frame: FrameType) -> bool:
    """Return whether `frame` runs for an ordinary call, as of `close` if `__del__ = close`."""
    caller = frame.f_back
    if caller is None or caller is FINALIZERS.interrupted():
        return False
    steps = [step for step in dis.get_instructions(caller.f_code) if step.offset <= caller.f_lasti]
    return "CALL" in steps[-1].opname and frame.f_code.co_name in caller.f_code.co_names


def _being_handled() -> Iterator[BaseException]:
    error = sys.exception()
    while error is not None:
        yield error
        error = error.__context__


def _is_own(finalizer: FrameType) -> bool:
    """Return whether the user's code has set off `finalizer`, away from any run."""
    caller = finalizer.f_back
    if caller is None or PATCHES.is_checking or here.sandbox or FINALIZERS.is_cut_off():
        return False
    return not is_installed(caller.f_code.co_filename)
