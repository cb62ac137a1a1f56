"""Observes whether checked code reads outside data, such as a file. Its pass is then not cached.

Most reads raise an audit event. The functions that raise none, such as `os.stat`, are wrapped for
the time of the observation. The call stack shows whether a read is the checked code's or our own.
`search/search_key/outside_data.py` has the reads that cannot be observed.
"""

from __future__ import annotations

import mmap
import os
import sys
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from functools import lru_cache, update_wrapper
from types import BuiltinFunctionType, FrameType
from typing import Any, NamedTuple, TypeVar

from happysim.sandbox.cpython import ATOMS
from happysim.sandbox.intercept import EVENTS, OBSERVERS, REAL_CLOCK, here, sandboxed, watch
from happysim.sandbox.ownership import Owner, owner_of_file, package_of

_T = TypeVar("_T")
# The name of the part of a key that has all environment variables.
ENVIRONMENT = "os.environ"
_IMPORT_SYSTEM = vars(sys.modules["_frozen_importlib"])
_IMPORT_BY_NAME = "import_module"
# With these, code gets at objects that it does not name. Python and happysim use them for ends of
# their own, as `namedtuple` does.
_REFLECTION_EVENTS = ("exec", "gc.get_objects", "gc.get_referrers")
_READ_EVENTS = (
    *("open", "mmap.__new__", "sqlite3.connect", "builtins.input", "winreg.OpenKey"),
    *("os.listdir", "os.scandir", "os.getxattr", "os.listxattr"),
    *("pathlib.Path.glob", "pathlib.Path.rglob", "pickle.find_class", "import"),
    *("_thread.start_new_thread", "_thread.start_joinable_thread"),
    *(event for event, kind in EVENTS.items() if kind != "files"),
    *_REFLECTION_EVENTS,
    REAL_CLOCK,
)
_UNAUDITED_NAMES = (
    *("stat", "lstat", "fstat", "statvfs", "access", "readlink", "getcwd", "getcwdb"),
    *("read", "readinto", "readv", "pread", "preadv", "lseek"),
    *("cpu_count", "sched_getaffinity", "uname", "getlogin", "getuid", "geteuid"),
    # Windows has these in C.
    *("exists", "lexists", "isfile", "isdir", "islink", "isjunction"),
    *("_getfinalpathname", "_getfullpathname", "_getdiskusage"),
)
# The functions that read without an audit event, by their module and their name.
UNAUDITED = {
    (module.__name__, name): vars(module)[name]
    for module in (os, os.path, sys.modules[os.name])
    for name in _UNAUDITED_NAMES
    if type(vars(module).get(name)) is BuiltinFunctionType
}
# What these modules read goes into logs, metrics and messages, and not into a run.
_REPORTING = (
    *("logging.", "loguru.", "structlog.", "prometheus_client.", "opentelemetry."),
    *("warnings.", "_py_warnings.", "traceback.", "linecache.", "inspect."),
    *("_pytest.assertion.", "hypothesis.internal."),
)
# These look at the open files and the memory of the process, very often.
_OWN_READERS = ("happysim.sandbox.descriptors", "happysim.kernel.")
# The libraries that work for happysim or pytest during a search.
_TOOLS = frozenset({"_pytest", "pluggy", "xdist", "execnet", "rich", "z3", "cloudpickle"})
# Enough for the name of a function and a path.
_TEXT_BYTES = 1024


class Keyed(NamedTuple):
    """The data that a search may read, because it is in its key.

    Attributes:
        parts: The names of the parts of the key.
        function: The scenario's function. What it reads is in the initial states.
        arguments: The arguments from which it has made those states.
    """

    parts: Collection[str]
    function: Callable[..., Any]
    arguments: Mapping[str, Any]

    def has_call(self, function: object, arguments: Mapping[str, Any]) -> bool:
        """Return whether `function(**arguments)` makes the initial states that are in the key."""
        if function is not self.function or arguments.keys() != self.arguments.keys():
            return False
        return all(_is_same(value, arguments[name]) for name, value in self.arguments.items())


def _is_same(one: object, other: object) -> bool:
    return one is other or (type(one) in ATOMS and repr(one) == repr(other))


class FirstRead:
    """A description of the first read of outside data, in memory that forked workers share."""

    def __init__(self) -> None:
        self._memory = mmap.mmap(-1, _TEXT_BYTES)

    def __bool__(self) -> bool:
        return self._memory[0] != 0

    def __str__(self) -> str:
        return self._memory[:].partition(b"\0")[0].decode(errors="replace")

    def record(self, text: str) -> None:
        """Keep `text`, unless there has been a read before."""
        if not self:
            data = text.encode(errors="backslashreplace")[:_TEXT_BYTES]
            self._memory[: len(data)] = data


class ReadObserver:
    """Records the `first` read of data that is not `keyed`."""

    def __init__(self, keyed: Keyed, first: FirstRead) -> None:
        self.keyed = keyed
        self.first = first

    def run(self, function: Callable[..., _T], *args: Any) -> _T:
        """Return `function(*args)`, and observe its reads. An outer observer does not see them."""
        with observed_by(self):
            return function(*args)


# The innermost one is last. None suspends the observation.
_ACTIVE: list[ReadObserver | None] = [None]
_WRAPPERS = ExitStack()


@contextmanager
def observed_by(observer: ReadObserver | None) -> Iterator[None]:
    """Send the reads of this block to `observer`. For None, the block finds no wrappers."""
    _ACTIVE.append(observer)
    try:
        _update_wrappers()
        yield
    finally:
        _ACTIVE.pop()
        _update_wrappers()


def _update_wrappers() -> None:
    _WRAPPERS.close()
    if current_observer() is not None:
        _install(_WRAPPERS)


def current_observer() -> ReadObserver | None:
    """Return the observer of the search that is running, if it has one."""
    return _ACTIVE[-1]


def record_read(text: str) -> None:
    """Record the read `text` of another process for the search that is running."""
    if (observer := current_observer()) is not None:
        observer.first.record(text)


def package_part(package: str) -> str:
    """Return the name of the part of a key that has the files of the installed `package`."""
    return f"the package {package}"


# -- events --------------------------------------------------------------------------------------


class _Observed:
    """Reports each call of `real` as `event`. It equals `real`, for `os.supports_fd` and others."""

    def __init__(self, real: Callable[..., Any], event: str) -> None:
        update_wrapper(self, real)
        self._real = real
        self._event = event

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        _on_event(self._event, args)
        return self._real(*args, **kwargs)

    def __eq__(self, other: object) -> bool:
        return self._real == other

    def __hash__(self) -> int:
        return hash(self._real)

    def __reduce__(self) -> str:
        return self._real.__name__


def _observed_method(real: Callable[..., Any], event: str) -> Callable[..., Any]:
    def method(owner: object, /, *args: Any) -> Any:
        _on_event(event, args)
        return real(owner, *args)

    return method


@lru_cache(maxsize=256)
def _wrapper(make: Callable[[Any, str], Any], real: object, event: str) -> Any:
    return make(real, event)


def _install(stack: ExitStack) -> None:
    """Send all reads to `_on_event`, until `stack` is closed."""

    def wrap(owner: Any, name: str, make: Callable[[Any, str], Any], event: str) -> None:
        real = getattr(owner, name)
        stack.callback(setattr, owner, name, real)
        setattr(owner, name, _wrapper(make, real, event))

    watch()
    stack.callback(OBSERVERS.clear)
    OBSERVERS.update(dict.fromkeys(_READ_EVENTS, _on_event))
    for module, name in UNAUDITED:
        wrap(sys.modules[module], name, _Observed, f"os.{name}")
    for name in ("__getitem__", "__iter__"):
        wrap(os._Environ, name, _observed_method, ENVIRONMENT)
    # `import_module` calls this, also if the module is loaded and so raises no audit event.
    wrap(sys.modules["_frozen_importlib"], "_sanity_check", _Observed, _IMPORT_BY_NAME)


def _on_event(event: str, args: tuple[Any, ...]) -> None:
    """Record `event` if it is a read by checked code. A hook or a wrapper calls this directly."""
    observer = current_observer()
    caller = sys._getframe(1).f_back
    # From Python 3.15 on, the import system raises this event some frames below the import.
    while event == "import" and caller is not None and caller.f_globals is _IMPORT_SYSTEM:
        caller = caller.f_back
    if observer is None or observer.first or caller is None:
        return
    if str(caller.f_globals.get("__name__")).startswith(_OWN_READERS):
        return
    if _is_harmless(event, args, caller, observer.keyed):
        return
    sandbox = here.sandbox
    if sandbox and sandbox.scenario_call and observer.keyed.has_call(*sandbox.scenario_call):
        return
    if reader := _reader(caller):
        subject = f" ({args[0]})" if args and isinstance(args[0], str | os.PathLike) else ""
        observer.first.record(f"{reader} has used {event}{subject}")


def _is_harmless(event: str, args: tuple[Any, ...], caller: FrameType, keyed: Keyed) -> bool:
    """Return whether `event` gives `caller` no data, or only data that is `keyed`."""
    if event == REAL_CLOCK:
        return _owner(caller) in (Owner.ENGINE, Owner.PROTOCOL)
    if event in _REFLECTION_EVENTS:
        return not _is_checked(caller)
    if event == "import":  # The key has the modules of `import` statements.
        return "__import__" not in caller.f_code.co_names or not _is_checked(caller)
    if event == "open":
        return bool(args[2] & os.O_WRONLY)
    if event == ENVIRONMENT:
        owners = map(_owner, _frames_of_search(caller))
        asker = next((owner for owner in owners if owner is not Owner.PYTHON), None)
        return ENVIRONMENT in keyed.parts or asker is Owner.ENGINE
    if event == _IMPORT_BY_NAME:
        # `mock.patch` imports a module only to write to it.
        is_patch = any(_is_of_patch(frame) for frame in _frames_of_search(caller))
        return is_patch or args[0].partition(".")[0] == "happysim"
    if event == "pickle.find_class":
        return _has_definition(keyed, *args)
    return False


def _is_of_patch(frame: FrameType) -> bool:
    return package_of(frame) == "unittest" and frame.f_code.co_name in ("__enter__", "get_original")


def _has_definition(keyed: Keyed, module: str, name: str) -> bool:
    package = module.partition(".")[0]
    if f"{module}.{name}" in keyed.parts or package_part(package) in keyed.parts:
        return True
    file = getattr(sys.modules.get(module), "__file__", None)
    if file is None:  # The last two are names of Python 2, which old protocols write.
        return package in sys.stdlib_module_names or module in ("__builtin__", "copy_reg")
    return owner_of_file(file) not in (Owner.USER, Owner.LIBRARY)


# -- whose read it is ----------------------------------------------------------------------------


def _reader(caller: FrameType) -> str:
    """Return the name of the checked function for which `caller` reads, or "" if there is none."""
    reader = ""
    for frame in _frames_of_search(caller):
        # The key has imported what the code imports, so this is a lazy import of trusted code.
        if frame.f_code.co_name == "_find_and_load":
            return ""
        if reader:
            continue
        module = frame.f_globals.get("__name__")
        if f"{module}.".startswith(_REPORTING):
            return ""
        if frame.f_code is sandboxed.__code__ and here.sandbox is None:
            return ""  # happysim has left the sandbox for its own work.
        if _is_checked(frame):
            reader = f"{module}.{frame.f_code.co_qualname}"
    return reader


def _frames_of_search(frame: FrameType | None) -> Iterator[FrameType]:
    while frame is not None and frame.f_code is not ReadObserver.run.__code__:
        yield frame
        frame = frame.f_back


def _owner(frame: FrameType) -> Owner:
    return owner_of_file(frame.f_code.co_filename)


def _is_checked(frame: FrameType) -> bool:
    package = package_of(frame)
    if _owner(frame) is Owner.GENERATED:  # such as an `__init__` that calls a default factory
        return package != "happysim" and package not in sys.stdlib_module_names
    return _owner(frame) in (Owner.USER, Owner.LIBRARY) and package not in _TOOLS
