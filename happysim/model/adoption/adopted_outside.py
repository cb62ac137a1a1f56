"""The virtual clock and randomness of an adopted object, during one call."""

from __future__ import annotations

import random  # noqa: TID251 - seeded, so it repeats
import sys
import threading
from collections.abc import Callable, Hashable, Iterable, Sequence, Sized
from contextlib import suppress
from functools import cached_property
from itertools import islice
from traceback import walk_stack
from types import FrameType
from typing import Any, ClassVar, NamedTuple

from happysim.content.describe import digest
from happysim.content.snapshots.snapshot import Snapshot
from happysim.errors import DeterminismError, FreezeError, ProtocolError, SearchRestart
from happysim.model.adoption import unique_ids
from happysim.model.adoption.adopted_polling import READINGS_MAX, Polling
from happysim.model.adoption.seeded_hashes import has_seeded_hash
from happysim.model.adoption.set_orders import (
    ELEMENTS_MAX,
    Order,
    ignores_order,
    is_checked_code,
    is_reversed_at,
    order_of,
    sees_order,
)
from happysim.model.host import Host
from happysim.model.latency import NS_PER_S
from happysim.model.note import MAY_ACCUSE, Note, assumption, doubt, unexplored
from happysim.model.program_form import DRAWS, FINER_STEPS, SET_ORDERS, Untried
from happysim.model.site import OLD_CLOCKS, Site
from happysim.sandbox.intercept import InterceptedCall, Sandbox, here, sandboxed
from happysim.sandbox.output import Output, mute_streams
from happysim.sandbox.rejecting_sandbox import RejectingSandbox, how_to_allow, is_free
from happysim.sandbox.virtual_system import (
    FIRST_PID,
    OUTCOMES_MAX,
    UPTIME_NS,
    WALL_START_NS,
    VirtualSystem,
)

WORLD_OR_SUITE = "World.of or the suite"
CLOCK_ASSUMED = assumption("the clocks of adopted objects moved only when a handler advanced them")
CONNECTED_CLOCK_ASSUMED = assumption(
    "each connected object read its own clock, so the clocks can drift apart without a bound",
    "each connected object has its own clock, with any drift",
)
# These join the two above if nothing can advance that clock.
STOPPED_CLOCK = doubt(
    unexplored("an adopted object read a clock that nothing advances, so no deadline passes"),
    "pass timing= to World.of, or call adopt.advance(field, seconds) from a timer",
    waiver="time",
)
STOPPED_CONNECTED_CLOCK = doubt(
    unexplored("a connected object read a clock that nothing advances, so no deadline passes"),
    "pass tick= to connect, or timing= to World.of",
    waiver="time",
    place=WORLD_OR_SUITE,
)
SLEEP_ASSUMED = doubt(
    unexplored("no message arrived during the time.sleep() of an adopted object"),
    "if it waits for a reply there, check it with program(...)",
    waiver="sleep",
    place=WORLD_OR_SUITE,
)
# A violation can be due to these, as when a lease outlasts an election.
CLOCKS_ASSUMED = (CLOCK_ASSUMED, CONNECTED_CLOCK_ASSUMED, SLEEP_ASSUMED)
LOOP_ADVICE = (
    "no event loop runs for the object, and only `loop.time()` works. In a subclass, override the "
    "method that starts the timer or the task, and name the code to run in timeouts= or tick= of "
    "happysim.sans_io.connect"
)
RANDOMNESS_ASSUMED = unexplored(
    "only one outcome was tried for some random draws of adopted objects"
)
UNTRIED_DRAWS = unexplored(
    "only one outcome was tried for the large random draws of adopted objects",
    detail=Untried(DRAWS),
)
FEW_ID_VALUES = unexplored(
    "an adopted object may use a random id for more than its identity, and few values were tried"
)
SET_ORDER_ASSUMED = assumption(
    "only one iteration order was tried for the sets of adopted objects", "one order of sets"
)
UNTRIED_ORDERS = assumption(
    "only one iteration order was tried for the sets of adopted objects that Python does not sort",
    "one order of sets",
    detail=Untried(SET_ORDERS),
)
ONE_TEXT_HASH = unexplored(
    "`hash` of a string had one value in an adopted object, but differs between processes"
)
PID_ASSUMED = doubt(
    unexplored("all adopted objects had the same process id", detail=MAY_ACCUSE),
    "pass each an id of its own",
    waiver="one-pid",
    place=WORLD_OR_SUITE,
)
# A search of the stack for the handler skips their frames, because reading a frame is slow.
PROXY_MODULES = frozenset(
    {
        "happysim.model.adoption.adopted",
        "happysim.model.adoption.adopted_originals",
        "happysim.model.adoption.adopted_sharing",
        "happysim.model.adoption.adopted_state",
    }
)
_MUTED = Output()
# The values of a large draw in a second search, and how many draws of one call get them.
NAMED_DRAWS = "least", "middle", "greatest"
_NAMED_DRAWS_MAX = 4
# Such a value is moved by less than this part of the outcomes, and less than this many. Code may
# use a draw as an id, so two of them must rarely be equal.
_SHIFT_PART = 1 << 12
_SHIFT_MAX = 1 << 24
# This many bytes of the system's entropy serve as an id, as in a UUID. `SystemRandom` takes fewer
# for a float or a choice.
_TOKEN_BYTES_MIN = 8
# More than the frames between a draw of `SystemRandom` and our `entropy`.
_FRAMES_OF_DRAW = 12
# One with this many outcomes, or more, may be one of the many characters of a token.
_DIGITS = 10
# The least number of slots in the table of a set.
_SET_SLOTS_MIN = 8
# Among the recorded draws of a call: its sets had the reverse order.
_REVERSED = -1
# The least that both `datetime` and the float of `time.time()` can show.
MOMENT_NS = 1000


def _outcomes_of_secret_draw() -> int:
    """Return the number of outcomes of the `SystemRandom.choice` or the like in progress, or 0.

    It draws bits again and again until they are below that number, which a search cannot exhaust.
    """
    for frame, _ in islice(walk_stack(sys._getframe()), _FRAMES_OF_DRAW):
        if frame.f_code is vars(random.Random)["_randbelow_with_getrandbits"].__code__:
            return int(frame.f_locals["n"])
    return 0


class ClockWasRead(SearchRestart):
    """A connected object has read its clock, after a search had stopped such a clock."""


class _Stopped(threading.local):
    # Whether a search wants unread clocks to stand still, and whether a tick was left out for that.
    is_wanted = has_skipped = False


STOPPED = _Stopped()


class Outside(NamedTuple):
    """The virtual clock and randomness of an adopted object, kept from one call to the next.

    `draws` counts the random draws that got one fixed outcome instead of being explored.
    """

    now_ns: int = 0
    draws: int = 0
    # The generator behind the functions of `random`, once the object has seeded it.
    seeded: Snapshot | None = None
    # Whether it has read its node's clock under a timing. `now_ns` is then only a lower bound.
    is_timed: bool = False
    # The orders that its sets with those elements keep; see `kept_orders.py`.
    orders: tuple[tuple[Any, ...], ...] = ()

    def __repr__(self) -> str:
        """Leave out empty `orders`, because the digests in saved traces include this text."""
        fields = [*self._asdict().items()][: None if self.orders else -1]
        return f"Outside({', '.join(f'{name}={value!r}' for name, value in fields)})"


class AdoptedSandbox(VirtualSystem, Sandbox):
    """Emulates clocks and randomness for one call, and leaves the rest to the handler's sandbox.

    `drawn` records the outcomes of its draws. To replay a call, pass them as `repeated`. `seed`
    distinguishes objects that draw before they belong to a node. `readings` records the host's
    clocks by name, each read once. To replay a call, or to ignore the host's clocks, pass them too.
    """

    has_read_clock = False
    # The notes on what the call has seen of the hash seed and of random ids.
    notes: frozenset[Note] = frozenset()
    # The elements of the small built-in sets of strings whose order it has seen.
    seen_sets: frozenset[frozenset[Any]] = frozenset()
    # How many of the call's draws were tokens, whose one value does not prevent a proof.
    tokens = 0
    # Whether `connect` makes the call, and an error to raise even if the object has caught it.
    is_connected = False
    rejected: Exception | None = None
    # The object, unless the call creates it, and what a connected one has sent and synced so far.
    target: tuple[Any, ...] = ()
    effects: Sized = ()
    # See `Snapshot.of`. It applies to what a connected object sends and saves.
    interns = True
    # Returns the site of the node, if a guard or a property makes the call.
    site_of_reader: Callable[[], Site | None] = staticmethod(lambda: None)
    # Returns the time at which the call has begun, when it first reads the object's own clock.
    pick_time: Callable[[], int] | None = None
    _readings = _named_draws = 0
    # By kind of rejected call. The object has no host, so the advice for handlers would not help.
    _ADVICE: ClassVar[dict[str, str]] = {
        "time": "an adopted object can read the clocks of `time` and `datetime`",
        "chance": "an adopted object can use `random`, `secrets` and `uuid.uuid4`",
        "files": "give the adopted object a storage in memory, and name that as durable= of "
        "happysim.sans_io.connect",
        "network": "replace the adopted object's transport by one that appends to a list, or that "
        "calls the callback `send` of happysim.sans_io.connect",
        "processes": "pass the value to the adopted object's constructor",
        "threads": "create the adopted object without its thread, and do that work from a timer, "
        "such as tick= or timeouts= of happysim.sans_io.connect",
        "state": "open that database in the adopted object's constructor",
    }
    copies_iterators = True

    def __init__(
        self,
        outside: Outside,
        seed: object = "",
        repeated: Iterable[int] | None = None,
        readings: Iterable[tuple[str, int]] | None = None,
    ) -> None:
        self.now_ns = outside.now_ns
        self.draws = outside.draws
        self.before = outside
        self.readings, self._asks_host = dict(readings or ()), readings is None
        self.seeded = outside.seeded.copy() if outside.seeded else None
        self.drawn: list[int] = []
        self._seed, self._outer = seed, here.sandbox
        recorded = tuple(repeated or ())
        self._was_reversed = _REVERSED in recorded
        self._replayed = None if repeated is None else filter(_REVERSED.__ne__, recorded)
        self.is_replayed = repeated is not None
        mute_streams(())

    @property
    def output(self) -> Output | None:
        """Where prints and logs go: nowhere, unless the call is on a real node or outside a run.

        A report repeats the steps of a counterexample, and shows what they write.
        """
        host = self._host
        is_shown = self._outer is None if host is None else host._is_real
        return None if is_shown and self._replayed is None else _MUTED

    @property
    def outside(self) -> Outside:
        """The virtual clock and randomness that the object's next call starts with."""
        seeded = Snapshot.of(self.seeded) if self.seeded else None
        now, is_timed = self.now_ns, self.before.is_timed
        if self.readings:
            slept = now - self.before.now_ns
            is_timed = self._host is not None and self._host._site.has_timing
            if slept or not is_timed:
                now = [*self.readings.values()][-1] + slept + (0 if is_timed else MOMENT_NS)
        return tuple.__new__(Outside, (now, self.draws, seeded, is_timed, self.before.orders))

    @property
    def monotonic_start_ns(self) -> int:  # type: ignore[override]
        """See `VirtualSystem`. It is far from the wall clock's, as on a real machine."""
        is_old = self._host._site.has_old_clocks if self._host else OLD_CLOCKS.get()
        return WALL_START_NS if is_old else UPTIME_NS

    @property
    def host_ahead_ns(self) -> int:
        """How far the host's clock that the call has read is ahead of `now_ns`, or else 0."""
        return next(iter(self.readings.values()), self.before.now_ns) - self.before.now_ns

    @cached_property
    def _host(self) -> Host | None:
        """The `Host` of the calling handler, or None outside a handler.

        It is found on the stack, so steps without adopted objects pay nothing.
        """
        frame: FrameType | None = sys._getframe(1)
        while frame is not None and frame.f_code is not sandboxed.__code__:
            frame = frame.f_back
        while frame is not None:
            code, is_ours = frame.f_code, frame.f_globals.get("__name__") in PROXY_MODULES
            if not is_ours:
                for name in code.co_varnames[: code.co_argcount]:
                    value = frame.f_locals.get(name)
                    if isinstance(value, Host) and not value._closed:
                        return value
            frame = frame.f_back
        return None

    @cached_property
    def _site(self) -> Site | None:
        """The site of the object's node, in a handler, a guard or a property."""
        return self.site_of_reader() if self._host is None else self._host._site

    @property
    def _is_of_node(self) -> bool:
        """True if a node of a world makes the call, and not a replica of the suite for CRDTs."""
        return self._host is not None and bool(self._host._site.receivers)

    def permit(self, reach: InterceptedCall) -> None:
        try:
            if self._outer is not None:
                self._outer.permit(reach)
        except DeterminismError:
            if (loop := _new_event_loop()) is not None:
                loop._closed = True  # Or else its `__del__` fails on the missing sockets.
            raise

    @property
    def guards_files(self) -> bool:
        if isinstance(self._outer, RejectingSandbox) and not self._outer.guards_files:
            return False
        return self.output is not None

    @property
    def rejects_waits(self) -> bool:
        return self._outer is not None and self._outer.rejects_waits

    def block(self, wait: str) -> None:
        if self._outer is not None:
            self._outer.block(wait)

    def reverses(self, elements: Iterable[object], caller: FrameType) -> bool:
        # A repeated call has been noted before, and a value has no host to search the stack for.
        if not self._asks_host:
            return self._was_reversed and not ignores_order(caller) and has_seeded_hash(elements)
        site = self._site
        if site is None or ignores_order(caller):
            return False
        elements = list(elements)
        if not site.receivers or _iterates_sorted(elements):
            site.assumed.add(SET_ORDER_ASSUMED)
            return False
        if SET_ORDERS not in site.finer_options:
            site.assumed.add(UNTRIED_ORDERS)
            return False
        is_reversed = has_seeded_hash(elements) and is_reversed_at(site)
        if is_reversed and _REVERSED not in self.drawn:
            self.drawn.append(_REVERSED)
        return is_reversed

    def set_order(self, elements: list[Any], caller: FrameType) -> list[Any]:
        usual = super().set_order(elements, caller)
        if self.before.orders and type(elements[0]) in (str, bytes):
            for order in self.before.orders:
                if len(order) == len(elements) and all(element in order for element in elements):
                    return list(order)
        return usual

    def see_set_order(
        self, elements: Iterable[object], caller: FrameType, *, is_subclass: bool
    ) -> None:
        if not self._asks_host:
            return
        first = [*islice(elements, ELEMENTS_MAX)]
        # A stored one loses the order of insertion, which decides between colliding numbers.
        is_fixed = _iterates_sorted(first) if is_subclass else order_of(first) is Order.FIXED
        if not is_fixed and sees_order(caller, first):
            if all(type(element) in (str, bytes) for element in first):
                self.seen_sets |= {frozenset(first)}
            self._note_hash_seed()

    def see_text_hash(self, caller: FrameType) -> None:
        if self._asks_host and ONE_TEXT_HASH not in self.notes and is_checked_code(caller):
            self.notes |= {ONE_TEXT_HASH}
            if self._site is not None:
                self._site.assumed.add(ONE_TEXT_HASH)
            self._note_hash_seed()

    def _note_hash_seed(self) -> None:
        """Make the result a sample, because the call has seen what follows the hash seed."""
        self.notes |= {UNTRIED_ORDERS}
        site = self._site
        if site is None:
            return
        if not site.receivers:
            site.assumed.add(SET_ORDER_ASSUMED)
        elif SET_ORDERS not in site.finer_options:
            site.assumed.add(UNTRIED_ORDERS)

    @cached_property
    def _polling(self) -> Polling:
        return Polling(self._progress)

    def _progress(self) -> Hashable:
        with suppress(FreezeError):  # That is reported after the call, if it lasts.
            return Snapshot.of(self.target).tree, len(self.effects)
        return object()

    def advice(self, reach: InterceptedCall) -> str:
        """Return the advice for the rejected call `reach`."""
        if reach.kind == "network" and _new_event_loop() is not None:
            return LOOP_ADVICE
        return self._ADVICE[reach.kind] + ("" if self.is_connected else how_to_allow(reach))

    def answer(
        self, reach: InterceptedCall, real: Callable[..., Any], *args: Any, **kwargs: Any
    ) -> Any:
        # The caller is two frames up, above the interceptor.
        caller = sys._getframe(2)
        if is_free(caller):
            return real(*args, **kwargs)
        if reach.name == "time.sleep":
            self._readings = 0
            if self._polling.is_shown_by_sleep(caller):
                self.block("a loop around time.sleep")
        elif reach.kind == "time":
            self._readings += 1
            if self._readings > READINGS_MAX:
                self.block(f"a loop around {reach.name}")
        found = NotImplemented
        if not (reach.kind == "chance" and self._host is not None and self._host._is_real):
            found = self.emulate(reach, real, caller, args, kwargs)
        if found is NotImplemented:
            return super().answer(reach, real, *args, **kwargs)
        if reach.kind == "chance" and self.seeded is not None:
            self._assume(RANDOMNESS_ASSUMED)
        return found

    def elapsed_ns(self, caller: FrameType) -> int:
        return self._read("now")

    def wall_elapsed_ns(self, caller: FrameType) -> int:
        return self._read("wall_time")

    def _read(self, clock: str) -> int:
        """Return the host's `clock` plus this call's sleeps, or else the object's own clock."""
        if self._asks_host and clock not in self.readings:
            try:
                self._ask_host(clock)
            except ProtocolError as error:
                self.rejected = error
                raise
        if clock in self.readings:
            return self.readings[clock] + self.now_ns - self.before.now_ns
        self._assume(CONNECTED_CLOCK_ASSUMED if self.is_connected else CLOCK_ASSUMED)
        if self.pick_time is not None and not self.has_read_clock:
            began_ns = self.pick_time()
            self.now_ns += began_ns - self.before.now_ns
            self.before = self.before._replace(now_ns=began_ns)
        self.has_read_clock = True
        return self.now_ns

    def _ask_host(self, clock: str) -> None:
        if self._host is not None:
            if (shown := self._host._object_reading(clock, self.before.now_ns)) is not None:
                self.readings[clock] = shown
        elif self.before.is_timed:
            raise ProtocolError(
                "an adopted object read its clock outside a handler, but under a timing a property "
                "or a guard has no clock; read an attribute that a tick or a timer keeps up to date"
            )

    def sleep(self, seconds: float) -> bool:
        if seconds:
            self._assume(SLEEP_ASSUMED)
        self.now_ns += round(seconds * NS_PER_S)
        return True

    def entropy(self, length: int) -> bytes:
        if length < _TOKEN_BYTES_MIN:
            if outcomes := _outcomes_of_secret_draw():
                # The digits of a token together have too many outcomes, so each is a large draw.
                scale = 1 if outcomes < _DIGITS else OUTCOMES_MAX
                found = self.below(outcomes * scale) // scale
                return (found << (8 * length - outcomes.bit_length())).to_bytes(length)
            return self.chosen.randbytes(length)
        self.tokens += 1
        drawn = self.below(1 << 8 * length, is_token=True).to_bytes(length, "little")
        if self.watches_ids:
            unique_ids.register(drawn)
            if self._site is not None:
                self._site.ids.are_drawn = True
        return drawn

    @property
    def watches_ids(self) -> bool:
        """Whether a proof could rest on this call, if it uses random ids only as identities."""
        if not self._asks_host:
            return False
        if self._host is not None and (self._host._is_real or self._host._is_simulated):
            return False
        site = self._site
        if site is not None and (not site.receivers or UNTRIED_DRAWS in site.assumed):
            return False
        return not self._mirrors_ids

    @property
    def _mirrors_ids(self) -> bool:
        """Whether this is a second search, in which any two ids have the other order."""
        return DRAWS in (FINER_STEPS.get() if self._site is None else self._site.finer_options)

    def note_id_values(self) -> None:
        """Make the result a sample, because the call may depend on the values of random ids."""
        notes = {FEW_ID_VALUES, UNTRIED_DRAWS}
        self.notes |= notes
        if self._site is not None:
            self._site.assumed |= notes

    def default_seed(self) -> int:
        return self.below(1 << 64)

    def seed(self, a: Any = None, version: int = 2) -> None:
        """Emulate `random.seed`. If `a` is None, later draws stay nondeterministic choices."""
        self.seeded = None
        if a is not None:
            super().seed(a, version)

    def pid(self) -> int:
        """Emulate `os.getpid` with the same id on every node.

        The object is created before its node, and a new id would look like a fork.
        """
        self._assume(PID_ASSUMED)
        return FIRST_PID

    def below(self, outcomes: int, is_token: bool = False) -> int:
        if self._replayed is not None:
            return next(self._replayed, 0)
        host = self._host
        if host is not None and outcomes <= OUTCOMES_MAX:
            found = host.choose(range(outcomes))
        else:
            self.draws += 1
            seed = int(digest(f"{host.name if host else ''} {self._seed} {self.draws}"), 16)
            found = random.Random(seed).getrandbits(outcomes.bit_length() + 32) % outcomes
            if is_token:
                self._assume(RANDOMNESS_ASSUMED)
                found = outcomes - 1 - found if self._mirrors_ids else found
            else:
                found = self._varied(found, outcomes)
        self.drawn.append(found)
        return found

    def _varied(self, usual: int, outcomes: int) -> int:
        """Return the `usual` value of a large draw, or in a second search one of three others."""
        host = self._host
        if host is None:
            if self._asks_host and self._site is not None:  # A guard or a property draws.
                self._site.assumed.add(UNTRIED_DRAWS)
            return usual
        if not self._is_of_node:
            self._assume(RANDOMNESS_ASSUMED)
            return usual
        if DRAWS not in host._site.finer_options:
            self._assume(UNTRIED_DRAWS)
            return usual
        if self._named_draws == _NAMED_DRAWS_MAX:
            return usual
        self._named_draws += 1
        shift = usual % max(1, min(outcomes // _SHIFT_PART, _SHIFT_MAX))
        values = shift, outcomes // 2 + shift, outcomes - 1 - shift
        return values[NAMED_DRAWS.index(host.choose(NAMED_DRAWS))]

    def _assume(self, text: str) -> None:
        if self._host is not None:
            self._host._site.assumed.add(text)


def _iterates_sorted(elements: Sequence[object]) -> bool:
    """Return whether a real set of `elements` is sorted, because each is the index of its slot."""
    slots = max(_SET_SLOTS_MIN, len(elements) + 1)
    return all(type(element) in (int, bool) and element in range(slots) for element in elements)


def _new_event_loop() -> Any:
    """Return the asyncio event loop that the calling code is constructing, or None."""
    frame: FrameType | None = sys._getframe(1)
    while frame is not None:
        is_asyncio = str(frame.f_globals.get("__name__")).startswith("asyncio.")
        if is_asyncio and frame.f_code.co_name == "_make_self_pipe":
            return frame.f_locals["self"]
        frame = frame.f_back
    return None
