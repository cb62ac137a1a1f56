"""A running instance of a program: its loop, sandbox and globals, advanced one step at a time.

A turn is one iteration of the event loop.
"""

from __future__ import annotations

import asyncio
import sys
import warnings
from collections.abc import Callable, Collection
from contextlib import nullcontext
from contextvars import Context
from functools import partial
from itertools import filterfalse, islice
from typing import Any, TypeVar
from weakref import WeakMethod, ref

from happysim.model.note import Note, NoteKind, assumption
from happysim.model.uncaught import LIKELY_BUGS, UNCAUGHT, Fate, is_typo
from happysim.programs.between_callbacks import CallbackStops
from happysim.programs.errors import Discarded, ProgramError, is_assertion
from happysim.programs.frames import is_aside, name_of, own_frame, place
from happysim.programs.heap.changes import differ
from happysim.programs.internal_errors import rejection
from happysim.programs.loop import Task
from happysim.programs.net import server_link
from happysim.programs.net.network_loop import ProgramLoop
from happysim.programs.pending_event import Pending
from happysim.programs.scheduler import UNSCHEDULED, Scheduler
from happysim.programs.shims import signals
from happysim.programs.shims.captures import isolate_fixture
from happysim.programs.shims.files.crash_points import CrashPoint
from happysim.programs.shims.files.virtual_disk import Disk, VirtualDisk
from happysim.programs.shims.table import install_shims
from happysim.programs.shims.unseeded_generators import redirect
from happysim.programs.states.cancellation import cancellable
from happysim.programs.states.error_location import with_location
from happysim.programs.states.isolation import Changed, Isolation
from happysim.programs.states.lingering import LINGERING
from happysim.programs.states.main_function import may_end, run_main
from happysim.programs.states.swapped_run import SwappedRun
from happysim.programs.states.teardown import (
    end_tasks_and_threads,
)
from happysim.programs.tasks import fate_of
from happysim.programs.threads.executor import WORKER_IDENTITY_WORDS, TransientWorkers
from happysim.programs.threads.switching import NeedsThread
from happysim.programs.uncaught import add_advice, doubt_if_kept, is_failure, note_set_aside
from happysim.sandbox.cpython import local_values
from happysim.sandbox.finalizers import FINALIZERS
from happysim.sandbox.intercept import here, sandboxed

_T = TypeVar("_T")
# The kinds of input. Their arguments are, in order: the disk; the key of the due event; a packet;
# the number of a task; nothing.
BEGIN, DUE, PACKET, CANCEL, GO_ON = "begin", "due", "packet", "cancel", "go on"
# A program that runs this many turns without an event is assumed never to become idle.
TURNS_MAX = 10_000
# The virtual time that those turns take, in microseconds.
_SPIN_US = 50_000
_WENT_ON = "ended a task, and its program went on"
# By the name of the exception that pytest raises: the function of pytest that raises it.
_PYTEST_OUTCOMES = {"Skipped": "skip", "XFailed": "xfail"}


class Instance(SwappedRun):
    """One run of a program. Its code runs only inside `with instance:`."""

    def __init__(self, isolation: Isolation, patience: int = 200) -> None:
        """Create a run that has not started, with the initial globals of `isolation`.

        A step ends after `patience` loop iterations without input, because the program may be
        polling for an event.
        """
        self.patience, self.is_polling = patience, False
        LINGERING.end()
        isolation.check_threads()
        install_shims()
        signals.wrap_handlers()
        self.config = isolation.config
        self.loop = ProgramLoop(self.config)
        if "when" in isolation.reachable.words:  # as in `timeout.reschedule(timeout.when() + 1)`
            self.loop.clock.keep_time()
        if "Task" in isolation.reachable.words:
            self.loop.watch_other_tasks()
        self.loop.lists_tasks = "all_tasks" in isolation.reachable.words or self.config.is_plain
        self.loop.words = isolation.reachable.words
        self.loop.keeps_workers = bool(
            isolation.thread_locals
            or not WORKER_IDENTITY_WORDS.isdisjoint(isolation.reachable.words)
        )
        # The keys of the pending events, in the order of this run's local state.
        self.keys: list[int] = []
        super().__init__(isolation, self.loop)
        # For `config.on_end`: the changes with which it begins, which are its copies of objects.
        self.start = self.changed if self.config.on_end else Changed()
        # Also for that: the thread-locals and context variables that its main thread has changed.
        self.changed_locals: list[Any] = []
        # Any attributes of the loop beyond this count were added by the program.
        self._of_loop = len(vars(self.loop))
        self.main: Any = None
        # Whether any callback ran in the last step.
        self.has_turned = False
        self.was_cancelled = self.has_exited = False
        self.failed = self.loop.failed
        # Whether a failed assertion has ended a task or a future other than `main`.
        self._has_other_failed = False
        if isolation.thread_data.holders and "threads" not in self.config.allows:
            self.sandbox.locks.on_use = self._check_lock
        # The key of the timer that a loop waits for after it has spun for long; see `_spin_on`.
        self._spinning = 0
        # For `paused_instances.py`: the fingerprint since the last step, if known; whether a
        # property has read this instance since; and the proxies for its objects, by `id`.
        self.mark: Any = None
        self.was_read = False
        self.proxies: dict[int, ref[Any]] = {}
        # The results of operations on proxies since the last step.
        self.reads: dict[Any, Any] = {}
        # In a simulation: the method that reads its clock, which goes on after the last step. It is
        # weak, because the instance stays registered until it is closed.
        self.clock_reader: WeakMethod[Callable[[], int]] | None = None
        # The same method once a test has read this instance, because it may keep only a proxy.
        self.kept_reader: Callable[[], int] | None = None

    def _check_lock(self, lock: Any) -> None:
        if (thread := self.isolation.thread_data.holders.get(id(lock))) and not is_aside():
            self.sandbox.reject_outside_thread(thread)

    def stored_on_loop(self) -> list[Any]:
        """Return the objects that the program has stored on its loop, such as a task factory."""
        loop = self.loop
        found: list[Any] = [
            loop.get_exception_handler(),
            *islice(vars(loop).items(), self._of_loop, None),
        ]
        factory: Any = loop.get_task_factory()
        if loop.is_asleep:
            found.append(True)
        if loop.stops is not None and loop.stops.count and self.is_busy:
            found.append((loop.stops.count, loop.stops.has_ended_step))
        if loop.has_answered and not self.config.orders_by_hash:
            found.append("has answered")
        executor = vars(loop)["_default_executor"]
        if executor is not None and (type(executor) is not TransientWorkers or executor._threads):
            found.append(executor)
        return [*found, factory] if factory or any(found) else []

    def call_inside(self, function: Callable[..., _T], *args: Any) -> _T:
        """Return `function(*args)`, called with this run's globals and sandbox in effect."""
        if here.sandbox is self.sandbox:
            return function(*args)
        with self:
            return function(*args)

    def happen(
        self,
        kind: str,
        what: Any,
        may_fire: bool | None,
        may_arrive: bool | None,
        scheduler: Scheduler,
        may_cancel: bool = False,
        shows_callbacks: bool = False,
    ) -> None:
        """Deliver an event, and run the program until it is idle or another event may happen.

        `kind` is the type of event, such as `PACKET`, and `what` its argument. The flags say
        whether a timer may fire, data may arrive, or a task may be cancelled at this same instant.
        A flag of None rules that out even if the program itself triggers such an event. If it
        `shows_callbacks`, the step may also end between two of them; see `between_callbacks.py`.

        Raises `HappysimError` for behaviour that cannot be checked. An exception of the program is
        not raised: the method `error` returns it.
        """
        loop, network, self.mark, self.reads = self.loop, self.loop.network, None, {}
        loop.scheduler, loop.yields = scheduler, may_arrive is not None
        loop.may_fire, loop.may_arrive = bool(may_fire), bool(may_arrive)
        network.sent, network.written, loop.clock.answers = [], {}, {}
        if shows_callbacks or loop.stops is not None:
            loop.stops = loop.stops or CallbackStops(self.config, self._goes_on)
            loop.stops.begin_step(was_idle=kind == BEGIN or not self.is_busy)
        self.sandbox.begin_step()
        self.take_crash_points()  # Those of a step that was replayed.
        UNCAUGHT.steps += 1
        self.has_turned = kind not in (PACKET, DUE)
        try:
            self._deliver(kind, what)
            self.is_polling = False
            # The arrival of a packet and the pause of a thread end with a refresh.
            needs_refresh = kind != PACKET and not (kind == DUE and self.has_turned)
            if loop.has_work:
                self._run(may_fire is not None, may_arrive is not None, may_cancel)
                needs_refresh = True
            if loop.threads.all:
                if needs_refresh or self.config.servers:
                    loop.threads.refresh()
                self._after_threads()
        except SystemExit as error:
            self.has_exited = True
            if self.config.may_exit:
                note_set_aside(self.config, error, "ended a worker")
            elif error.code or self.config.is_test:
                loop.failure = error
        if loop.aborted_by is not None:
            if type(loop.aborted_by) is NeedsThread:
                self.isolation.needs_thread = True
            raise loop.aborted_by
        if loop.by_delay and not self.is_busy:
            loop.rest()
        if self.config.on_end and (self.is_done or loop.failure):
            sandboxed(None, self.config.on_end, self)

    def _goes_on(self) -> bool:
        """Return whether the loop, which has just run a callback, runs another at this instant."""
        loop = self.loop
        has_failed = loop.failure or loop.uncaught or loop.aborted_by
        return bool(loop._ready or loop.due) and not (
            has_failed or loop._stopping or self.main.done()
        )

    def _deliver(self, kind: str, what: Any) -> None:
        loop = self.loop
        if self._spinning:
            spinning, self._spinning = self._spinning, 0
            loop.take(spinning)
            if (kind, what) == (DUE, spinning):
                return
        if kind == PACKET:
            last = loop.expected
            loop.between_turns(loop.network.receive, what)
            loop.threads.refresh()
            # A server's reply may arrive at any moment, so its thread need not wait once more.
            if what.end.server in self.config.servers and last + 1 in loop.pending:
                self.has_turned = loop.happen(last + 1)
        elif kind == DUE:
            self.has_turned = loop.happen(what)
        elif kind == CANCEL:
            self.was_cancelled, loop.is_asleep = True, False
            next(task for task in self.cancellable() if task._happysim_number == what).cancel()
        else:
            if kind == BEGIN:
                self._begin(what)
            if loop.has_work:
                loop.turn()

    def _begin(self, disk: Disk) -> None:
        config, loop, reachable = self.config, self.loop, self.isolation.reachable
        if config.folder:
            self.sandbox.disk = sandboxed(None, VirtualDisk, self.sandbox, disk)
        server_link.prepare(self.sandbox)
        for fixture in reachable.captures:
            isolate_fixture(self.sandbox, fixture)
        if self.isolation.holds_times:
            loop.scheduler.clock(False)  # The time counts from now, not from the first reading.
        boots = loop.scheduler.boots() if self.isolation.holds_ids else 0
        sandboxed(
            None, self.isolation.drawn.draw_again, f"{config.name} {boots}", self.sandbox.pid()
        )
        if config.draws.by_site:
            for generator in sandboxed(None, lambda: self.isolation.drawn.unseeded):
                redirect(generator)
        context = self.isolation.context.copy()
        body: Callable[[], None] = loop.serve
        if config.is_plain:
            self.main = loop.create_future()
            body = partial(context.run, run_main, loop, self.main, self.isolation.arguments)
            if config.on_end:
                body = partial(self._run_and_compare_locals, body, context)
        else:
            coroutine = config.main(*self.isolation.arguments)
            self.main = loop.create_task(coroutine, name=config.name, context=context)
        if config.is_plain or config.preemptions or self.isolation.needs_thread:
            loop.threads.start_main(body, self.isolation.thread_locals)

    def _run_and_compare_locals(self, body: Callable[[], None], context: Context) -> None:
        """Call `body`, the main thread, and set `changed_locals`. It runs in `context`."""
        known = self.isolation.thread_locals
        first = sandboxed(None, local_values, known)
        body()
        last = sandboxed(None, local_values, known)
        for local, before, after in zip(known, first, last, strict=True):
            if differ((*before, *before.values()), (*after, *after.values())):
                self.changed_locals.append(local)
        outer = self.isolation.context
        for variable, value in context.items():
            if variable not in outer or outer[variable] is not value:
                self.changed_locals.append(variable)

    def _run(self, fires: bool, arrives: bool, cancels: bool) -> None:
        loop = self.loop
        for turns in range(TURNS_MAX):
            if not loop.has_work or self.main.done() or loop.aborted_by or loop.failure:
                return
            if loop.stops is not None and loop.stops.has_ended_step:
                return
            if (fires and loop.may_fire) or (
                arrives and loop.may_arrive and not loop.has_fired_timer
            ):
                return
            if cancels and self.has_turned and self.cancellable():
                return
            if turns == self.patience and not (fires and arrives):
                self.is_polling = True
                return
            self.has_turned = True
            loop.turn()
        self._spin_on()

    def _spin_on(self) -> None:
        """Let virtual time pass for an event loop that is never idle, as it may be polling.

        Raises `ProgramError` if there is no timer or socket that it could be waiting for.
        """
        loop = self.loop
        if loop.pending or loop.network.ends or loop.network.bound:
            text = f"{TURNS_MAX:,} turns of the loop are over"
            self._spinning = loop.expect(Pending(text, _SPIN_US, _SPIN_US, True), [])
            return
        busy: Any = next((each for each in loop.tasks if _is_busy(each)), self.main)
        raise ProgramError(
            f"program {self.config.name} is busy-waiting ({place(own_frame(busy))}): its event "
            f"loop ran {TURNS_MAX:,} iterations without waiting for a timer or I/O; sleep for a "
            "positive time between polls"
        )

    def _after_threads(self) -> None:
        loop = self.loop
        loop.threads.copy_locals(self.isolation.thread_locals)
        if self.main.done():  # Only jobs go on.
            for key, (_, payload) in list(loop.pending.items()):
                if type(payload) is list:
                    loop.take(key)

    def take_crash_points(self) -> tuple[CrashPoint, ...]:
        """Return the moments of the last step at which a crash leaves other files."""
        disk = self.sandbox.disk
        return () if disk is None or disk.crash_points is None else disk.crash_points.take()

    def cancellable(self) -> list[Task]:
        """Return the tasks that `cancels` may cancel, if the loop is between iterations."""
        loop = self.loop
        if loop.left or loop.is_blocked or self.main.done():
            return []
        return cancellable(loop.tasks, self.main, self.config)

    @property
    def is_busy(self) -> bool:
        """True if the loop has callbacks to run before any time passes."""
        return self.loop.has_work and not self._spinning and not self.main.done()

    @property
    def is_done(self) -> bool:
        if self.has_exited:
            return True
        return self.main.done() and not (self.loop.threads.all and self._has_jobs())

    def _has_jobs(self) -> bool:
        """Return whether the threads of an async program go on after its main coroutine.

        `asyncio.run` waits for the default executor. Other threads run until they block or sleep.
        """
        loop = self.loop
        if not (self.config.is_plain or may_end(loop.threads)):
            return True
        left = [each for each in loop.threads.all if each.number and not each.face.daemon]
        left = [each for each in left if not each.is_idle]
        if not left or self.config.is_plain:
            return False
        workers = getattr(vars(loop)["_default_executor"], "_threads", ())
        jobs = [each for each in left if each.face in workers]
        if any(each.wake for each in left) or any(each.timer for each in jobs):
            return True
        # A blocked job may be released when the remaining tasks are cancelled, which is not done.
        if jobs and all(each.done() for each in loop.tasks):
            return True
        loop.note(
            assumption(
                f"program {self.config.name} ended while one of its threads was still waiting",
                "a thread may outlive its program",
            )
        )
        return False

    def error(self) -> Exception | None:
        """Return the program's exception with its location, if any. Also drops finished tasks."""
        loop, main = self.loop, self.main
        ended = [*filter(asyncio.Future.done, loop.tasks)]
        has_failed = loop.failure is not None or loop.uncaught is not None
        if not (ended or self.failed or main.done() or self.has_exited or has_failed):
            return None
        # Not the tasks themselves, because `_report_unretrieved` counts the references to them.
        names = {id(each._exception): name_of(each) for each in ended}
        self._has_other_failed |= any(is_assertion(e._exception) for e in ended if e is not main)
        if ended or self.failed:
            loop.tasks = [*filterfalse(asyncio.Future.done, loop.tasks)]
            self._report_unretrieved(ended)
        error = loop.failure
        if loop.threads.failed and self.is_done:
            error = error or loop.threads.failed[0]._exception
        if self.is_done:
            for future in loop.threads.unread:
                fate = loop.threads.races.fate_of(future)
                loop.log_error(future._exception, "A job's result was never read", fate)
        if main.cancelled():
            if not self.was_cancelled:
                error = error or RuntimeError("its main task was cancelled")
        elif main.done() and not self.has_exited:
            raised = main.exception()
            how = _PYTEST_OUTCOMES.get(type(raised).__name__)
            if how and "pytrace" in vars(raised):
                text = f"a run was ended by pytest.{how}: {raised}"
                loop.note(Note(NoteKind.PYTEST_OUTCOME, text, detail=(how, str(raised))))
            else:
                error = error or raised
        error = error or loop.take_uncaught()
        if isinstance(error, Discarded):
            raise loop.aborted_by or rejection(self.config.name, error)
        if error is None:
            return None
        is_late = self._has_other_failed or loop.has_outlasted_main or error is not main._exception
        return with_location(loop, error, names.get(id(error), ""), is_late)

    def _note_retrieved_bugs(self, tasks: list[Any]) -> None:
        """Note the likely bugs that ended `tasks`, and that `gather`, say, took for results."""
        for task in tasks:
            error = task._exception
            is_dropped = not task._log_traceback and error is not self.main._exception
            if is_dropped and type(error) in LIKELY_BUGS:
                note_set_aside(self.config, error, _WENT_ON)

    def _report_unretrieved(self, ended: list[Any]) -> None:
        self._note_retrieved_bugs([*self.failed, *ended])
        ended[:0] = self.failed
        self.failed.clear()
        while ended:
            task = ended.pop(0)
            if self.has_exited and isinstance(task._exception, SystemExit):
                task._log_traceback = False  # `happen` has dealt with it.
            if task._log_traceback and task is not self.main:
                # If it has only one reference, like `alone`, nothing can await it any more.
                alone = object()
                if self.is_done or sys.getrefcount(task) <= sys.getrefcount(alone):
                    self._report_lost(task)
                else:
                    self.failed.append(task)
                    self.loop.hold_failed(task)
                    if is_typo(task._exception):  # A daemon may hold it forever.
                        note_set_aside(self.config, task._exception, _WENT_ON)

    def _report_lost(self, task: Any) -> None:
        task._log_traceback = False
        message = "Task exception was never retrieved"
        if (fate := fate_of(task)) is Fate.HELD:
            self.loop.report({"message": message, "exception": task._exception, "future": task})
        else:  # asyncio would not call the loop's exception handler.
            self.loop.log_error(task._exception, message, fate, task)

    def unawaited(self) -> Exception | None:
        """Return the failed assertion of a task or thread that nothing has awaited, or None.

        Call it only if no further event can happen.
        """
        errors = [each._exception for each in (*self.failed, *self.loop.threads.failed)]
        return next((with_location(self.loop, each) for each in errors if is_assertion(each)), None)

    def abandoned(self) -> Exception | None:
        """Return the exception of a task or job that this idle server holds unread, or None.

        It is a failure only if no further event can happen.
        """
        held = [(task._exception, fate_of(task)) for task in self.failed if task._log_traceback]
        threads = self.loop.threads
        held += [(job._exception, threads.races.fate_of(job)) for job in threads.unread]
        for error, fate in held:
            if is_failure(self.config, error, fate):
                add_advice(self.config, error, fate)
                return with_location(self.loop, error)
        return None

    def doubts_if_kept(self, but: Collection[int] = ()) -> tuple[Note, ...]:
        """Return the doubts that apply if the program never reads the failed tasks that it has.

        The tasks whose `id` is in `but` are left out.
        """
        unread = (task for task in self.failed if task._log_traceback and id(task) not in but)
        return tuple(doubt_if_kept(self.config, task._exception, fate_of(task)) for task in unread)

    def discard(self) -> None:
        """Like `close`, from outside `with instance:`."""
        with self:
            self.close()

    def close(self) -> None:
        """Discard this run. Its `finally` blocks have no lasting effect.

        Call this inside `with instance:`.
        """
        loop = self.loop
        loop.is_over, loop.scheduler = True, UNSCHEDULED
        loop.note, loop.yields = lambda text: None, False
        FINALIZERS.watch(self)
        guard = nullcontext() if "network" in self.config.allows else FINALIZERS.discarding()
        with warnings.catch_warnings(action="ignore"), guard:
            end_tasks_and_threads(loop)
        for each in self.sandbox.at_end:
            each()
        if self.sandbox.disk is not None:
            sandboxed(None, self.sandbox.disk.close)


def _is_busy(task: Any) -> bool:
    return not task.done() and task._fut_waiter is None
