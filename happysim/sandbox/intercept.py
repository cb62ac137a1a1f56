"""Interception of clocks, randomness, files, the network, processes and threads.

During a check (`patching.py`), an interceptor replaces each function in `FUNCTIONS` and `METHODS`,
in every module that holds it.
The interceptor consults its thread's `Sandbox`. If there is none, the
call is real. Inside `sandboxed`, that sandbox handles the call: a handler's sandbox rejects it
(`rejecting_sandbox.py`), and others emulate it (`virtual_system.py`).

Files, sockets and processes can be opened under many names, so an audit hook covers these. It can
reject a call but not answer it.
"""

from __future__ import annotations

import importlib
import mmap
import os
import sys
import threading
from builtins import id
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from functools import cache, lru_cache, partial, reduce, update_wrapper, wraps
from types import FrameType, ModuleType
from typing import Any, NamedTuple, Protocol, TypeVar

from happysim.errors import HappysimError
from happysim.sandbox import clock_log, entropy_log, exits, other_tools
from happysim.sandbox.descriptors import is_real_file
from happysim.sandbox.imported_ahead import keep_imported
from happysim.sandbox.patching import CALLS, CLOCKS, PATCHES, Replacement, register
from happysim.sandbox.today import TodayByTime

_T = TypeVar("_T")


class InterceptedCall(NamedTuple):
    """An intercepted call: its `kind` (one of `KINDS`), and its `name` for messages."""

    kind: str
    name: str


class LogDisk(Protocol):
    """A virtual disk for the files of log handlers; see `log_files.py`."""

    def takes_new_handler(self) -> bool:
        """Return whether the handler that is being created belongs to this run alone."""

    def taking_changes(self) -> AbstractContextManager[object]:
        """Return a context in which `logging` changes this disk instead of the real one."""

    def open_log(self, path: str, mode: str) -> None:
        """Create or truncate the file `path`, as a handler does that opens it with `mode`."""


class Sandbox:
    """The base class of sandboxes, which handle intercepted calls. It lets every call through."""

    # Whether the calls in `LOGGED` are made and logged as they are outside any sandbox.
    logs_clocks = False
    # Whether the code may keep an iterator in an object, which is then copied.
    copies_iterators = False
    # Whether `reverses` must be asked about each set, and not only with `copies_iterators`.
    reverses_sets = False
    # Whether the code iterates over built-in sets in sorted order; see `set_reads.py`.
    sorts_sets = False
    # Whether the code gets the real time, although nobody has declared that to be harmless.
    has_real_clocks = False
    # If the code is a scenario's function: that function and its arguments.
    scenario_call: tuple[object, dict[str, Any]] | None = None

    def answer(
        self, reach: InterceptedCall, real: Callable[..., Any], *args: Any, **kwargs: Any
    ) -> Any:
        """Handle the intercepted call `reach`, and return its result. `real` is the original."""
        self.permit(reach)
        return real(*args, **kwargs)

    def permit(self, reach: InterceptedCall) -> None:
        """Raise if the call `reach` is not allowed."""

    @property
    def guards_files(self) -> bool:
        """Whether the code is being checked, and must not change real files."""
        return False

    @property
    def log_disk(self) -> LogDisk | None:
        """The disk for the code's log files, if it has a virtual one."""
        return None

    @property
    def rejects_waits(self) -> bool:
        """Whether `block` may raise."""
        return False

    def block(self, wait: str) -> None:
        """Raise if the code may not block in the call that is named `wait`; see `waits.py`."""

    def abort(self, error: HappysimError) -> None:
        """Record `error`, which is about to be raised, in case the code catches it."""

    def starting_nodes(self, tables: Any) -> AbstractContextManager[object]:
        """Return the context in which `World.of` runs the first `on_start` of its nodes."""
        return nullcontext()

    def see_unsortable_set(self, caller: FrameType) -> None:
        """Record that `caller` reads a set in Python's order, although this sandbox sorts sets."""

    def reverses(self, elements: Iterable[object], caller: FrameType) -> bool:
        """Return whether `caller` iterates over the set of `elements` in reverse order."""
        return False

    def set_order(self, elements: list[Any], caller: FrameType) -> list[Any]:
        """Return the order in which `caller` iterates over the set of the sorted `elements`."""
        return elements[::-1] if self.reverses(elements, caller) else elements

    def see_set_order(
        self, elements: Iterable[object], caller: FrameType, *, is_subclass: bool
    ) -> None:
        """Record that `caller` reads a set of `elements` that keeps Python's order.

        That is a built-in set, or if `is_subclass`, an object of the user's or a library's class.
        """
        if self.reverses_sets:
            self.reverses(elements, caller)

    def see_text_hash(self, caller: FrameType) -> None:
        """Record that `caller` has called `hash` on text, outside a `__hash__`."""


class _Here(threading.local):
    sandbox: Sandbox | None = None
    # In a child process: the sandbox of the code that has forked it.
    forked_in: Sandbox | None = None
    # Like `Sandbox.sorts_sets`, for a handler that has no sandbox, such as that of a spawned node.
    sorts_sets = False
    # How many `OutOfBudget` have been raised in this thread.
    interrupts = 0


here = _Here()


def sandboxed(sandbox: Sandbox | None, function: Callable[..., _T], *args: Any) -> _T:
    """Return `function(*args)`, run in the sandbox `sandbox`, or unsandboxed for None."""
    if PATCHES.level < CALLS and sandbox is not None:
        apply_patches()
    outer = here.sandbox
    try:
        here.sandbox = sandbox
        return function(*args)
    finally:
        here.sandbox = outer


# -- the tables ----------------------------------------------------------------------------------

# "state", the state outside a node's fields, has no call to intercept: `hidden_state.py` finds it.
KINDS = ("time", "chance", "files", "network", "processes", "threads", "state")
# Functions by module.
FUNCTIONS: dict[str, dict[str, str]] = {
    "time": {
        "time": "time time_ns monotonic monotonic_ns perf_counter perf_counter_ns process_time "
        "process_time_ns thread_time thread_time_ns clock_gettime clock_gettime_ns sleep "
        "gmtime localtime ctime asctime strftime"
    },
    "os": {
        "chance": "urandom getrandom",
        "processes": "getpid getppid times getloadavg _exit",
        "files": "write pwrite writev pwritev posix_fallocate sendfile copy_file_range splice "
        "mkfifo mknod",
    },
    "random": {
        "chance": "random uniform triangular randint randrange randbytes getrandbits choice "
        "choices sample shuffle gauss normalvariate lognormvariate expovariate vonmisesvariate "
        "gammavariate betavariate paretovariate weibullvariate binomialvariate seed setstate "
        "getstate"
    },
    "resource": {"time": "getrusage"},
    "numpy.random": {
        "chance": "bytes choice exponential normal permutation poisson rand randint randn random "
        "random_sample ranf sample seed shuffle standard_normal uniform"
    },
    "_thread": {"threads": "start_new_thread start_joinable_thread"},
    "_winapi": {"files": "CopyFile2"},
    "uuid": {"chance": "uuid1 uuid4 uuid6 uuid7 getnode"},
}
# These are deterministic if they get a time or a seed as the argument at this position (from 1).
_DETERMINISTIC_WITH_ARGUMENT = {
    "time.gmtime": 1,
    "time.localtime": 1,
    "time.ctime": 1,
    "time.asctime": 1,
    "time.strftime": 2,
    "Random.seed": 1,
}
# Methods by module and class.
METHODS: dict[str, dict[str, dict[str, str]]] = {
    "datetime": {"datetime": {"time": "now utcnow"}},
    "random": {"Random": {"chance": "seed"}},
    "threading": {"Thread": {"threads": "start"}},
    "concurrent.futures.thread": {"ThreadPoolExecutor": {"threads": "submit"}},
    "socket": {
        "socket": {
            "network": "send sendall sendfile recv recv_into recvfrom recvfrom_into accept shutdown"
        }
    },
    "ssl": {"SSLSocket": {"network": "send read write do_handshake unwrap"}},
}
# Audit events by kind: https://docs.python.org/3/library/audit_events.html.
EVENTS: dict[str, str] = {
    event: kind
    for kind, events in {
        "files": "open os.chmod os.chown os.link os.mkdir os.remove os.rename os.rmdir os.symlink "
        "os.truncate os.utime os.setxattr os.removexattr sqlite3.connect mmap.__new__ "
        "os.chdir os.putenv os.unsetenv builtins.input _winapi.CreateJunction",
        "network": "socket.__new__ socket.bind socket.connect socket.sendto socket.sendmsg "
        "socket.getaddrinfo socket.gethostbyname socket.gethostbyaddr socket.gethostname",
        "processes": "subprocess.Popen os.exec os.fork os.forkpty os.kill os.killpg os.posix_spawn "
        "os.spawn os.system pty.spawn os.startfile _winapi.CreateProcess",
    }.items()
    for event in events.split()
}
# The calls whose results are logged outside of runs.
LOGGED = clock_log.CLOCKS | {entropy_log.CALL}
# The calls that are intercepted from the level `CLOCKS` on, and so while user code is imported.
EARLY_CALLS = LOGGED | {exits.EXIT}
# By audit event: a function that is called first, with the sandbox and the event's arguments.
LISTENERS: dict[str, Callable[[Sandbox, tuple[Any, ...]], None]] = {}
# Likewise, but with the event's name, and also outside a sandbox; see `outside_reads.py`.
OBSERVERS: dict[str, Callable[[str, tuple[Any, ...]], None]] = {}
# The event in `OBSERVERS` for a reading of the real time.
REAL_CLOCK = "the real clock"
# Called before Python's sockets send anything or look a name up. They may raise.
BEFORE_NETWORK: list[Callable[[], None]] = []
# Called before a real file or another process is changed. They may raise.
BEFORE_CHANGES: list[Callable[[], None]] = []
_LOCAL_EVENTS = ("socket.__new__", "socket.bind", "socket.gethostname")
# Called whenever a debugger is created.
WHEN_DEBUGGED: list[Callable[[], None]] = []
WRITE_FLAGS = os.O_WRONLY | os.O_RDWR | os.O_CREAT | os.O_TRUNC


def _is_harmless(event: str, args: tuple[Any, ...]) -> bool:
    """Return whether the audit hook's `event` only reads a file or opens an in-memory database."""
    if event == "open":
        path, mode, flags = args
        if path in ("/dev/urandom", "/dev/random"):
            return False
        if sys.platform == "win32" and path == os.devnull:
            return True
        return not (
            set(mode) & set("wax+") if isinstance(mode, str) else (flags or 0) & WRITE_FLAGS
        )
    if event == "mmap.__new__":
        descriptor, _, access, _ = args
        return access in (mmap.ACCESS_READ, mmap.ACCESS_COPY) or not is_real_file(descriptor)
    return event == "sqlite3.connect" and args[0] == ":memory:"


# Modules that are not searched for early bindings, because that would take longer than a small
# check. They call the patched functions through their modules, or no handler calls them.
_EXEMPT = sys.stdlib_module_names | {
    "happysim",
    "_pytest",
    "pytest",
    "hypothesis",
    "pygments",
    "rich",
    *other_tools.PACKAGES,
}


def is_exempt(module: object) -> bool:
    """Return whether the module called `module` keeps its references to unpatched functions."""
    return str(module).partition(".")[0] in _EXEMPT


# -- interceptors --------------------------------------------------------------------------------


class _Interceptor:
    """Intercepts a module's function. Like a builtin, it does not bind as a method in a class."""

    def __init__(self, real: Callable[..., Any], module: str, kind: str) -> None:
        update_wrapper(self, real)
        self.__module__ = module
        self._real = real
        self._reach = InterceptedCall(kind, f"{module}.{real.__name__}")
        self._is_clock = self._reach.name in clock_log.CLOCKS

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        sandbox = here.sandbox
        if (observe := OBSERVERS.get(REAL_CLOCK)) and _reads_real_clock(self._reach, args):
            observe(REAL_CLOCK, ())
        if self._reach.kind == "files" and _is_about_file(args):
            permit_change(self._reach.name)
        if self._is_clock and (sandbox is None or sandbox.logs_clocks):
            return _logged(self._reach, self._real(*args, **kwargs))
        if self._reach.name == entropy_log.CALL and (sandbox is None or sandbox.logs_clocks):
            if sandbox is not None:
                sandbox.permit(self._reach)
            drawn = self._real(*args, **kwargs)
            entropy_log.log(drawn, sys._getframe().f_back, _is_exempt)
            return drawn
        if sandbox is None or _has_time_or_seed(self._reach, args):
            return self._real(*args, **kwargs)
        return sandbox.answer(self._reach, self._real, *args, **kwargs)

    def __repr__(self) -> str:
        return repr(self._real)

    def __deepcopy__(self, memo: object = None) -> _Interceptor:
        return self

    __copy__ = __deepcopy__

    def __reduce__(self) -> Any:
        return by_name(self.__module__, self._reach.name.rpartition(".")[2])


class _ExitInterceptor(_Interceptor):
    """Intercepts `os._exit`, whatever a sandbox allows."""

    def __call__(self, /, status: int) -> Any:
        # Outside a sandbox, a tool such as pytest-timeout may end the process with a failure.
        if here.sandbox is not None or exits.is_success(status):
            _reject_exit(exits.EXIT)
        return self._real(status)


def _reject_exit(call: str) -> None:
    """Raise `ProtocolError` if `call` would end or replace the process of a check."""
    is_sandboxed = here.sandbox is not None and here.sandbox is not here.forked_in
    error = exits.objection(call, sys._getframe(), is_sandboxed)
    if error is not None:
        if here.sandbox is not None:
            here.sandbox.abort(error)
        raise error


def _is_about_file(args: tuple[Any, ...]) -> bool:
    """Return whether a function of `os` has got a path, or a file's descriptor, in `args`."""
    if args and type(args[0]) is not int:
        return True
    return any(type(each) is int and is_real_file(each) for each in args[:2])


def by_name(module: str, name: str) -> Any:
    """Return the `__reduce__` value of the function `module.name`, whether patched or not."""
    return importlib.import_module("pkgutil").resolve_name, (f"{module}:{name}",)


def _method_interceptor(method: Any, reach: InterceptedCall, is_of_class: bool) -> Any:
    checks = BEFORE_NETWORK if reach.kind == "network" else ()

    def interceptor(owner: Any, /, *args: Any, **kwargs: Any) -> Any:
        for each in checks:
            each()
        if (observe := OBSERVERS.get(REAL_CLOCK)) and _reads_real_clock(reach, args):
            observe(REAL_CLOCK, ())
        real = method.__get__(None, owner) if is_of_class else method.__get__(owner)
        if is_of_class and (here.sandbox is None or here.sandbox.logs_clocks):
            return _logged(reach, real(*args, **kwargs))
        if here.sandbox is None or _has_time_or_seed(reach, args):
            return real(*args, **kwargs)
        return here.sandbox.answer(reach, real, *args, **kwargs)

    update_wrapper(interceptor, method)
    return classmethod(interceptor) if is_of_class else interceptor


def _logged(reach: InterceptedCall, value: _T) -> _T:
    """Return `value`, the result of the real clock call `reach`; log it if user code called."""
    caller = sys._getframe(1).f_back
    if caller is not None and not _is_exempt(str(caller.f_globals.get("__name__"))):
        clock_log.log(reach.name, value, caller)
    return value


_is_exempt = lru_cache(maxsize=1024)(is_exempt)


def _reads_real_clock(reach: InterceptedCall, args: tuple[Any, ...]) -> bool:
    if reach.kind != "time" or reach.name == "time.sleep" or _has_time_or_seed(reach, args):
        return False
    return here.sandbox is None or here.sandbox.has_real_clocks


def _has_time_or_seed(reach: InterceptedCall, args: tuple[Any, ...]) -> bool:
    number = _DETERMINISTIC_WITH_ARGUMENT.get(reach.name)
    return number is not None and len(args) >= number and args[number - 1] is not None


# -- installation --------------------------------------------------------------------------------

# The modules that have no patches yet, because they were not loaded.
_missing = {*FUNCTIONS, *METHODS, *other_tools.ENTRIES}
# The globals of some modules, from before a test could mock them.
_AT_IMPORT = {name: {**vars(sys.modules[name])} for name in FUNCTIONS if sys.modules.get(name)}
# The interceptor of each function in `FUNCTIONS`, by the `id` of the original.
INTERCEPTORS: dict[int, Any] = {}
# The patches of `FUNCTIONS`, `METHODS` and `waits.py`, by the name of the call.
DEFINITIONS: dict[str, Replacement] = {}
_OF_IO: list[Replacement] = []
_TODAY = "datetime.today"


@contextmanager
def patched() -> Iterator[None]:
    """Intercept calls during this block, which is a check. The outermost one undoes all patches."""
    watch()
    try:
        PATCHES.begin_check()
        with exits.guarding():
            yield
    finally:
        PATCHES.end_check()


@contextmanager
def guarding_exits() -> Iterator[None]:
    """Intercept only the calls that end the process, while this block imports checked code."""
    watch()
    patch = DEFINITIONS[exits.EXIT]
    patch.apply()
    try:
        with exits.guarding(may_skip=True):
            yield
    finally:
        if not PATCHES.level:
            patch.undo()


def apply_patches(level: int = CALLS) -> None:
    """Apply the patches up to `level`. Outside a check they stay until `PATCHES.release`."""
    watch()
    PATCHES.require(level)


def log_clocks() -> None:
    """Log the clock readings of user code from now on, until `PATCHES.drop(CLOCKS)`."""
    watch()
    if not PATCHES.is_kept(CLOCKS):
        PATCHES.keep(CLOCKS)


def intercept_io() -> Callable[[], None]:
    """Patch the calls for sockets and files, even between checks. Return a function to undo it."""
    # The level does not say which are in place: the collector may interrupt a change of level.
    patches = [each for each in _OF_IO if each.read() is each.real]
    for each in patches:
        each.apply()

    def undo() -> None:
        if PATCHES.level < CALLS:
            for each in patches:
                each.undo()

    return undo


def watch() -> None:
    """Create the interceptors for the modules that are loaded now, without applying them."""
    _start()
    if not sys.modules.keys().isdisjoint(_missing):
        with other_tools.real_modules():
            # A module that is None there is blocked.
            for name in sorted(filter(sys.modules.get, _missing)):
                _missing.discard(name)
                _add_patches(name, sys.modules[name])


@cache
def _start() -> None:
    PATCHES.finders.insert(0, lambda level: watch())
    sys.addaudithook(_audit_hook)
    if hasattr(os, "register_at_fork"):
        os.register_at_fork(after_in_child=_note_fork)
    waits = importlib.import_module("happysim.sandbox.waits")  # The plugin does not need it.
    for owner, name, make in waits.replacements(_rejects_waits, _block):
        _define(f"{owner.__name__}.{name}", owner, name, make)


def _note_fork() -> None:
    here.forked_in = here.sandbox


def _rejects_waits() -> bool:
    return here.sandbox is not None and here.sandbox.rejects_waits


def _block(wait: str) -> None:
    if here.sandbox is not None:
        here.sandbox.block(wait)


def _add_patches(title: str, module: ModuleType | None) -> None:
    for kind, names in FUNCTIONS.get(title, {}).items():
        for name in filter(partial(hasattr, module), names.split()):
            make = partial(_function_interceptor, title, kind)
            _define(f"{title}.{name}", module, name, make, _AT_IMPORT.get(title, {}).get(name))
            if kind == "files":
                _OF_IO.append(DEFINITIONS[f"{title}.{name}"])
    if module:
        for of, methods in METHODS.get(title, {}).items():
            owner = getattr(module, of)
            while owner.__name__ != of and owner.__base__.__name__ == of:  # a fake's subclass
                owner = owner.__base__
            for kind, names in methods.items():
                for name in names.split():
                    reach = InterceptedCall(kind, f"{of}.{name}")
                    make = partial(_method_interceptor, reach=reach, is_of_class=of == "datetime")
                    _define(reach.name, owner, name, make)
                    if kind == "network":
                        _OF_IO.append(DEFINITIONS[reach.name])
    if module and title == "datetime" and sys.version_info >= (3, 15):
        _define(_TODAY, sys.modules["_datetime"].date, "today", TodayByTime)
    _add_tool_patches(title, module)


def _add_tool_patches(title: str, module: ModuleType | None) -> None:
    for path in other_tools.ENTRIES.get(title, ()):
        *owners, name = path.split(".")
        if hasattr(owner := reduce(lambda a, b: getattr(a, b, None), owners, module), name):
            PATCHES.add((title, path), Replacement(CLOCKS, owner, name, _unpatched))


def _define(call: str, owner: Any, name: str, make: Callable[[Any], Any], real: Any = None) -> None:
    level = CLOCKS if call in EARLY_CALLS or call == _TODAY else CALLS
    patch = DEFINITIONS[call] = Replacement(level, owner, name, make)
    if call.startswith(("datetime.", "SimpleQueue.")):  # These classes are written in C.
        cpython = importlib.import_module("happysim.sandbox.cpython")
        patch.write = cpython.attribute_writer(owner, name)
    if real is None or not patch.adopt(real):
        patch.adopt(patch.read())
    PATCHES.add(call, patch)


def _function_interceptor(module: str, kind: str, real: Any) -> _Interceptor:
    make = _ExitInterceptor if f"{module}.{real.__name__}" == exits.EXIT else _Interceptor
    made = INTERCEPTORS[id(real)] = make(real, module, kind)
    register(real, made)
    return made


def _unpatched(real: Callable[..., _T]) -> Callable[..., _T]:
    """Wrap the function `real` of another tool, so that it finds none of our patches."""

    @wraps(real)
    def call(*args: Any, **kwargs: Any) -> Any:
        return sandboxed(None, _lifted, partial(real, *args, **kwargs))

    return call


def _lifted(function: Callable[[], _T]) -> _T:
    with PATCHES.lifted():
        return function()


# The thread and the module of each call of `_import_ahead` that is in progress.
_importing: set[tuple[int, str]] = set()


def _import_tool(name: str) -> None:
    """Import the module `name` of another tool, which stores the originals, without our patches."""
    with PATCHES.lifted(), suppress(ImportError):  # The import that follows raises it again.
        importlib.import_module(name)


def _import_ahead(name: str) -> None:
    """Import the module `name` before its importer does, if our patches concern it."""
    is_tool = name.partition(".")[0] in other_tools.PACKAGES
    if not is_tool and name not in _missing:
        return
    key = threading.get_ident(), name
    if key in _importing:  # From Python 3.15 on, `import_module` raises the audit event too.
        return
    _importing.add(key)
    try:
        if is_tool:
            sandboxed(None, _import_tool, name)
        else:
            # Patch the module before the importer can bind its functions.
            importlib.import_module(name)
            watch()
    finally:
        _importing.discard(key)
    keep_imported(name)


def _audit_hook(
    event: str,
    args: tuple[Any, ...],
    listeners: Any = LISTENERS,
    guarded: Any = EVENTS,
    observers: Any = OBSERVERS,
) -> None:
    # The tables are defaults because Python's last events come after it has cleared the globals.
    if event in observers:
        observers[event](event, args)
    if event in listeners and here.sandbox is not None:
        listeners[event](here.sandbox, args)
    if event == "import":
        # Loading an extension module raises a second event, which names its file.
        if PATCHES.level and args[1] is None:
            _import_ahead(args[0])
    elif event == "pdb.Pdb":
        for each in WHEN_DEBUGGED:
            each()
    elif event in guarded:
        _permit(event, args)


def _permit(event: str, args: tuple[Any, ...]) -> None:
    """Raise if the call behind `event`, one of `EVENTS`, is not allowed now."""
    kind = EVENTS[event]
    if event == "os.exec":
        _reject_exit(event)
    if kind == "network" and event not in _LOCAL_EVENTS:
        for each in BEFORE_NETWORK:
            each()
    if (here.sandbox is not None or BEFORE_CHANGES) and not _is_harmless(event, args):
        if kind != "network":
            permit_change(event, kind)
        elif here.sandbox is not None:
            here.sandbox.permit(InterceptedCall(kind, event))


def permit_change(name: str, kind: str = "files") -> None:
    """Raise unless the call `name` may change a real file now. Each such change comes here."""
    for check in BEFORE_CHANGES:
        check()
    if here.sandbox is not None:
        here.sandbox.permit(InterceptedCall(kind, name))
