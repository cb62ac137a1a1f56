"""Random runs of an app and its clients. They hash no states, so they cost less than a search."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from contextlib import closing
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple, TypeVar

from happysim.errors import HappysimError
from happysim.front.commands.try_app.database_setup import databases_in
from happysim.front.commands.try_app.failure_text import Step
from happysim.model.faults import Faults
from happysim.model.raised import Raised
from happysim.programs.config import US_PER_S, ProgramConfig, in_one_world
from happysim.programs.errors import StartAgain
from happysim.programs.http_clients import APP
from happysim.programs.packets import DATA, RESET, Packet
from happysim.programs.schedulers.node import Program
from happysim.programs.schedulers.runs.server_run import ServerRun
from happysim.programs.servers.machine import Input, Machine, Move
from happysim.programs.shims.files.disk_image import Disk, left_by_crash
from happysim.programs.states.cancellation import cancel_text
from happysim.programs.states.captions.task_text import globals_text, task_texts, thread_texts
from happysim.programs.states.instance import BEGIN, CANCEL, DUE, GO_ON, PACKET, TURNS_MAX, Instance
from happysim.programs.states.isolation import Isolation
from happysim.programs.tasks import Task
from happysim.programs.threads.switching import NEXT_LINE
from happysim.programs.threads.thread import ProgramThread
from happysim.sandbox import error_marks
from happysim.sandbox.intercept import sandboxed
from happysim.step.local_step import raised_by

# Runs cycle through these amounts of reordering. With a number, delays are minimal and an event may
# be overtaken by about that many later ones. With None, delays are random.
_DISORDERS = (8, 30, None, 1000)
# An app that stays busy for more event loop iterations may be polling for the next event.
_TURNS_AT_ONCE = 50
_PREEMPTION_CHANCE = 0.3
_T = TypeVar("_T")
_DAY_US = 86_400 * US_PER_S


class Draw(NamedTuple):
    """The parameters that determine one random run.

    Runs with different `entropy` get different UUIDs and tokens. The request with the index
    `interrupted` is cancelled, or with `crashes` the app crashes while serving it. `at` selects one
    of the points at which that can happen, counted from 0. If it `is_finer`, a thread may be
    preempted although the user has not asked for that.
    """

    seed: int = 0
    entropy: int = 0
    interrupted: int | None = None
    crashes: bool = False
    at: int = 0
    is_finer: bool = False


class Sample(NamedTuple):
    """The outcome of one random run: the clients' `result`, or the `error` that was `raised`.

    A recorded run also has its `steps`, and the paths of the app's SQLite `databases`.
    """

    result: Any
    raised: Raised | None
    steps: list[Step]
    was_interrupted: bool
    error: Exception | None
    databases: list[str]


@dataclass
class Sampler:
    """Makes random runs of one `app` with varying clients.

    The app's global variables, which each run isolates, are searched for only once.
    """

    app: Program
    clients: Program
    faults: Faults
    servers: tuple[Program, ...] = ()
    notes: set[str] = field(default_factory=set)

    def __post_init__(self) -> None:
        given = [each.happysim_config for each in (self.app, self.clients, *self.servers)]
        configs = in_one_world(given, faults=self.faults)
        self._config, self._isolation = configs[1], Isolation(configs[0])
        self.notes, self._servers = configs[0].notes.assumptions, configs[2:]

    def run(
        self, main: Any, arguments: tuple[Any, ...], draw: Draw, records: bool = False
    ) -> Sample:
        """Run the app once against the client function `main`, called with `arguments`.

        `draw` determines the schedule. The steps are kept only if `records`.
        """
        clients = Isolation(replace(self._config, target=main, main=main, arguments=arguments))
        while True:
            runs = [Instance(each, TURNS_MAX) for each in (self._isolation, clients)]
            run = _RandomRun(runs, draw, records, self._servers)
            result = raised = failure = None
            try:
                result = run.to_the_end(_DAY_US)[clients.config.name]
                run.check_isolation()
            except StartAgain:
                continue
            except Exception as error:
                # Only an exception from a program has a place.
                if isinstance(error, HappysimError) or not error_marks.PLACE.is_on(error):
                    raise
                result, raised, failure = None, raised_by(f"program {APP}", error), error
            finally:
                with closing(run):
                    folder = run.app.sandbox.disk if records else None
                    databases = sandboxed(None, databases_in, folder)
            return Sample(result, raised, run.steps, run.was_interrupted, failure, databases)


class _RandomRun(ServerRun):
    """One random run of the app, which can inject a cancellation or crash and record its steps."""

    def __init__(
        self, runs: list[Instance], draw: Draw, records: bool, servers: list[ProgramConfig]
    ) -> None:
        super().__init__(runs, draw.seed, servers)
        self.app, self.drawn, self.records = runs[0], draw, records
        self.steps: list[Step] = []
        self.requests = self.opportunities = self.restarts = 0
        self.was_interrupted = False
        self.preempted: ProgramThread | None = None
        self.disk: Disk = ()
        self.texts = Counter[str]()

    def boots(self) -> int:
        # The program's entropy depends on this count.
        return 2 * self.drawn.entropy + self.restarts

    def choose(self, options: Sequence[_T]) -> _T:
        """Pick one of `options`. Preempt a thread only while several requests are in progress."""
        if options[0] != NEXT_LINE:
            return super().choose(options)
        is_shared = sum(each.given_name == "request" for each in self._tasks()) > 1
        if not is_shared or self.random() >= _PREEMPTION_CHANCE:
            return options[0]
        self.preempted = self.app.loop.threads.current
        return options[1]

    def _postpone(self, key: int) -> None:
        """Delay the app's pending event `key` until after all other events due at its time."""
        self.event_queue[:] = sorted(
            (at + (run is self.app and what == key), rank, number, run, what)
            for at, rank, number, run, what in self.event_queue
        )

    def _tasks(self) -> list[Task]:
        return [each for each in self.app.loop.tasks if type(each) is Task and not each.done()]

    def _when(self, least: int, most: int) -> tuple[int, float]:
        """Return when an event with a delay from `least` to `most` is due, and a tie-breaker.

        A thread switch takes no time, so threads interleave only if events are simultaneous. With
        seed 0 they alternate, which makes two identical requests both read before either writes.
        """
        seed = self.drawn.seed
        if not seed:
            return self.now + least, 0
        disorder = _DISORDERS[(seed - 1) % len(_DISORDERS)]
        if disorder is None:
            return super()._when(least, most)
        return self.now + least, next(self.numbers) + disorder * self.random()

    def _enter(self, run: Instance | None) -> None:
        """Install the global variables of the program `run`, or with None those from outside.

        The app's stay installed while another program runs, because swapping them is slow.
        """
        if self.inside is run:
            return
        if self.inside is None:
            self.app.__enter__()
        elif self.inside is not self.app:
            self.inside.__exit__()
        if run is None:
            self.app.__exit__()
        elif run is not self.app:
            run.__enter__()
        self.inside = run

    def check_isolation(self) -> None:
        self._enter(self.app)
        sandboxed(None, self.app.isolation.check)

    def _step(self, run: Instance, kind: str, what: Any) -> None:
        if run is not self.app:
            super()._step(run, kind, what)
            return
        step = Step("it goes on", is_routine=True)
        if kind == PACKET and what.end.server not in self.servers:
            text = what.text(is_alone=False).partition(": ")[2]
            step = Step(text, (), what.kind == DATA, what.kind != DATA)
            self.requests += step.is_request
        elif kind == DUE:
            pending = run.loop.pending[what][0]
            step = Step(pending.text, is_routine=not pending.is_timer)
        self._take(step, kind, what)
        if self.drawn.interrupted == self.requests - 1 and not self.was_interrupted:
            if self.drawn.crashes:
                self._perhaps_crash()
            elif (tasks := run.cancellable()) and self._is_due():
                self._take(Step(cancel_text(tasks[0])), CANCEL, tasks[0]._happysim_number)

    def _serve(self, name: str, given: Input, line: str = "") -> Move:
        """Pass the input `given` to the database server `name`, and record that as a step.

        `line` is the sender's code location. The app may crash before it gets the reply.
        """
        move = super()._serve(name, given, line)
        machine: Machine = self.servers[name].server
        if self.records and (given.request or given.event):
            replies = machine.replies_text(given, move.effect)
            commands = machine.kind.commands(given.request) if given.request else ()
            text = ("; ".join(commands) or machine.input_text(given)) + (
                replies and f" => {replies}"
            )
            self.steps.append(Step(f"{text}{line and f' ({line})'}"))
        is_served = self.drawn.crashes and self.drawn.interrupted == self.requests - 1
        has_changed = given.request and move.after is not move.before
        if is_served and has_changed and not self.was_interrupted and self._is_due():
            self._restart("crash", self._disk(), loses=False)
        return move

    def _disk(self) -> Disk:
        folder = self.app.sandbox.disk
        return () if folder is None else sandboxed(None, folder.image)

    def _is_due(self) -> bool:
        """Count a point at which to cancel or crash. Return True if it is the chosen one."""
        self.was_interrupted = self.opportunities == self.drawn.at
        self.opportunities += 1
        return self.was_interrupted

    def _perhaps_crash(self) -> None:
        """Crash the app if this is the chosen crash point of the run.

        Each disk write or response is a crash point, or two if there is unsynced data to keep or
        lose.
        """
        folder = self.app.sandbox.disk
        if folder is None or self.app.is_busy:
            return
        before, self.disk = self.disk, sandboxed(None, folder.image)
        if self.disk == before and not self.app.loop.network.sent:
            return
        if self._is_due():
            self._restart("crash", self.disk, loses=False)
        elif any(len(each.contents) > 1 for each in self.disk) and self._is_due():
            self._restart("crash, which loses what was not synced", self.disk, loses=True)

    def _restart(self, event: str, disk: Disk, loses: bool) -> None:
        old, self.restarts = self.app, 1
        kept = (e for e in self.event_queue if e[3] is not old or self._outlives_sender(e[4]))
        self.event_queue[:] = sorted(kept)
        self.now += 1  # A reset that arrived together with an answer would discard it.
        for end in old.loop.network.ends:
            self._send(Packet(RESET, end.other))
        self.now -= 1
        self._enter(old)
        old.close()
        self._enter(None)
        self.app = self.runs[APP] = Instance(old.isolation, TURNS_MAX)
        version = 0 if loses else -1
        left = left_by_crash(disk, lambda file: file.contents[version], lambda file: file.modes[-1])
        self._take(Step(f"{event}; restart"), BEGIN, left)

    def _take(self, step: Step, kind: str, what: Any) -> None:
        if self.records:
            self.steps.append(step)
        super()._step(self.app, kind, what)
        # The first run reads best if the app finishes with each event before the next one comes.
        for _ in range(_TURNS_AT_ONCE):
            if self.drawn.seed or self.drawn.interrupted is not None or not self.app.is_busy:
                break
            super()._step(self.app, GO_ON, None)
        if self.preempted is not None:
            self._postpone(self.preempted.wake)
            self.preempted = None
        if self.records:
            before, self.texts = self.texts, Counter(sandboxed(None, self._texts))
            self.steps[-1] = step._replace(notes=tuple((self.texts - before).elements()))

    def _texts(self) -> list[str]:
        loop, changed = self.app.loop, self.app.isolation.changed().items()
        changes = [each for at, held in changed for each in at.changes(held)]
        return [*globals_text(changes), *task_texts(loop.tasks), *thread_texts(loop.threads)]
