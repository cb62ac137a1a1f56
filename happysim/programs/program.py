"""`program`: an asyncio program as a process of a world; `recorded`: its calls as a client."""

from __future__ import annotations

import inspect
import math
import os
import pkgutil
import sys
import time
from collections.abc import Awaitable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from itertools import count, repeat
from operator import is_
from typing import Any, TypeVar

from happysim.content.freeze import freeze, thaw
from happysim.errors import FreezeError, ProtocolError
from happysim.model.host import check_immutable, seconds_pair
from happysim.model.program_form import BETWEEN_CALLBACKS, CUTS, FINER_OPTIONS, PREEMPTIONS
from happysim.model.waivers import accepts_a_doubt
from happysim.programs.config import EVERYWHERE, US_PER_S, WINDOW, ProgramConfig, RealClocks
from happysim.programs.heap.fingerprint_rules import register_all_rules
from happysim.programs.heap.isolated_modules import is_isolated
from happysim.programs.horizon import DEFAULT_HORIZON, Horizon
from happysim.programs.net.asgi import server as asgi
from happysim.programs.schedulers.node import Program
from happysim.programs.shims.files.install import install_file_shims
from happysim.programs.shims.table import install_shims
from happysim.programs.shims.time_and_random import ProgramSandbox
from happysim.sandbox.annotations import signature
from happysim.sandbox.cpython import dict_of
from happysim.sandbox.early_bindings import intercepted
from happysim.sandbox.intercept import here, patched, sandboxed
from happysim.sandbox.ownership import Owner, Ownership

__all__ = ["Program", "program", "recorded"]
_T = TypeVar("_T")


def program(  # noqa: PLR0913 - each is a keyword that a user sets alone
    name: str,
    target: Any,
    *arguments: Any,
    latency: float | tuple[float, float] = (0.0, 0.1),
    slow: float | Mapping[str, float] = 0.0,
    cancels: int = 0,
    cuts: int | None = None,
    overlaps: float = 1,
    window: int = WINDOW,
    folder: str | os.PathLike[str] | None = None,
    daemon: bool = False,
    horizon: int = DEFAULT_HORIZON,
    preemptions: int | None = None,
    between_callbacks: bool | None = None,
    cancellable: Sequence[str] = (),
    droppable: Sequence[str] = (),
    reorder_timers: bool = True,
    real_clocks: bool = False,
    shutdown_after: float | tuple[float, float] | None = None,
    allows: str | Sequence[str] = (),
) -> Program:
    """Run unmodified asyncio or threaded code as a process in a `World`.

    A search explores the orders in which timers fire, data arrives and threads run, on emulated
    sockets, files and clocks. Ready callbacks keep the order that asyncio documents. Connections
    keep the order of their bytes, and datagrams may be reordered. The notes of a verdict list what
    was held fixed.

    The built-in property `no_handler_raises` is violated if the program raises, deadlocks or can
    never terminate, if an exception ends one of its tasks or threads and nothing retrieves it, or
    if it catches a failed assertion. An idle server among other processes is not a deadlock.

    Each run of each program has its own copy of globals, class attributes, closures, defaults and
    mocks, except for the internal state of the standard library and of frameworks. `World.of(...,
    allows=["state"])` turns this isolation off.

    Clocks are virtual: the wall clock starts on 2024-01-01, and the monotonic clock at 0. A
    `random` draw with at most 64 outcomes is enumerated, up to 1,024 combinations in one step.
    Larger draws are sampled, and the verdict is then at best a sample. UUIDs and tokens are
    unique, but are not varied.

    A property reads the program as `world[name]`, which has these read-only attributes:

    - `app`, `arguments`: the target and the arguments, in their current state. An app that is down
      or starting shows what it will hold once it has started.
    - `globals`: the module that defines the target.
    - `read(function)`: the result of `function()`, called with this program's globals.
    - `is_up`, `is_done`, `result`: whether it is up, whether it has ended, and its return value.
      `is_up` may also be false after a normal end, and among several programs before the start.
    - `files`: the contents of the files in `folder`, by relative path.
    - `tasks`: where each task is waiting, as text.

    A search of programs runs in one process, and cannot resume from a checkpoint. In a world that
    also has nodes or scripts, those are untimed, so any timeout may fire while the program waits
    for one of them. There `symmetric=` and `reduce=` have no effect, and `smt()` is rejected.

    Args:
        name: The host name by which other programs reach it: one word, without `|` or `~`. An ASGI
            app listens on every port. `localhost` and Unix sockets lead to the program itself, or
            else to the program that listens there.
        target: A coroutine function, a plain function, an object with a `run` method, an ASGI app,
            or the name of one of these as `"module:name"`.
        arguments: The positional arguments for `target`.
        latency: The time that a packet or an executor job takes, in seconds: a number or a range.
            Every order that these delays allow is tried, and no other, so by default a timeout of 5
            s does not fire by accident.
        slow: How many seconds longer than requested a sleep may take, for sleeps that stand in for
            I/O. Either one number, or a mapping by function name such as `{"charge": 0.5}`.
        cancels: How many times in one run a task may be cancelled, either while it waits or between
            its wake-up and its next turn. The verdict says if no task was cancelled.
        cuts: How many TCP segments in one run may reach the program in two parts. By default a
            search tries 0 and then 1.
        overlaps: How many more events may arrive between the callbacks that one event triggers. 0
            is several times faster, and `unlimited` tries every interleaving.
        window: The number of unread bytes at which a writer's `drain()` starts to wait.
        folder: The folder or file that survives the program's crashes, and that `files` shows. It
            is on a virtual disk, so the real files do not change. A crash may come after each
            change of a file there.
        daemon: Whether this program may run forever, as a server or a worker does. After the other
            programs have ended, daemons go on until they are idle, only repeat their states, or
            reach their `horizon`. Under a liveness property they never stop.
        horizon: For a daemon, how many timers may fire after the other programs have ended. The
            largest value in a world applies to all its daemons together. A run that it cuts has not
            ended, and `Holds` then names it as a bound.
        preemptions: How many times in one run a thread may be preempted between two lines. By
            default a search tries 0 and then 1, and checks no invariant while a thread is
            preempted.
        between_callbacks: Whether a search shows properties the state at each `await`, also if
            another callback is ready. By default it tries False and then True.
        cancellable: The names of the tasks or coroutine functions that `cancels` applies to. The
            default is the tasks that your code created, those in which a server or a task group
            runs your coroutine, and the requests of an ASGI app. That excludes the main task, a
            library's own tasks, and the inner tasks of `shield` and `wait_for`.
        droppable: The names of the functions inside which `Faults(drops=...)` may lose a request to
            a real server, or its reply. The default is everywhere. Use it to spare the code that
            sets a test up and checks its result.
        reorder_timers: Whether timers that are due together may fire in any order. If False, they
            fire in the order in which they were set.
        real_clocks: Whether the clocks start at the real time of this call, and never return the
            same reading twice.
        shutdown_after: The seconds, or a range of seconds, after which an ASGI app is shut down
            gracefully, as by SIGTERM. By default it is never shut down.
        allows: The words that accept doubts about this program, such as `"process-pools"`. With
            `"raises:ConnectionError"`, such an exception may end its tasks and threads. See
            `happysim guide doubts`.

    Raises:
        ProtocolError: If the name, the target or an option is invalid.
    """
    where = f"program {name}"
    if not isinstance(name, str) or not name or not name.isprintable() or set(name) & set(" |~"):
        raise ProtocolError(
            f'program({name!r}, ...): the first argument is its name, a single word such as "shop"'
        )
    target = _imported(target, where) if isinstance(target, str) else target
    main = _main_of(target, arguments, where)
    _reject_green_threads(where)
    given = {CUTS: cuts, PREEMPTIONS: preemptions, BETWEEN_CALLBACKS: between_callbacks}
    left_out = frozenset(option for option in FINER_OPTIONS if given.get(option) is None)
    cuts = 0 if cuts is None else cuts
    preemptions = 0 if preemptions is None else preemptions
    counts = {"cancels": cancels, "cuts": cuts, "overlaps": overlaps, "window": window}
    counts |= {"preemptions": preemptions, "horizon": horizon}
    for option, value in counts.items():
        if (type(value) is not int or value < 0) and (option, value) != ("overlaps", math.inf):
            raise ProtocolError(f"{where}: {option}={value!r}; expected an integer of at least 0")
    flags = {
        "daemon": daemon,
        "reorder_timers": reorder_timers,
        "real_clocks": real_clocks,
        "between_callbacks": between_callbacks,
    }
    for option, flag in flags.items():
        if flag not in (True, False, None):
            raise ProtocolError(f"{where}: {option}={flag!r}; expected True or False")
    if horizon != DEFAULT_HORIZON and not daemon:
        raise ProtocolError(f"{where}: horizon= only applies to a daemon; add daemon=True")
    for option, names in ("cancellable", cancellable), ("droppable", droppable):
        if isinstance(names, str) or not all(type(each) is str for each in names):
            raise ProtocolError(f'{where}: {option}={names!r}; expected a list, such as ["fetch"]')
    least, most = (round(each * US_PER_S) for each in seconds_pair(latency, f"{where}, latency"))
    slow = slow if isinstance(slow, Mapping) else {EVERYWHERE: slow} if slow else {}
    longer = {
        key: round(seconds_pair(each, f"{where}, slow")[1] * US_PER_S) for key, each in slow.items()
    }
    with patched():
        register_all_rules()
        install_shims()
        install_file_shims()
    # Plain data is copied, and its sets get an order. Other objects are isolated as globals are.
    with suppress(FreezeError):
        arguments = thaw(freeze(arguments))
    is_app = main is asgi.serve
    if shutdown_after is not None and not is_app:
        raise ProtocolError(f"{where}: shutdown_after= only applies to an ASGI app; remove it")
    made = Program(name)
    vars(made)["happysim_config"] = ProgramConfig(
        name,
        target,
        main,
        (target, *_shutdown(shutdown_after, where))
        if is_app
        else tuple(map(intercepted, arguments)),
        is_app,
        (least, most),
        longer,
        cancels,
        cuts,
        overlaps,
        window,
        "" if folder is None else os.path.abspath(folder),  # noqa: PTH100 - it follows no link
        daemon,
        Ownership.of(sys._getframe(1).f_globals.get("__name__"), *_definitions(target)),
        is_plain=not inspect.iscoroutinefunction(main),
        horizon=Horizon(horizon),
        preemptions=preemptions,
        between_callbacks=bool(between_callbacks),
        left_out=left_out,
        cancellable=tuple(cancellable),
        droppable=tuple(droppable),
        reorders_timers=reorder_timers,
        real_clocks=sandboxed(None, _real_clocks) if real_clocks else None,
        allows=_waivers(allows, where),
    )
    return made


def _waivers(allows: str | Sequence[str], where: str) -> frozenset[str]:
    words = allows if isinstance(allows, list | tuple | set | frozenset) else [allows]
    for word in words:
        if not accepts_a_doubt(word):
            raise ProtocolError(
                f"{where}: allows={word!r} accepts no doubt; `happysim guide doubts` lists the "
                "words, and a kind of side effect belongs in World.of(allows=...)"
            )
    return frozenset(map(str, words))


def _reject_green_threads(where: str) -> None:
    for module, patched_names in (
        ("gevent.monkey", "saved"),
        ("eventlet.patcher", "already_patched"),
    ):
        if getattr(sys.modules.get(module), patched_names, None):
            raise ProtocolError(
                f"{where}: {module} has replaced the sockets and threads of this process; make "
                "that call do nothing before you import your code, and it runs on plain threads"
            )


def _shutdown(after: float | tuple[float, float] | None, where: str) -> list[tuple[int, ...]]:
    """Convert `shutdown_after` to extra arguments for `asgi.serve`: a range in µs, or none.

    `where` names the program in an error message.
    """
    if after is None:
        return []
    pair = seconds_pair(after, f"{where}, shutdown_after")
    return [tuple(round(each * US_PER_S) for each in pair)]


def _real_clocks() -> RealClocks:
    """Return the real time, rounded up to a millisecond."""
    readings = time.time_ns(), time.monotonic_ns()  # noqa: TID251 - the user has asked for it
    return RealClocks(*(each + -each % 10**6 for each in readings))


def _definitions(target: Any) -> list[Any]:
    """Return objects or module names whose packages define `target`, and so are the user's."""
    if inspect.isroutine(target) or isinstance(target, partial) or _is_local(type(target)):
        return [target]
    # An app's class belongs to its framework, so look at its routes and at the modules that hold
    # it.
    routes = dict_of(dict_of(target).get("router")).get("routes", ())
    endpoints = [each.endpoint for each in routes if hasattr(each, "endpoint")]
    if any(map(_is_local, endpoints)):
        return []
    modules = list(sys.modules.items())
    homes = [
        name
        for name, module in modules
        if any(map(is_, [*dict_of(module).values()], repeat(target)))
    ]
    others = (getattr(each, "__module__", "") for each in (type(target), *endpoints))
    return homes or [*filter(is_isolated, others)]


def _is_local(definition: Any) -> bool:
    return Ownership().of_module(getattr(definition, "__module__", "builtins")) is Owner.USER


def _imported(name: str, where: str) -> Any:
    try:
        return pkgutil.resolve_name(name)
    except (ImportError, AttributeError, ValueError) as error:
        raise ProtocolError(
            f'{where}: {name!r} was not found ({error}); write "module:name", as in "shop:app"'
        ) from None


def _is_app(target: Any) -> bool:
    if inspect.isroutine(target):
        return list(signature(target).parameters) == ["scope", "receive", "send"]
    is_async = callable(target) and inspect.iscoroutinefunction(type(target).__call__)
    return is_async and len(signature(target).parameters) == 3


def _main_of(target: Any, arguments: tuple[Any, ...], where: str) -> Any:
    is_async = inspect.iscoroutinefunction(target)
    if not arguments and (is_async or not inspect.isroutine(target)) and _is_app(target):
        asgi.parser()
        return asgi.serve
    is_function = is_async or inspect.isroutine(target) or isinstance(target, partial)
    main: Any = target if is_function else getattr(target, "run", None)
    is_generator = inspect.isgeneratorfunction(main) or inspect.isasyncgenfunction(main)
    if not callable(main) or is_generator:
        if inspect.iscoroutine(target):
            target.close()
        raise ProtocolError(
            f"{where}: {target!r} is not a function, an ASGI app or an object with a `run` "
            "method; pass it without calling it: program(name, function, *arguments)"
        )
    try:
        with suppress(ValueError):  # Some functions in C have no signature.
            signature(main, follow_wrapped=False).bind(*arguments)
    except TypeError as error:
        raise ProtocolError(
            f"{where}: {error}; write program(name, function, *arguments)"
        ) from None
    return main


async def recorded(operation: Any, call: Awaitable[_T]) -> _T:
    """Await `call`, record it in the client history, and return its result.

    `linearizable` and the other consistency checks read that history::

        value = await recorded(Read(), store.get())

    A call that raises stays indeterminate (`:info` in Jepsen), because it may still take effect.
    Outside a checked program, this only awaits `call`.

    Args:
        operation: The operation to record, such as `Write(1)`. It must be immutable.
        call: The awaitable that performs it. Its result must be immutable.
    """
    sandbox = here.sandbox
    if not isinstance(sandbox, ProgramSandbox):
        return await call
    name = sandbox.loop.config.name
    check_immutable(operation, f"program {name}: the operation")
    lanes = (name if n == 1 else f"{name}/{n}" for n in count(1))
    lane = next(each for each in lanes if each not in sandbox.calls)
    sandbox.calls.add(lane)
    sandbox.records.append(("invoke", lane, operation))
    try:
        result = await call
    except BaseException:
        sandbox.records.append(("abandon", lane, None))
        raise
    finally:
        sandbox.calls.discard(lane)
    check_immutable(result, f"program {name}: the result")
    sandbox.records.append(("complete", lane, result))
    return result
