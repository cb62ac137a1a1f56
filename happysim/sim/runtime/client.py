"""Simulated clients: each runs a script that sends a request and waits for the response."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from math import inf
from typing import Any

from happysim.content.describe import describe
from happysim.content.freeze import thaw
from happysim.errors import is_error
from happysim.model.choice import Kind
from happysim.model.message import freeze_message
from happysim.model.script import (
    CHOOSE,
    Choose,
    LiveScript,
    Operation,
    Post,
    Request,
    Response,
    Sleep,
    TimedOut,
    continues_choosing,
    ending_of,
    sends_with_choices,
)
from happysim.sandbox.panics import exception_or_panic
from happysim.sim.runtime.event_queue import EventQueue, LivelockDetector
from happysim.sim.runtime.node import Observer, StepDetails
from happysim.sim.runtime.route import Route
from happysim.sim.runtime.sockets import Sockets
from happysim.sim.runtime.values import stable
from happysim.step.local_step import ScriptState, raised_in_script
from happysim.step.script_process import ScriptProcess

# A call is a retry if its request and result are those of one of this many calls before it.
_RECENT_CALLS = 8


class EndlessRetries(Exception):
    """A client has made `retries_max` retries in a row. A higher limit lets the run go on."""


class LiveClient:
    """A client script in a simulation. It sends its next request as soon as it has a response."""

    gate: None = None
    sockets: Sockets | None = None
    is_up = True
    retries_max = inf
    # If set, it returns the time at which to make the call with a given number. That ends each
    # sleep whose range begins at 0.
    time_of_call: Callable[[int], int] | None = None

    def __init__(
        self,
        process: ScriptProcess,
        event_queue: EventQueue,
        routes: dict[str, Route],
        record: Callable[[str, str, Any], None],
        draw: Callable[[], float],
        slot: int,
    ) -> None:
        self.process, self.slot, self.name = process, slot, process.name
        self.event_queue, self.routes, self.record, self.draw = event_queue, routes, record, draw
        self.observe: Observer | None = None
        self.raised: Any = None
        # The current step. It stays set if an error interrupts the step.
        self.aborted_step: StepDetails | None = None
        self.waiting = False
        # The texts of the options that belong to its latest request or action, and to its next.
        self.picks: list[str] = []
        self.next_picks: list[str] = []
        self._steps, self._look_at, self._livelock_detector = 0, 1, LivelockDetector()
        self.script = LiveScript(process.script, process.site)
        # The latest requests and results since it has slept, and the number of retries in a row.
        self._recent: deque[tuple[Any, Any]] = deque(maxlen=_RECENT_CALLS)
        self._retries = 0

    def start(self) -> None:
        """Run the script up to its first request."""
        self.script.start()
        self._schedule_request()

    def resume_as(self, state: ScriptState) -> None:
        """Restore the script to `state`, if the simulation starts from a world in mid-run."""
        self.script.start()
        for answer in state.answers:
            self.script.answer(thaw(answer))
        self.waiting = state.waiting
        if self.waiting:
            self._set_timeout()
        else:
            self._schedule_request()

    def _schedule_request(self) -> None:
        """Schedule the script's next request or choices, or the end of its sleep."""
        request, now = self.script.request, self.event_queue.now
        if isinstance(request, Sleep):
            span = request.high_ns - request.low_ns
            delay = request.low_ns + (int(self.draw() * span) if span else 0)
            if self.time_of_call is not None and not request.low_ns:
                delay = min(span, max(0, self.time_of_call(self.script.number) - now))
                self.event_queue.at(now + delay, self.wake_for_call, self.script.number)
            else:
                self.event_queue.at(now + delay, self.wake)
        elif request is not None:
            self.event_queue.at(now, self.choose if isinstance(request, Choose) else self.ask)

    def _resume_script(self, value: Any) -> bool:
        """Resume the script with `value`, and schedule what follows. Return False if it raises."""
        if has_run := self._answer(value):
            self._schedule_request()
        return has_run

    def _answer(self, value: Any) -> bool:
        self._steps += 1
        if self._steps == self._look_at:
            self._look_at *= 2
            self._livelock_detector.check(self.name, self._steps, self.event_queue.now)
        if self.retries_max < inf:
            self._count_retry(self.script.request, value)
        try:
            self.script.answer(value)
        except (exception_or_panic(), SystemExit) as error:
            if is_error(error):
                raise
            self.raised = raised_in_script(self.name, error)
            self.event_queue.stopped = True
            return False
        for each in self.script.posted:
            self._send(each, None)
        return True

    def _count_retry(self, request: Any, result: Any) -> None:
        if isinstance(request, Request):
            call = request.message, result
            self._retries = self._retries + 1 if call in self._recent else 0
            self._recent.append(call)
        elif isinstance(request, Sleep):
            self._recent.clear()

    def _send(self, request: Request | Post, operation: Operation | None) -> Any:
        about = f"call {operation.number}" if operation else f"a message to {request.to}"
        where = f"script {self.name}, {about}"
        freeze_message(request.message, where)
        self.process.site.check_receiver(request.to, request.message, where)
        if operation is not None or isinstance(request, Post):
            self.process.log_send(request)
        message = stable(request.message)
        if self.sockets is None:
            self.routes[request.to].send(message, operation, self.event_queue.now)
        else:
            self.sockets.begin_step()
            self.sockets.send(request.to, message, operation, self.event_queue.now)
        return message

    # -- steps -----------------------------------------------------------------------------------

    def choose(self, *_: Any) -> None:
        """Make the script's next choices. They are a step only if no request follows them."""
        script, self.picks = self.script, []
        self.aborted_step = Kind.ACT, "", CHOOSE, None
        while True:
            assert isinstance(script.request, Choose)
            option = script.request.frozen[self._pick(script.request)]
            self.picks.append(describe(option))
            has_run = self._answer(thaw(option))
            if not (has_run and continues_choosing(script.request, script.posted, len(self.picks))):
                break
        self.aborted_step = None
        if has_run:
            self._schedule_request()
        if has_run and sends_with_choices(script.request, script.posted):
            self.next_picks = self.picks
        elif self.observe is not None:
            self.observe(Kind.ACT, self, "", CHOOSE, None)

    def _pick(self, request: Choose) -> int:
        """Return the index of the option of `request` to take."""
        return int(self.draw() * len(request.frozen))

    def ask(self, *_: Any) -> None:
        """Send the request that the script has made."""
        if self._retries >= self.retries_max:
            # The request stays pending, so that the run does not look quiescent.
            self.event_queue.at(self.event_queue.now, self.ask)
            raise EndlessRetries(f"{self.name} had retried {self._retries:,} times without a pause")
        self.picks, self.next_picks = self.next_picks, []
        request = self.script.request
        assert isinstance(request, Request | Post)
        operation = None
        if isinstance(request, Request):
            operation = Operation(self.name, self.script.number)
        message = self._send(request, operation)
        if operation is None:
            self.aborted_step = Kind.INVOKE, request.to, message, None
            self._resume_script(None)
        else:
            self.waiting = True
            self.record("invoke", self.name, message)
            self._set_timeout()
        self.aborted_step = None
        if self.observe is not None:
            self.observe(Kind.INVOKE, self, request.to, message, operation)

    def _set_timeout(self) -> None:
        request = self.script.request
        if isinstance(request, Request) and request.timeout_ns is not None:
            self.event_queue.at(
                self.event_queue.now + request.timeout_ns, self.expire, self.script.number
            )

    def awaits(self, number: int) -> bool:
        """Return whether the script is waiting for the response to call `number`."""
        return self.waiting and self.script.number == number

    def expire(self, number: int, *_: Any) -> None:
        """Time out call `number`, unless its response has arrived."""
        if not self.awaits(number):
            return
        self.waiting = False
        self.aborted_step = Kind.FIRE, "", "timeout", None
        if self._resume_script(TimedOut()):
            self.record("abandon", self.name, None)
        self.aborted_step = None
        if self.observe is not None:
            self.observe(Kind.FIRE, self, "", "timeout", None)

    @property
    def may_wake(self) -> bool:
        """Whether the script is in a sleep that may end at any time."""
        return isinstance(self.script.request, Sleep) and not self.script.request.low_ns

    def wake_for_call(self, number: int, *_: Any) -> None:
        """End the sleep before the call `number`, unless an adversary has ended it earlier."""
        if self.may_wake and self.script.number == number:
            self.wake()

    def wake(self, *_: Any) -> None:
        """Resume the script after a sleep."""
        self.aborted_step = Kind.FIRE, "", "sleep", None
        self._resume_script(None)
        self.aborted_step = None
        if self.observe is not None:
            self.observe(Kind.FIRE, self, "", "sleep", None)

    def receive_notice(self, route: Route, notice: Any, is_seen: bool) -> None:
        """Take the step for a `notice` of `tcp()`, which a script does not see."""
        route.delivered += 1
        if self.observe is not None:
            self.observe(Kind.DELIVER, self, route.source, notice, None)

    @staticmethod
    def receive(route: Route, message: Response, operation: Operation | None, epoch: int) -> None:
        """Deliver the response `message` to the client. One to an earlier call is ignored.

        It was lost in flight if `epoch`, the route's epoch when it was sent, is outdated.
        """
        if epoch != route.epoch:
            route.note_severed(message)
            return
        route.delivered += 1
        client: LiveClient = route.target
        if client.awaits(message.number):
            client.waiting = False
            client.aborted_step = Kind.DELIVER, route.source, message, operation
            if client._resume_script(message.value):
                client.record(ending_of(message.value), client.name, message.value)
            client.aborted_step = None
        if client.observe is not None:
            client.observe(Kind.DELIVER, client, route.source, message, operation)
