"""The description of a sans-I/O object that `connect` takes, and the checks of that description."""

from __future__ import annotations

import enum
import inspect
from collections.abc import Callable
from dataclasses import dataclass
from functools import lru_cache
from operator import attrgetter
from types import FunctionType, MethodType
from typing import Any

from happysim.errors import HappysimError, ProtocolError
from happysim.model.host import Delay, seconds_pair
from happysim.sandbox.annotations import signature

# The dotted name of a method or an attribute, or a function whose first parameter is the object.
Member = str | Callable[..., Any]
_PARAMETERS = ("name", "peers", "servers", "saved", "send", "broadcast", "sync")
# With a default, one of these may be an unrelated option of the object, so it keeps that.
_UNLESS_DEFAULT = ("disconnect", "schedule", "cancel")
_NAMES_OF_MESSAGES = ("m", "msg", "message", "packet", "payload", "data", "request", "rpc")
_POSITIONAL = (inspect.Parameter.POSITIONAL_ONLY, inspect.Parameter.POSITIONAL_OR_KEYWORD)
PASS_RECEIVE = "pass receive=, the method that takes a message"


class Problems:
    """Collects the errors of its `with` blocks, so that one error can list them all."""

    def __init__(self) -> None:
        self.errors: list[HappysimError] = []

    def __enter__(self) -> None:
        pass

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> bool:
        if isinstance(error, HappysimError) and all(str(e) != str(error) for e in self.errors):
            self.errors.append(error)
        return isinstance(error, HappysimError)

    def raise_any(self) -> None:
        """Raise the only error, or one of the class of the first that lists them all."""
        if len(self.errors) > 1:
            texts = (str(each).replace("\n", "\n  ") for each in self.errors)
            raise type(self.errors[0])("\n- ".join([f"{len(self.errors)} problems:", *texts]))
        for only in self.errors:
            raise only


class Everyone(enum.Enum):
    """The destination of a broadcast: `PEERS` is the other servers, and `ALL` adds the sender."""

    PEERS = "peers"
    ALL = "all"


PEERS, ALL = Everyone.PEERS, Everyone.ALL


@dataclass(frozen=True)
class Timeout:
    """A timer that the caller of a sans-I/O object owns, for `timeouts=` of `connect`.

    Attributes:
        call: The name of the method to call when it fires, or a function of the object.
        when: A function of the object. The timer runs only while that returns a true value.
        seconds: Its period, or a `(low, high)` range. A search can fire it at any step.
        name: Its name in diagrams and traces, an identifier. By default that of the method or
            function; lambdas are `timeout`, `timeout_2` and so on.
    """

    call: Member
    when: Callable[[Any], object] | None = None
    seconds: Delay = (1.0, 2.0)
    name: str | None = None


class Tick(Timeout):
    """The timer of `tick=`. The user has not declared its jitter, so a timing has none."""


@dataclass(frozen=True, eq=False)
class Connection:
    """The arguments of `connect`.

    `parameters` has the parameters of `construct`, each with the name of the value that it gets.
    `timers` has the timeouts and the tick by name, each with the seconds that pass when it fires.
    """

    construct: Callable[..., Any]
    parameters: tuple[tuple[inspect.Parameter, str], ...]
    receive: Member | None
    outbox: Member | None
    returns: bool | Callable[[Any], Any]
    route: Member | Everyone | None
    timers: dict[str, tuple[Timeout, float]]
    durable: Member | tuple[str, ...] | None
    sync: str | None
    ids: Callable[[int], Any] | None
    start: Member | None
    after: Member | None
    disconnected: Member | None = None
    connections: bool = False

    def check(self, problems: Problems) -> None:
        """Raise `ProtocolError` for the invalid arguments, and for the earlier `problems`."""
        for option in ("receive", "outbox", "start", "after", "route", "disconnected"):
            with problems:
                if not (option == "route" and isinstance(self.route, Everyone)):
                    _check_member(option, getattr(self, option))
        with problems:
            if not (type(self.returns) is bool or callable(self.returns)):
                raise _bad("returns", self.returns, "pass True, or a function of a call's result")
        with problems:
            if not (self.ids is None or callable(self.ids)):
                raise _bad("ids", self.ids, "pass a function of a server's index, such as `int`")
        with problems:
            if type(self.connections) is not bool:
                raise _bad("connections", self.connections, "pass True or False")
        with problems:
            if self.takes("cancel") and not self.has_schedule:
                raise ProtocolError(
                    "connect: `cancel` takes a handle from `schedule`; give the constructor a "
                    "parameter `schedule` too, without a default"
                )
        with problems:
            self._check_storage()
        problems.raise_any()

    def _check_storage(self) -> None:
        durable = self.durable
        if isinstance(durable, tuple):
            if not (durable and all(map(_is_path, durable))):
                raise _bad("durable", list(durable), "list the names of attributes")
        elif durable is not None:
            _check_member("durable", durable)
            if not self.takes("saved"):
                raise ProtocolError(
                    "connect: a restart cannot pass on what durable= gives; give the constructor "
                    "a parameter `saved`, or list the attributes to assign after it, as in "
                    'durable=["term", "log"]'
                )
        elif self.takes("saved") or self.has_sync:
            raise ProtocolError(
                "connect: `saved` and `sync` need durable=, the part that survives a crash"
            )
        if not (self.sync is None or _is_path(self.sync)):
            raise _bad("sync", self.sync, 'pass the name of a method, such as "storage.flush"')

    def takes(self, value: str) -> bool:
        """Return whether the constructor has a parameter for `value`, such as "saved"."""
        return any(value == each for _, each in self.parameters)

    @property
    def has_sync(self) -> bool:
        """Whether the object syncs by itself, so that a crash can lose its other writes."""
        return self.sync is not None or self.takes("sync")

    @property
    def has_schedule(self) -> bool:
        """Whether the object sets its own timers, with the callback `schedule`."""
        return self.takes("schedule")

    @property
    def skips_time(self) -> bool:
        """Whether it has timers but no tick, so that its clock jumps from one to the next."""
        has_tick = any(isinstance(timeout, Tick) for timeout, _ in self.timers.values())
        return not has_tick and (bool(self.timers) or self.has_schedule)

    def functions(self) -> tuple[Any, ...]:
        """Return the user's functions among the arguments."""
        timed = [it for each, _ in self.timers.values() for it in (each.call, each.when)]
        return tuple(filter(callable, (*vars(self).values(), *timed)))

    def check_object(self, made: Any, has_peers: bool) -> None:
        """Raise `ProtocolError` for all that the new object `made` lacks, or needs for peers."""
        problems = Problems()
        with problems:
            if self.receive is not None:
                self.delivery(made, None, None)
            elif has_peers:
                raise ProtocolError(f"connect: the server has peers; {PASS_RECEIVE}")
        with problems:
            if self.disconnected is not None:
                self.notice(made, None, None)
        with problems:
            sends = self.outbox or self.returns or self.takes("send") or self.takes("broadcast")
            if has_peers and not sends:
                raise ProtocolError(
                    "connect: say how the object sends messages to its peers; pass outbox= or "
                    "returns=True, or give the constructor a parameter `send`. For a single server "
                    "in a suite, pass that nodes=1"
                )
        calls = [("start", self.start), ("after", self.after)]
        for name, (timeout, _) in self.timers.items():
            calls += [("tick" if name == "tick" else "timeouts", timeout.call)]
            calls += [("when", timeout.when)]
        for option, member in calls:
            with problems:
                if member is not None and (names := _required(option, made, member)):
                    raise _bad(
                        option,
                        member,
                        f"it takes the arguments {', '.join(names)}; pass a function of the object "
                        "alone, which supplies them",
                    )
        durable = self.durable if isinstance(self.durable, tuple) else (self.durable,)
        paths = [("outbox", self.outbox), ("sync", self.sync), *(("durable", e) for e in durable)]
        # The method `start` may still create these. Without a problem, their first use checks them.
        if problems.errors or self.start is None:
            for option, path in paths:
                with problems:
                    if isinstance(path, str):
                        attribute(option, made, path)
        problems.raise_any()

    def delivery(
        self, made: Any, sender: Any, message: Any, number: int | None = None
    ) -> tuple[Any, ...]:
        """Return the arguments that `receive` takes after the object `made`.

        `number` is that of the message's connection on `tcp()`.
        """
        assert self.receive is not None
        names = _required("receive", made, self.receive)
        if self.connections:
            if len(names) != 3 or names[0] in _NAMES_OF_MESSAGES or names[2] in _NAMES_OF_MESSAGES:
                raise _bad(
                    "receive",
                    self.receive,
                    "with connections=True it must take a sender, a message and a connection; "
                    "write receive=lambda impl, sender, message, connection: ...",
                )
            return sender, message, number
        if len(names) == 1:
            return (message,)
        if len(names) == 2:
            return (message, sender) if names[0] in _NAMES_OF_MESSAGES else (sender, message)
        raise _bad(
            "receive",
            self.receive,
            "it must take a message, or a sender and a message; write "
            "receive=lambda impl, sender, message: ...",
        )

    def notice(self, made: Any, peer: Any, number: int | None) -> tuple[Any, ...]:
        """Return the arguments that `disconnected` takes after the object `made`."""
        assert self.disconnected is not None
        names = _required("disconnected", made, self.disconnected)
        values = {"connection": number} if self.connections else {}
        if not names or not values.keys() >= set(names[1:]):
            raise _bad(
                "disconnected",
                self.disconnected,
                "it must take a peer, and with connections=True may then take "
                "`connection`; write disconnected=lambda impl, peer: ...",
            )
        return peer, *(values[name] for name in names[1:])


def parameters_of(construct: Any, problems: Problems) -> tuple[tuple[inspect.Parameter, str], ...]:
    """Return each parameter of `construct` that gets a value, with the name of that value."""
    remedy = "write connect(lambda name, peers: YourClass(...), ...)"
    try:
        declared = signature(construct).parameters.values()
    except (TypeError, ValueError):
        raise ProtocolError(f"connect({construct!r:.60}): not a constructor; {remedy}") from None
    found, unknown = [], []
    for at, each in enumerate(declared):
        if each.kind in (each.VAR_POSITIONAL, each.VAR_KEYWORD):
            continue
        if each.name in _PARAMETERS or at == 0:
            found.append((each, each.name if each.name in _PARAMETERS else "name"))
        elif each.default is each.empty and each.name in _UNLESS_DEFAULT:
            found.append((each, each.name))
        elif each.default is each.empty:
            unknown.append(f"`{each.name}`")
    with problems:
        if unknown:
            noun = "parameters" if len(unknown) > 1 else "parameter"
            raise ProtocolError(
                f"connect: no value for the constructor's {noun} "
                f"{', '.join(unknown)}; {remedy}, with any of the parameters "
                f"{', '.join(_PARAMETERS + _UNLESS_DEFAULT)}"
            )
    return tuple(found)


def timers_of(
    timeouts: Any, tick: Any, seconds: Any, problems: Problems
) -> dict[str, tuple[Timeout, float]]:
    """Return `Connection.timers` for these arguments of `connect`. Errors go to `problems`."""
    found: dict[str, tuple[Timeout, float]] = {}
    with problems:
        if not (isinstance(seconds, int | float) and 0 < seconds < float("inf")):
            raise _bad("seconds", seconds, "give the positive number of seconds between two ticks")
        if tick is not None:
            _check_member("tick", tick)
            # Servers that tick in lockstep would split the vote forever.
            found["tick"] = Tick(tick, None, (0.8 * seconds, 1.2 * seconds)), float(seconds)
    for each in timeouts if isinstance(timeouts, list | tuple) else [timeouts]:
        timeout = each if isinstance(each, Timeout) else Timeout(each)
        with problems:
            _check_member("timeouts", timeout.call or "")
            if not (timeout.when is None or callable(timeout.when)):
                raise _bad("timeouts", timeout, "its `when` must be a function of the object")
            name = _name_of(timeout)
            if timeout.name and name in found:
                remedy = f"another timer is named {name}; choose another name"
                raise _bad("timeouts", timeout, remedy)
            if name in found:
                name += f"_{len(found) + 1}"
            longest = seconds_pair(timeout.seconds, "connect: Timeout")[1]
            found[name] = timeout, longest if tick is None else 0.0
    return found


def _name_of(timeout: Timeout) -> str:
    if timeout.name is not None:
        if not (isinstance(timeout.name, str) and timeout.name.isidentifier()):
            raise _bad("timeouts", timeout, 'its `name` must be an identifier, such as "election"')
        return timeout.name
    if isinstance(timeout.call, str):
        return timeout.call
    name = getattr(timeout.call, "__name__", "")
    return name if name.isidentifier() else "timeout"


def _is_path(value: Any) -> bool:
    return isinstance(value, str) and all(map(str.isidentifier, value.split(".")))


def _check_member(option: str, value: Any) -> None:
    if not (value is None or _is_path(value) or callable(value)):
        raise _bad(option, value, "pass the name of a method or an attribute, or a function")


def _bad(option: str, value: Any, remedy: str) -> ProtocolError:
    shown = value.__name__ if isinstance(value, FunctionType) else f"{value!r:.60}"
    return ProtocolError(f"connect({option}={shown}): {remedy}")


def attribute(option: str, made: Any, path: str) -> Any:
    """Return the attribute of `made` at the dotted `path`, which was passed as `option`."""
    for name in path.split("."):
        try:
            made = getattr(made, name)
        except AttributeError as error:
            if error.obj is not made or error.name != name:
                raise
            known = ", ".join(each for each in dir(made) if not each.startswith("_")) or "none"
            problem = f"{type(made).__name__} has no attribute `{name}`; it has {known}"
            raise _bad(option, path, problem) from None
    return made


def invoke(made: Any, member: Member, *arguments: Any) -> Any:
    """Call `member` of the object `made` with `arguments`."""
    if isinstance(member, str):
        return attrgetter(member)(made)(*arguments)
    return member(made, *arguments)


def _required(option: str, made: Any, member: Member) -> tuple[str, ...]:
    """Return the names of the arguments that `member` of `made` needs, apart from the object."""
    function, bound = (attribute(option, made, member), 0) if type(member) is str else (member, 1)
    if not callable(function):
        raise _bad(option, member, f"this is a {type(function).__name__}; name a method")
    if type(function) is MethodType:
        function, bound = function.__func__, bound + 1
    is_shared = type(function) is FunctionType
    return (_cached_positional if is_shared else _positional)(function)[bound:]


def _positional(function: Any) -> tuple[str, ...]:
    try:
        declared = signature(function).parameters.values()
    except ValueError:  # Some built-in callables have no signature.
        return ()
    return tuple(e.name for e in declared if e.kind in _POSITIONAL and e.default is e.empty)


_cached_positional = lru_cache(maxsize=256)(_positional)
