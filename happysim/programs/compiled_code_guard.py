"""Keeps compiled code, such as a database driver, from using the real network or files.

Such code bypasses the `socket` module and the virtual disk. There are two guards:

- On Linux, each library has those calls to the C library intercepted during a step.
  This covers any driver, connections that were opened before the program started, and the use of a
  virtual descriptor.
- The entry points that `libraries/` declares are rejected. This covers other systems, and drivers
  that leave their I/O to threads of their own or load a library only when they connect.

If the world has a `postgres_server`, libpq's calls are emulated instead; see
`libraries/postgres/`.
"""

from __future__ import annotations

import ctypes
import errno
import importlib
import socket
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import cache, partial, update_wrapper
from typing import Any

from happysim.content.overriding import overriding
from happysim.errors import HappysimError
from happysim.programs.compiled_writes import FILE_FUNCTIONS, changes_a_file, may_change_files
from happysim.programs.driver_outside_program import driver_in_scenario, scenario_guard
from happysim.programs.errors import ProgramError, StartAgain
from happysim.programs.libraries.postgres import libpq
from happysim.programs.libraries.postgres.link import servers_of
from happysim.programs.library import LIBRARIES, check_version, has_tested_versions, library_of
from happysim.programs.shims.time_and_random import ProgramSandbox
from happysim.programs.shims.virtual_descriptors import DESCRIPTOR_FUNCTIONS, reject_in_c_call
from happysim.sandbox.cpython import mutable
from happysim.sandbox.elf_imports import Library, imports_of, loaded_libraries, writable_slot
from happysim.sandbox.finalizers import FINALIZERS, CutOff
from happysim.sandbox.intercept import here, permit_change, sandboxed
from happysim.sandbox.patching import REPLACED

_INSTEAD = (
    "compiled code would reach a real server, so nothing was sent. Use SQLite, a fake, or a driver "
    "that uses Python's sockets (asyncpg, pg8000, PyMySQL) with a program() as its server. For "
    "PostgreSQL, add a postgres_server() to the world, and connect inside the program. For gRPC or "
    "ZeroMQ, replace the transport by happysim.rpc; examples/grpc_stubs in happysim's source does "
    "that for generated gRPC stubs"
)
# By module: its functions, and its classes, whose constructor and public methods are rejected.
_DRIVERS = {
    module: names
    for each in LIBRARIES.values()
    for module, names in each.network_entry_points.items()
}
COMPILED_DRIVERS = frozenset(each.partition(".")[0] for each in _DRIVERS)
# The audit event of a driver's call outside of checked code. Its argument names the call.
DRIVER_EVENT = "happysim/driver"
# These also send for Python's own sockets.
_OF_TLS = ("libssl", "libcrypto")
_THREADED = [each.threaded_binary for each in LIBRARIES.values() if each.threaded_binary]
# Python's own sockets are rejected by `sandbox/intercept.py`.
_OF_PYTHON = ("libpython", "_socket.", "libc.", "libc-", "ld-", "libresolv", "libnss_")
# By C function: its number of arguments, and its result if it fails.
_LOOKUPS = {"getaddrinfo": (4, socket.EAI_FAIL), "gethostbyname": (1, 0)}
_SENDS = {"send": 4, "sendto": 6, "sendmsg": 3, "sendmmsg": 4, "write": 3, "writev": 3}
_FUNCTIONS = {"connect": (3, -1), **_LOOKUPS, **{name: (n, -1) for name, n in _SENDS.items()}}
_SIGNATURES = {
    **{name: (count, -1) for name, count in (DESCRIPTOR_FUNCTIONS | libpq.CALLS).items()},
    "fdopen": (2, 0),
    "fdopendir": (1, 0),
    **FILE_FUNCTIONS,
    **_FUNCTIONS,
}
_ALLOWED_METHODS = ("close", "stop")
_CTYPES: Any = ctypes
_IMPORTS: Any = importlib._bootstrap


class _Importing(threading.local):
    """Holds a program's sandbox while it imports a module, which happens outside that sandbox."""

    sandbox: Any = None


_importing = _Importing()


def _guarded_loop() -> Any:
    """Return the loop of the program that this thread runs, unless it may use the network."""
    sandbox: Any = here.sandbox or _importing.sandbox
    is_guarded = type(sandbox) is ProgramSandbox and "network" not in sandbox.loop.config.allows
    return sandbox.loop if is_guarded else None


def _loop_with_postgres() -> Any:
    """Return the loop of the program that this thread runs, if its world has PostgreSQL."""
    sandbox: Any = here.sandbox
    return sandbox.loop if type(sandbox) is ProgramSandbox and servers_of(sandbox.loop) else None


def _reject(loop: Any, call: str) -> None:
    if isinstance(loop.aborted_by, StartAgain):  # The next run would not repeat an import.
        loop.aborted_by = None
    loop.reject(f"uses the real network through {call}", _INSTEAD)


# -- calls to the C library ----------------------------------------------------------------------


@cache
def _prototype(count: int) -> Any:
    return ctypes.CFUNCTYPE(ctypes.c_ssize_t, *[ctypes.c_size_t] * count, use_errno=True)


@cache
def _in_libc(name: str, count: int) -> Any:
    """Return the C library's function `name`, which takes `count` arguments.

    Interceptors look it up here, because a paused one is hashed with its closure, and a C function
    cannot be hashed.
    """
    return _prototype(count)((name, ctypes.CDLL(None)))


@cache
def _interceptor(name: str, library: str) -> Any:
    """Return the C callback that guards or emulates libc's function `name` for `library`."""
    count, failure = _SIGNATURES[name]
    is_emulated = library.startswith("libpq") and name in libpq.CALLS
    _in_libc(name, count)

    def call(*args: int) -> int:
        if is_emulated:
            libpq.set_error_aside()
        if is_emulated and (loop := _loop_with_postgres()) and libpq.is_emulated(name, args):
            made, args = libpq.Call(loop, name, args), ()
            return made.run()
        if not _may_call(name, library, args):
            ctypes.set_errno(errno.EACCES)
            return failure
        is_cut_off = FINALIZERS.is_cut_off()
        may_redirect = is_emulated and not is_cut_off
        if (
            may_redirect
            and (found := libpq.redirect(name, args, _in_libc(name, count))) is not None
        ):
            return found
        if name in _FUNCTIONS and not is_cut_off and _is_misplaced(name, library, args[0]):
            ctypes.set_errno(errno.EACCES)
            return failure
        if name in _FUNCTIONS and not is_cut_off and _is_stopped(name, library, args[0]):
            ctypes.set_errno(errno.EACCES)
            return failure
        if name not in _FUNCTIONS or ((loop := _guarded_loop()) is None and not is_cut_off):
            return int(_in_libc(name, count)(*args))
        if name in _SENDS and not sandboxed(None, _cut_off, ctypes.c_int(args[0]).value):
            return int(_in_libc(name, count)(*args))
        if not is_cut_off:
            with suppress(ProgramError):  # It cannot pass through C. The step ends with it.
                _reject(loop, f"{name}() in {library}")
        ctypes.set_errno(errno.EACCES)
        return failure

    return _prototype(count)(call)


def _may_call(name: str, library: str, args: tuple[int, ...]) -> bool:
    """Return whether `library` may call `name` with `args`, as far as files are concerned."""
    try:
        if name in DESCRIPTOR_FUNCTIONS and here.sandbox is not None:
            reject_in_c_call(name, library, args)
        if name in FILE_FUNCTIONS and changes_a_file(name, args):
            permit_change(f"{library}: {name}")
    except (HappysimError, CutOff):  # It cannot pass through C. A step ends with it all the same.
        return False
    return True


def _is_misplaced(name: str, library: str, descriptor: int) -> bool:
    """Return whether to reject the C call `name` because it is a driver's, in a scenario function.

    If so, record the error on the scenario's guard. `library` makes the call on `descriptor`.
    """
    if (guard := scenario_guard()) is None or libpq.RELAYS:
        return False
    package = driver_in_scenario()
    if not package and library.startswith("libpq"):  # psycopg2 has no frames of its own.
        package = "psycopg2"
    if not guard.forbids(package):
        return False
    if name in _SENDS and not sandboxed(None, _cut_off, ctypes.c_int(descriptor).value):
        return False
    guard.reject(package)
    return True


def _is_stopped(name: str, library: str, argument: int) -> bool:
    """Return whether an audit hook stops the C call `name` of `library` with a first `argument`."""
    if not GUARD.is_auditing or here.sandbox or libpq.RELAYS or library.startswith(_OF_TLS):
        return False
    descriptor = ctypes.c_int(argument).value
    if name in _SENDS and not _cut_off(descriptor, is_dry_run=True):
        return False
    try:
        sys.audit(DRIVER_EVENT, f"{name}() in {library}")
    except SystemExit:  # It cannot pass through C.
        if name in _SENDS:
            _cut_off(descriptor)
        return True
    return False


def _cut_off(descriptor: int, is_dry_run: bool = False) -> bool:
    """Return whether `descriptor` is a socket to the outside world, and if so shut it down.

    Otherwise its driver would wait for the answer to a request that was never sent.
    """
    if descriptor <= 2:
        return False
    try:
        sock = socket.SocketType(fileno=descriptor)
    except OSError:
        return False
    try:
        with suppress(OSError):  # It is not connected.
            if not sock.getpeername() and not sock.getsockname():  # a socket pair
                return False
            if not is_dry_run:
                sock.shutdown(socket.SHUT_RDWR)
        return True
    finally:
        sock.detach()


# -- entry points of known drivers ---------------------------------------------------------------


def _guarded(real: Any, title: str) -> Any:
    """Wrap the driver function `real`, named `title`, to reject calls that would reach a server."""
    package = title.partition(".")[0]

    def call(*args: Any, **kwargs: Any) -> Any:
        if has_tested_versions(package) and (loop := _loop_with_postgres()) is not None:
            check_version(loop, package)
        elif (loop := _guarded_loop()) is not None:
            _reject(loop, f"{title}()")
        else:
            FINALIZERS.check()
            libpq.check_outside_program(package)
            if not (libpq.RELAYS and has_tested_versions(package)):
                sys.audit(DRIVER_EVENT, f"{title}()")
        return real(*args, **kwargs)

    return update_wrapper(call, real, updated=())


def _reject_entry(module: Any, path: str) -> None:
    """Guard the function, class or method at the dotted `path` in a driver's `module`."""
    name, _, method = path.partition(".")
    found = getattr(module, name, None)
    if isinstance(found, type):
        public = [each for each in dir(found) if each[0] != "_" and each not in _ALLOWED_METHODS]
        own = [each for each in ("__init__", "__call__") if each in vars(found)]
        for each in [method] if method else [*own, *public]:
            _reject_method(found, each)
    elif found is not None:  # Another version may not have it.
        made = REPLACED[id(found)] = _guarded(found, f"{module.__name__}.{name}")
        setattr(module, name, made)


def _reject_method(kind: type, name: str) -> None:
    method = next((vars(base)[name] for base in kind.__mro__ if name in vars(base)), None)
    is_of_class = isinstance(method, classmethod)
    if isinstance(method, staticmethod) or not (is_of_class or callable(method)):
        return
    if not hasattr(method, "__get__"):
        return
    title = f"{kind.__module__.partition('.')[0]}.{kind.__name__}.{name}"
    made = _guarded(getattr(method, "__func__", method), title.removesuffix(".__init__"))
    # Unlike a write to its namespace, `setattr` also redirects the constructor of a class in C.
    with mutable(kind):
        setattr(kind, name, classmethod(made) if is_of_class else made)


# -- both ----------------------------------------------------------------------------------------


class CompiledDriverGuard:
    """Intercepts the network calls of compiled libraries during each step of a program."""

    def __init__(self) -> None:
        self._seen: set[Library] = set()
        # Each slot, with the addresses of the real function and of its interceptor.
        self._slots: list[tuple[Any, int, int]] = []
        # The slots that stay intercepted while libpq is redirected to a relay.
        self._of_libpq: list[tuple[Any, int, int]] = []
        self._waiting = dict(_DRIVERS)
        self._modules = self._depth = self._holds = 0
        self.is_auditing = False
        # The functions that `arm` has replaced.
        self._import: Any = None
        self._dlopen: Any = None

    def guard_entries(self) -> None:
        """Patch the entry points of the drivers imported so far to reject calls to a server."""
        if len(sys.modules) != self._modules:
            self._scan()

    def arm(self) -> None:
        """Intercept the network calls of all C libraries until `disarm`, even if loaded later."""
        self.guard_entries()
        self._depth += 1
        if self._depth == 1:
            for slot, _, interceptor in self._slots:
                slot.value = interceptor
            self._import = _IMPORTS._find_and_load
            _IMPORTS._find_and_load = partial(self._load, self._import)
            # Windows may lack it. Only the calls of ELF libraries are intercepted.
            self._dlopen = vars(ctypes).get("_dlopen")
            if self._dlopen is not None:
                _CTYPES._dlopen = partial(self._load, self._dlopen)

    def disarm(self) -> None:
        self._depth -= 1
        if not self._depth:
            _IMPORTS._find_and_load = self._import
            if self._dlopen is not None:
                _CTYPES._dlopen = self._dlopen
            self._release()

    @contextmanager
    def auditing(self) -> Iterator[None]:
        """Raise a `DRIVER_EVENT` for each network call of a C library in the block."""
        self.arm()
        try:
            with overriding(self, "is_auditing", True):
                yield
        finally:
            self.disarm()

    def intercept(self) -> Callable[[], None]:
        """Intercept the known C libraries outside a step. Return a function that undoes this."""
        self._holds += 1
        if not self._depth:
            for slot, _, interceptor in self._slots:
                slot.value = interceptor
        return self._end_hold

    def _end_hold(self) -> None:
        self._holds -= 1
        self._release()

    def _release(self) -> None:
        if not (self._depth or self._holds):
            for slot, real, _ in self._slots:
                slot.value = real
            if libpq.RELAYS:
                self._set_libpq()

    def _set_libpq(self) -> None:
        for slot, real, interceptor in self._of_libpq:
            slot.value = interceptor if libpq.RELAYS or self._depth else real

    @contextmanager
    def relaying(self, path: str) -> Iterator[None]:
        """Redirect libpq outside programs to the Unix socket `path`, even if it loads later."""

        def load(name: str, *args: Any) -> Any:
            loaded = real(name, *args)
            if libpq.RELAYS and ("pg" in name or "pq" in name):
                sandboxed(None, self._scan)
                self._set_libpq()
            return loaded

        real, _IMPORTS._find_and_load = _IMPORTS._find_and_load, load
        libpq.RELAYS.append(path)
        try:
            self._scan()
            self._set_libpq()
            yield
        finally:
            libpq.RELAYS.pop()
            self._set_libpq()
            if _IMPORTS._find_and_load is load:
                _IMPORTS._find_and_load = real

    def _load(self, load: Callable[..., Any], name: Any, *args: Any) -> Any:
        is_known, sandbox = name in sys.modules, here.sandbox or _importing.sandbox
        with overriding(_importing, "sandbox", sandbox):
            loaded = load(name, *args)
        if not is_known and (sandbox is not None or self.is_auditing):
            sandboxed(None, self._scan)
        return loaded

    def _scan(self) -> None:
        self._modules = len(sys.modules)
        for name in self._waiting.keys() & sys.modules.keys():
            module = sys.modules[name]
            spec = getattr(module, "__dict__", {}).get("__spec__")
            if spec is not None and not getattr(spec, "_initializing", False):
                if install := library_of(name).install:
                    install()
                for path in self._waiting.pop(name).split():
                    _reject_entry(module, path)
        for library in loaded_libraries():
            if library not in self._seen:
                self._seen.add(library)
                self._intercept(library)

    def _intercept(self, library: Library) -> None:
        file = library.path.rpartition("/")[2]
        is_threaded = any(each in library.path.rpartition("-packages")[2] for each in _THREADED)
        names = {*_FUNCTIONS, *(libpq.CALLS if file.startswith("libpq") else ())}
        if is_threaded or file.startswith(_OF_PYTHON):
            return
        found = imports_of(library, names | FILE_FUNCTIONS.keys() | DESCRIPTOR_FUNCTIONS.keys())
        if names.intersection(dict(found)) <= FILE_FUNCTIONS.keys():  # It cannot connect.
            names = set()
        if may_change_files(library.path):
            names |= FILE_FUNCTIONS.keys()
        if may_change_files(library.path) and not file.startswith("libpq"):
            names |= DESCRIPTOR_FUNCTIONS.keys()
        for name, address in [each for each in found if each[0] in names]:
            slot = writable_slot(library, address)
            made = ctypes.cast(_interceptor(name, file), ctypes.c_void_p).value or 0
            self._slots.append((slot, slot.value, made))
            if file.startswith("libpq") and name in ("connect", "getaddrinfo"):
                self._of_libpq.append(self._slots[-1])
            if self._depth:
                slot.value = made


GUARD = CompiledDriverGuard()
FINALIZERS.of_compiled_code.append(GUARD.intercept)
