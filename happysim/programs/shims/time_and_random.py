"""The sandbox of a program: virtual clocks, and randomness that the scheduler decides."""

from __future__ import annotations

import sys
from collections.abc import Callable, Container, Iterable
from hashlib import shake_128
from types import FrameType
from typing import Any, NoReturn
from weakref import WeakSet, ref

from happysim.errors import DeterminismError
from happysim.model.draws import TOKEN_BITS
from happysim.model.note import (
    FEWER_ORDERS,
    UNIQUE_DRAWS,
    approximation,
    assumption,
    doubt,
    sampled,
)
from happysim.programs.fidelity.system import OTHER_IDS
from happysim.programs.frames import (
    callers,
    is_aside,
    is_in_logger,
    outer_callers,
    own_caller,
    package_of,
    place,
)
from happysim.programs.heap.isolated_modules import is_isolated
from happysim.programs.heap.patches import Patches
from happysim.programs.net.network_loop import ProgramLoop
from happysim.programs.shims import set_order, text_hashes
from happysim.programs.shims.draw_sites import StepDraws
from happysim.programs.shims.files.overlay import HAS_OVERLAY, WITHOUT_OVERLAY
from happysim.programs.shims.files.virtual_disk import VirtualDisk
from happysim.programs.shims.files.virtual_logs import VirtualLogs
from happysim.programs.shims.process_settings import ProcessSettings
from happysim.programs.shims.shim_errors import reject_if_accident, watch_accidents
from happysim.programs.shims.unseeded_generators import redirect
from happysim.programs.threads.locks import Locks
from happysim.sandbox.clock_log import WALL_CLOCKS
from happysim.sandbox.intercept import InterceptedCall, Sandbox, here
from happysim.sandbox.other_tools import is_time_faked
from happysim.sandbox.output import Output
from happysim.sandbox.ownership import Owner
from happysim.sandbox.virtual_system import FIRST_PID, OUTCOMES_MAX, VirtualSystem

# Some of Python's draws use rejection sampling. Only this many in a step are choices, and the rest
# come from one seed.
_WIDE_DRAWS_MAX = 3
# Its workers start by `Thread.start`, which is emulated.
_SUBMIT = "ThreadPoolExecutor.submit"
_DRAWS_OF_IDS = frozenset(
    {"os.urandom", "os.getrandom", "uuid.uuid1", "uuid.uuid4", "uuid.uuid6", "uuid.uuid7"}
)
_IGNORES_FAKE_TIME = doubt(
    approximation(
        "the program read its virtual clock, which freezegun and time-machine do not stop or move",
        "frozen time ignored",
    ),
    waiver="frozen-time",
    place="program",
)
_INSTEAD = {
    "time": "time.monotonic() and time.time() read the virtual clock",
    "chance": "use the functions of `random`, whose outcomes are explored, or a seeded "
    "random.Random(seed)",
    "files": "open(), pathlib, os, shutil, tempfile and sqlite3.connect() work on its virtual "
    "disk, but this call would reach a real file",
    "network": "use asyncio streams or sockets, which connect to the other programs in the world",
    "processes": "replace the process with a coroutine or another program()",
    "threads": "threading.Thread and executors run under the scheduler",
    "state": "that database cannot be replaced by a copy for each run; keep its connection in a "
    "global or an attribute, or connect inside the program",
    "os.getppid": "a program has no parent process, and the checker's differs between runs; pass "
    'the program an id, or if that does not affect it, write World.of(..., allows=["processes"])',
    "os.times": "time.process_time() and time.monotonic() read the virtual clocks",
    **dict.fromkeys(("os.putenv", "os.unsetenv"), "do that before the check begins"),
}
if not HAS_OVERLAY:
    _INSTEAD["files"] = WITHOUT_OVERLAY


class ProgramSandbox(VirtualSystem, Sandbox):
    """The environment of one run: its clocks, randomness, locks, disk and patches.

    It answers clock readings and random draws through the scheduler of `loop`, and rejects other
    calls that would reach outside the program.
    """

    reverses_sets = True

    def __init__(self, loop: ProgramLoop) -> None:
        watch_accidents()
        self.loop = loop
        self.locks = Locks(loop.threads)
        self.monotonic_start_ns = loop.clock.origin_ns
        if loop.config.real_clocks is not None:
            self.wall_start_ns = loop.config.real_clocks.wall_ns
            self.has_local_zone = True
        self.settings = ProcessSettings(loop.network, self.has_local_zone)
        # The `multiprocessing.Process` objects that the run has started.
        self.children: list[Any] = []
        self.disk: VirtualDisk | None = None
        self.is_replayed = False
        self.output = Output()
        self.patches = Patches()
        # The handlers of `logging` that store the run's records where the program can read them.
        self.listeners: list[Any] = []
        # The log records of a test, which pytest would keep alive.
        self.kept_records: list[Any] = []
        self.uniques = self.wide_draws = self._step_seed = 0
        # The draws of the current step, if they are recorded by their sites.
        self._step_draws: StepDraws | None = None
        self.uniques_of: dict[int, int] = {}
        # The objects whose `id` the program has asked for, in order, and whether each is weak.
        self.identified: list[tuple[object, bool]] = []
        # The real ids that were stored before the program began, as the keys of a registry are.
        self.stored_ids: Container[int] = ()
        # For the client history: the clients that have an open call, and the events of this step.
        self.calls: set[str] = set()
        self.records: list[tuple[str, str, Any]] = []
        # The cleanups to run when the run is discarded.
        self.at_end: list[Callable[[], None]] = []
        # The random parts of the names that `tempfile` has made.
        self.temporary_names: list[str] = []
        # The run's live SQLite connections and cursors, or None until it has one.
        self.of_sqlite: WeakSet[Any] | None = None

    def begin_step(self) -> None:
        """Forget the records and the draws of the last step."""
        self.records, self.wide_draws, self._step_draws = [], 0, None

    def reverses(self, elements: Iterable[object], caller: FrameType) -> bool:
        set_order.observe(self.loop.config, elements, caller)
        return False

    def see_text_hash(self, caller: FrameType) -> None:
        text_hashes.observe(self.loop.config, caller)

    def _draws_by_site(self) -> StepDraws:
        self._step_draws = self._step_draws or StepDraws(self.loop.config.ownership)
        return self._step_draws

    @property
    def guards_files(self) -> bool:
        return "files" not in self.loop.config.allows

    @property
    def log_disk(self) -> VirtualLogs | None:
        return VirtualLogs(self) if HAS_OVERLAY else None

    def permit(self, reach: InterceptedCall) -> None:
        loop = self.loop
        if reach.kind in loop.config.allows or reach.name == _SUBMIT:
            return
        if is_aside(is_write=reach.kind == "files") or is_in_logger():
            return
        at = place(own_caller(self.loop.config.ownership))
        kind = "processes" if "multiprocessing" in map(package_of, callers()) else reach.kind
        error = DeterminismError(
            f"program {loop.config.name} calls {reach.name}(){at and f' ({at})'}, which is not "
            f"allowed: {_INSTEAD.get(reach.name) or _INSTEAD[kind]}"
        )
        loop.aborted_by = loop.aborted_by or error
        raise error

    def answer(
        self, reach: InterceptedCall, real: Callable[..., Any], *args: Any, **kwargs: Any
    ) -> Any:
        if is_aside():
            return real(*args, **kwargs)
        if reach.name in WALL_CLOCKS and is_time_faked():
            self.loop.note(_IGNORES_FAKE_TIME)
        # Two frames up, behind the interceptor, is the caller.
        try:
            found = self.emulate(reach, real, sys._getframe(2), args, kwargs)
        except Exception as error:
            reject_if_accident(self.loop, error)
            raise
        if reach.name in _DRAWS_OF_IDS:
            self._note_id()
        if reach.name == "Random.seed" and self.loop.config.draws.by_site:
            redirect(real.__self__)  # type: ignore[attr-defined]
        return super().answer(reach, real, *args, **kwargs) if found is NotImplemented else found

    def reject_outside_thread(self, name: str) -> NoReturn:
        """Reject the program because it uses the real thread `name`, which is not scheduled."""
        self.loop.reject(
            f"uses the thread {name!r}, which was started before it",
            "start the thread inside the program, or in an async fixture",
        )

    def at_end_if_alive(self, target: Any, clean_up: Callable[[Any], object]) -> None:
        """Call `clean_up(target)` when the run is discarded, unless `target` has been freed."""
        reference = ref(target)

        def call() -> None:
            if (found := reference()) is not None:
                clean_up(found)

        self.at_end.append(call)

    def elapsed_ns(self, caller: FrameType) -> int:
        return self.loop.clock.read_us(caller) * 1000

    def in_seconds(self, time_ns: int, is_wall: bool) -> float:
        return self.loop.clock.in_seconds(time_ns, is_wall)

    def sleep(self, seconds: float) -> bool:
        self.loop.threads.sleep(seconds)
        return True

    def default_seed(self) -> bytes:
        self._note_sampled("draws from a Random() without a seed")
        return self._seeded(8, self.loop.scheduler.seed())

    def pid(self) -> int:
        return FIRST_PID + self.loop.config.names.index(self.loop.config.name)

    def below(self, outcomes: int) -> int:
        """Return a random integer in `range(outcomes)`, as a choice of the scheduler.

        It is sampled if there are too many `outcomes` to explore them all.
        """
        scheduler = self.loop.scheduler
        if outcomes <= 1:
            return 0
        if outcomes > OUTCOMES_MAX:
            self._note_sampled(f"draws from more than {OUTCOMES_MAX} outcomes")
        if self.loop.config.draws.by_site:
            return self._draws_by_site().below(scheduler, outcomes)
        if outcomes <= OUTCOMES_MAX:
            return scheduler.sample(outcomes)
        self.wide_draws += 1
        if self.wide_draws <= _WIDE_DRAWS_MAX:
            return scheduler.sample(outcomes)
        if self.wide_draws == _WIDE_DRAWS_MAX + 1:
            self._step_seed = scheduler.seed()
        length = outcomes.bit_length() // 8 + 8
        return int.from_bytes(self._seeded(length, self._step_seed)) % outcomes

    def _seeded(self, length: int, seed: int) -> bytes:
        drawn = self.entropy(length)
        return shake_128(b"%d %b" % (seed, drawn)).digest(length) if seed else drawn

    def _note_sampled(self, what: str) -> None:
        config = self.loop.config
        if not (self.loop.is_over or self.is_replayed):
            at = place(own_caller(config.ownership))
            config.notes.gaps.add(sampled(f"program {config.name} {what} ({at})"))

    def _note_id(self) -> None:
        """Make the result a sample if the user's code draws an id, because it may look inside.

        An id may go through a socket, C code or a database, so its uses cannot be observed. Those
        of a library are taken to be only unique, like the nonces of a protocol.
        """
        config = self.loop.config
        if self.loop.is_over or self.is_replayed or "chance" in config.allows:
            return
        caller = next(outer_callers(), None)
        if caller is not None and config.ownership.of_frame(caller) is Owner.USER:
            text = (
                f"only one value was tried for a UUID or a token ({place(caller)}); if the code "
                'only compares it for equality, pass allows=["chance"] to World.of'
            )
            config.notes.gaps.add(sampled(text, "one value per UUID", detail=FEWER_ORDERS))

    def serial(self) -> int:
        """Return how many unique values, such as UUIDs, this run has drawn so far."""
        return self.uniques

    def entropy(self, length: int) -> bytes:
        """Return `length` unique bytes, for keys and tokens whose value does not matter."""
        self.loop.note(
            assumption(
                "UUIDs and tokens were unique, and only one value was tried for each",
                "unique UUIDs",
                detail=UNIQUE_DRAWS,
            )
        )
        self.uniques += 1
        drawn = f"{self.loop.config.name} {self.loop.scheduler.boots()} {self.uniques}"
        # Clients of a server often take a token each. Which was first should not separate states.
        if self.loop.config.servers and (thread := self.loop.threads.number):
            self.uniques_of[thread] = count = self.uniques_of.get(thread, 0) + 1
            drawn = f"{drawn.rpartition(' ')[0]} {thread} {count}"
        source = shake_128(drawn.encode())
        if self.loop.config.draws.by_site:
            usual = int.from_bytes(source.digest(TOKEN_BITS // 8))
            return self._draws_by_site().unique(self.loop.scheduler, length, usual)
        return source.digest(length)


def program_id(thing: object) -> int:
    """Return an `id` of `thing` that is equal in every replay. This replaces `id` in a program."""
    sandbox = here.sandbox
    # These two have to agree with what was computed outside of the run.
    caller = sys._getframe(1)
    code = caller.f_code
    is_real = code.co_name in ("__hash__", "__deepcopy__")
    # An id in hexadecimal is usually compared with a `repr`, and Python's shows the real one.
    if "hex" in code.co_names:
        is_real |= not is_isolated(getattr(type(thing).__repr__, "__module__", "builtins"))
    if is_real or not isinstance(sandbox, ProgramSandbox) or id(thing) in sandbox.stored_ids:
        return id(thing)
    # An `id` keeps its object alive only if that cannot be weakly referenced, as a list cannot.
    # Python reuses an object's plain weak reference.
    is_weak = type(thing).__weakrefoffset__ != 0
    held = ref(thing) if is_weak else thing
    for number, (other, is_other_weak) in enumerate(sandbox.identified, 1):
        if other is held and is_other_weak is is_weak:
            return number
    # A line that is discarded must not add to the state.
    if code.co_name in ("__repr__", "__str__") and not sandbox.listeners and is_in_logger():
        return id(thing)
    config = sandbox.loop.config
    is_users = config.ownership.of_frame(caller) is Owner.USER
    if is_users and sandbox.identified and "chance" not in config.allows:
        config.notes.gaps.add(OTHER_IDS.note(place(caller)))
    sandbox.identified.append((held, is_weak))
    return len(sandbox.identified)
