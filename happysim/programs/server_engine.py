"""`Engine`: the interface that each kind of real server implements, such as Redis.

An engine is a deterministic state machine around one private server process. Its inputs are `send`,
`close` and `fire`, and each returns once the server is idle. `servers/machine.py` caches its
transitions, and goes back to an earlier state by `restore` and a replay.

Times are microseconds since 1970.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Hashable
from typing import Any, ClassVar, NamedTuple

from happysim.programs.errors import ProgramError
from happysim.programs.fidelity.behavior import Behavior
from happysim.programs.packets import End, Peers
from happysim.programs.scheduler import Variant

# The requests with which a client has set its connection up.
Handshake = tuple[bytes, ...]


class ServerError(ProgramError):
    """A real server is missing, does not start, or gets a request that cannot be checked."""


class Effect(NamedTuple):
    """The result of one input to a server: a request, a closed connection or an event.

    Attributes:
        replies: The bytes for each connection, without process ids and other values that differ
            between runs. Empty bytes mean that the server has closed the connection.
        reads_clock: Whether the result may depend on the time. An input first runs at the time of
            the previous one, and is repeated at the exact time only if this is true.
        draws: The number of its random outcomes. The input is repeated with each `Request.pick`
            below that.
        notes: Notes for the verdict, such as a source of randomness that was fixed.
        ticks: Whether it may have shown or stored the time to the microsecond. The next reading of
            any clock is then later. It implies `reads_clock`.
        variants: Its other outcomes. The input is repeated with each as `Request.variant`.
    """

    replies: tuple[tuple[End, bytes], ...] = ()
    reads_clock: bool = False
    draws: int = 1
    notes: tuple[str, ...] = ()
    ticks: bool = False
    variants: tuple[Variant, ...] = ()


class Request(NamedTuple):
    """A client's request to a real server: the bytes `data` on the connection `end`.

    If the connection is new, the requests in `handshake` are sent first to set it up.

    Attributes:
        pick: Selects one of the request's random outcomes: a number below `Effect.draws`.
        variant: The text of one of `Effect.variants`, or "" for the usual outcome.
        peers: The open connections of all programs, if `Engine.lists_peers` asks for them.
    """

    end: End
    handshake: Handshake
    data: bytes
    pick: int = 0
    variant: str = ""
    peers: Peers = ()


class Event(NamedTuple):
    """Something that the server does by itself, such as an expiry or the wake-up of a waiter.

    Attributes:
        text: Its name in traces.
        at: When it is due. None means at once, in any order with other events of this instant.
        key: Plain data by which `Engine.fire` knows it.
        is_passive: True if no client can be waiting for it. A run may end before it.
    """

    text: str
    at: int | None = None
    key: Hashable = None
    is_passive: bool = False


class Survey(NamedTuple):
    """A summary of an idle server's state: its identity, sessions and upcoming events.

    Attributes:
        identity: Equal for states with the same future at the same time, on every start. With None,
            the state is identified by its input history.
        sessions: The connections for which the server holds state. Closing another is not an event.
        events: The events that are due if no request comes.
        leases: Future times stored in its data. An injected client pause may last past these, as
            past the times of `events`.
        lines: Short facts, such as `total = 1`. A counterexample shows those that are new.
    """

    identity: bytes | None
    sessions: tuple[End, ...] = ()
    events: tuple[Event, ...] = ()
    leases: tuple[int, ...] = ()
    lines: tuple[str, ...] = ()


class Engine(ABC):
    """The interface to one private server process, such as Redis.

    The constructor starts the server and checks its virtual clock. It raises `ServerError` if
    either fails.
    """

    # The server's name, such as "Redis", and the function that declares it, such as "redis_server".
    title: ClassVar[str]
    function: ClassVar[str]
    # The environment variable with its URL, and that URL with `{name}` for the host.
    variable: ClassVar[str]
    url: ClassVar[str]
    port: ClassVar[int]
    # Each socket that one of these packages connects leads to the server, whatever its address.
    drivers: ClassVar[frozenset[str]]
    # Class attributes in which a driver keeps a connection, as "module:Class.name". Each run has
    # its own, although the rest of the driver's modules is not isolated.
    cached: ClassVar[tuple[str, ...]] = ()
    # How many connections a server with default settings accepts, and the approximation to note
    # beyond that.
    connection_limit: ClassVar[tuple[int, Behavior] | None] = None
    # How to install it, as a sentence.
    advice: ClassVar[str]

    # -- the protocol: pure functions --------------------------------------------------------------

    @classmethod
    @abstractmethod
    def find(cls) -> str | None:
        """Return the path of the server's executable, or None if it is not installed."""

    @classmethod
    @abstractmethod
    def split(cls, data: bytes, handshake: Handshake) -> int:
        """Return the length of the first request in `data`, or 0 if it is incomplete.

        A request is one step: other clients' requests may come between two of them.
        """

    @classmethod
    def subscribes(cls, request: bytes) -> bool:
        """Return whether the server may send data unasked after `request`."""
        return False

    @classmethod
    def lists_peers(cls, request: bytes) -> bool:
        """Return whether the reply to `request` may depend on which connections are open."""
        return False

    @classmethod
    def farewell(cls, error: str) -> bytes:
        """Return the bytes that report `error` to a client before its connection is closed."""
        return b""

    @classmethod
    def opens_session(cls, request: bytes) -> bool:
        """Return whether the server may hold state for a connection after answering `request`."""
        return True

    @classmethod
    @abstractmethod
    def describe(cls, request: bytes) -> str:
        """Return `request` as one line, for traces."""

    @classmethod
    def commands(cls, request: bytes) -> list[str]:
        """Return each command in `request`, for diagrams. Only long values may be shortened."""
        return [cls.describe(request)]

    @classmethod
    @abstractmethod
    def describe_reply(cls, reply: bytes) -> str:
        """Return `reply` as one line, for traces."""

    # -- the server --------------------------------------------------------------------------------

    @abstractmethod
    def greet(self, handshake: Handshake, request: bytes) -> bytes | None:
        """Return the reply to `request` if it sets up a new connection, and otherwise None.

        `handshake` has the connection's earlier setup requests. The reply is cached, and must
        neither depend on the server's state nor change it.
        """

    @abstractmethod
    def send(self, now: int, request: Request) -> Effect:
        """Run `request` at the time `now`, and return its effect once the server is idle."""

    @abstractmethod
    def close(self, now: int, end: End) -> Effect:
        """Close the connection `end`, which is one of `Survey.sessions`."""

    @abstractmethod
    def fire(self, now: int, event: Event) -> Effect:
        """Trigger `event`, one of `Survey.events`. It must not be listed afterwards."""

    @abstractmethod
    def survey(self) -> Survey:
        """Summarize the server's current state, without changing it. Replays skip this call."""

    @abstractmethod
    def save(self, is_initial: bool) -> object | None:
        """Return a snapshot of the current state, or None if it has to be rebuilt by a replay.

        It is called after each `survey` of a new state. `is_initial` is set after a setup, when
        even a slow snapshot is worth taking. Only this instance is given the snapshot again.
        """

    @abstractmethod
    def restore(self, now: int, snapshot: Any) -> None:
        """Drop all connections, and go to the state of `snapshot`. None is the empty server."""

    @abstractmethod
    def query(self, now: int, /, *arguments: Any, **options: Any) -> Any:
        """Answer `world[name].query(...)`. The state is restored afterwards, so it may change."""

    @abstractmethod
    def stop(self) -> None:
        """Stop the server and remove its files."""
