"""Interception of clocks, randomness, files, the network, processes and threads.

`watch` permanently replaces each function in `FUNCTIONS` and `METHODS` with an interceptor, in
every module that holds it. The interceptor consults its thread's `Sandbox`. If there is none, the
call is real. Inside `sandboxed`, that sandbox handles the call: a handler's sandbox rejects it
(`rejecting_sandbox.py`), and others emulate it (`virtual_system.py`).

Files, sockets and processes can be opened under many names, so an audit hook covers these. It can
reject a call but not answer it.
"""

from __future__ import annotations

import gc
import importlib
import sys
import threading
from builtins import id
from collections.abc import Callable
from functools import lru_cache, update_wrapper
from types import FunctionType, ModuleType
from typing import Any, NamedTuple, TypeVar

from happysim.sandbox import clock_log, waits

_T = TypeVar("_T")


class InterceptedCall(NamedTuple):
    """An intercepted call: its `kind` (one of `KINDS`), and its `name` for messages."""

    kind: str
    name: str


class Sandbox:
    """The base class of sandboxes, which handle intercepted calls. It lets every call through."""

    # Whether clocks are read and logged as they are outside any sandbox.
    logs_clocks = False

    def answer(
        self, reach: InterceptedCall, real: Callable[..., Any], *args: Any, **kwargs: Any
    ) -> Any:
        """Handle the intercepted call `reach`, and return its result. `real` is the original."""
        self.permit(reach)
        return real(*args, **kwargs)

    def permit(self, reach: InterceptedCall) -> None:
        """Raise if the call `reach` is not allowed."""

    def block(self, wait: str) -> None:
        """Raise if the code may not block in the call that is named `wait`; see `waits.py`."""


class _Here(threading.local):
    sandbox: Sandbox | None = None


here = _Here()


def sandboxed(sandbox: Sandbox | None, function: Callable[..., _T], *args: Any) -> _T:
    """Return `function(*args)`, run in the sandbox `sandbox`, or unsandboxed for None."""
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
        "processes": "getpid getppid times getloadavg",
        "files": "write pwrite writev",
    },
    "random": {
        "chance": "random uniform triangular randint randrange randbytes getrandbits choice "
        "choices sample shuffle gauss normalvariate lognormvariate expovariate vonmisesvariate "
        "gammavariate betavariate paretovariate weibullvariate binomialvariate seed setstate"
    },
    "resource": {"time": "getrusage"},
    "numpy.random": {
        "chance": "bytes choice exponential normal permutation poisson rand randint randn random "
        "random_sample ranf sample seed shuffle standard_normal uniform"
    },
    "_thread": {"threads": "start_new_thread start_joinable_thread"},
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
        "os.truncate os.utime os.chdir os.putenv os.unsetenv sqlite3.connect builtins.input",
        "network": "socket.__new__ socket.bind socket.connect socket.sendto socket.sendmsg "
        "socket.getaddrinfo socket.gethostbyname socket.gethostbyaddr socket.gethostname",
        "processes": "subprocess.Popen os.exec os.fork os.forkpty os.kill os.killpg os.posix_spawn "
        "os.spawn os.system pty.spawn",
    }.items()
    for event in events.split()
}
# By audit event: a function that is called first, with the sandbox and the event's arguments.
LISTENERS: dict[str, Callable[[Sandbox, tuple[Any, ...]], None]] = {}
# Called before Python's sockets send anything or look a name up. They may raise.
BEFORE_NETWORK: list[Callable[[], None]] = []
_LOCAL_EVENTS = ("socket.__new__", "socket.bind", "socket.gethostname")
# Called whenever a debugger is created.
WHEN_DEBUGGED: list[Callable[[], None]] = []
_WRITES = sys.modules["os"].O_WRONLY | sys.modules["os"].O_RDWR | sys.modules["os"].O_CREAT


def _is_harmless(event: str, args: tuple[Any, ...]) -> bool:
    """Return whether the audit hook's `event` only reads a file or opens an in-memory database."""
    if event == "open":
        path, mode, flags = args
        if path in ("/dev/urandom", "/dev/random"):
            return False
        return not (set(mode) & set("wax+") if isinstance(mode, str) else (flags or 0) & _WRITES)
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
}
# The exceptions, which bind a clock for their users, also as a default argument.
_BIND_CLOCKS = ("sched", "timeit")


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
        if self._is_clock and (sandbox is None or sandbox.logs_clocks):
            return _logged(self._reach, self._real(*args, **kwargs))
        if sandbox is None or _has_time_or_seed(self._reach, args):
            return self._real(*args, **kwargs)
        return sandbox.answer(self._reach, self._real, *args, **kwargs)

    def __repr__(self) -> str:
        return repr(self._real)

    def __reduce__(self) -> str:
        return self._real.__name__


def _method_interceptor(method: Any, reach: InterceptedCall, is_of_class: bool) -> Any:
    checks = BEFORE_NETWORK if reach.kind == "network" else ()

    def interceptor(owner: Any, /, *args: Any, **kwargs: Any) -> Any:
        for each in checks:
            each()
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


def _has_time_or_seed(reach: InterceptedCall, args: tuple[Any, ...]) -> bool:
    number = _DETERMINISTIC_WITH_ARGUMENT.get(reach.name)
    return number is not None and len(args) >= number and args[number - 1] is not None


# The interceptor of each patched function, by the `id` of the original, which it keeps alive.
REPLACED: dict[int, Any] = {}
# The modules that are not patched yet, because they were not loaded.
_missing = {*FUNCTIONS, *METHODS}
_lock = threading.RLock()


def watch() -> None:
    """Install any missing interceptors. Only the first call takes noticeable time."""
    if sys.modules.keys().isdisjoint(_missing):
        return
    with _lock:
        if len(_missing) == len({*FUNCTIONS, *METHODS}):
            sys.addaudithook(_audit_hook)
            for owner, name, made in waits.replacements(_block):
                (vars(owner) if owner is threading else gc.get_referents(vars(owner))[0])[name] = (
                    made
                )
            (getattr(sys, "_clear_internal_caches", None) or sys._clear_type_cache)()
        found = [sys.modules[name] for name in sorted(_missing & sys.modules.keys())]
        _missing.difference_update(module.__name__ for module in found)
        _patch_modules(found)


def _block(wait: str) -> None:
    if here.sandbox is not None:
        here.sandbox.block(wait)


def _patch_modules(modules: list[ModuleType]) -> None:
    interceptors = {}
    for module in modules:
        for kind, names in FUNCTIONS.get(module.__name__, {}).items():
            for name in names.split():
                real = getattr(module, name, None)
                if real is not None:
                    interceptors[real] = REPLACED[id(real)] = _Interceptor(
                        real, module.__name__, kind
                    )
        for owner, methods in METHODS.get(module.__name__, {}).items():
            for kind, names in methods.items():
                _patch_methods(getattr(module, owner), kind, names.split())
    kinds = {type(real) for real in interceptors}

    def intercepted(value: Any) -> Any:
        return interceptors.get(value, value) if type(value) in kinds else value

    # Also patch the modules that did `from time import time`.
    for name, each in list(sys.modules.items()) if interceptors else ():
        is_searched = name in FUNCTIONS or name in _BIND_CLOCKS or not is_exempt(name)
        if is_searched and isinstance(each, ModuleType):
            held = [(name, value) for name, value in vars(each).items() if type(value) in kinds]
            vars(each).update(
                {name: interceptors[value] for name, value in held if value in interceptors}
            )
            for function in _functions_of(each) if name in _BIND_CLOCKS else ():
                function.__defaults__ = tuple(map(intercepted, function.__defaults__ or ())) or None


def _functions_of(module: ModuleType) -> list[FunctionType]:
    owners = [module, *(each for each in vars(module).values() if isinstance(each, type))]
    return [each for owner in owners for each in vars(owner).values() if type(each) is FunctionType]


def _patch_methods(owner: type, kind: str, names: list[str]) -> None:
    # A class written in C rejects `setattr`, but its namespace is an ordinary dict. The
    # interceptors keep the old methods alive, because the interpreter's caches may still point to
    # them.
    (namespace,) = gc.get_referents(owner.__dict__)[:1]
    for name in names:
        method = next(vars(base)[name] for base in owner.__mro__ if name in vars(base))
        is_of_class = owner.__module__ == "datetime"
        interceptor = _method_interceptor(
            method, InterceptedCall(kind, f"{owner.__name__}.{name}"), is_of_class
        )
        if is_of_class:
            namespace[name] = interceptor
        else:
            setattr(owner, name, interceptor)
    if owner.__module__ == "datetime":
        (getattr(sys, "_clear_internal_caches", None) or sys._clear_type_cache)()


def _audit_hook(event: str, args: tuple[Any, ...]) -> None:
    if event in LISTENERS and here.sandbox is not None:
        LISTENERS[event](here.sandbox, args)
    if event == "import":
        if args[0] in _missing:
            # Patch the module before the importer can bind its functions.
            importlib.import_module(args[0])
            watch()
    elif event == "pdb.Pdb":
        for each in WHEN_DEBUGGED:
            each()
    elif event in EVENTS:
        if EVENTS[event] == "network" and event not in _LOCAL_EVENTS:
            for each in BEFORE_NETWORK:
                each()
        if here.sandbox is not None and not _is_harmless(event, args):
            here.sandbox.permit(InterceptedCall(EVENTS[event], event))
