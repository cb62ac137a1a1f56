"""`Caller`: sends the requests of `call` and `call_all`, and collects their answers."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from happysim.errors import ProtocolError
from happysim.model.counters.freezing import unhashed_copy
from happysim.model.waiting.calls import ANY_CALL, Answer, Failure, NodeCall, QuorumTimeout
from happysim.model.waiting.conditions import function_of
from happysim.model.waiting.misuse import not_a_request
from happysim.model.waiting.operations import Recorder
from happysim.model.waiting.task_list import new
from happysim.model.waiting.tasks import (
    CALL_TIMEOUT,
    RESEND,
    Calling,
    Frame,
    Origin,
    Quorum,
    Resend,
)

# Pairs of a callee and its request.
Requests = list[tuple[str, Any]]
_LOST = "the connection has ended; the request may still take effect"


class Caller(Recorder):
    """The part of `Scheduler` for calls, and for the connections that they use on `tcp()`."""

    __slots__ = ()

    def _begin_call(self, to: str, request: Any, timeout: Any, resend: Any) -> Calling:
        return self._send([(to, request)], None, timeout, resend)

    def _begin_call_all(
        self, requests: Requests, needed: int | None, timeout: Any, resend: Any, is_enough: Any
    ) -> Calling | None:
        """Send the `requests`. Return None if no answer is needed."""
        if not requests:
            return None
        quorum = new(Quorum, (needed, frozenset([to for to, _ in requests]), frozenset()))
        if needed == 0 or (needed is None and self._check(is_enough, {})):
            wait = self._send(requests, quorum, None, None)
            if wait.lane:
                self._record_answer(wait, None, None)
            return None
        return self._send(requests, quorum, timeout, resend)

    def _send(
        self, requests: Requests, quorum: Quorum | None, timeout: Any, resend: Any
    ) -> Calling:
        node = self._node
        host = self._host
        number = self._take_number(requests)
        first, request = requests[0]
        self._send_requests(requests, number)
        if host._logs_sends:
            self._log_calls(requests, timeout is not None)
        lane = self._record_call(request, quorum is not None) if node.happysim_client else 0
        if timeout is not None:
            self._set_timer(CALL_TIMEOUT, number, timeout)
        if resend is not None:
            self._set_timer(RESEND, number, resend)
            resend = Resend(resend, frozenset(unhashed_copy(requests)))
        connections = None
        if host._site.needs is not None:
            peers = [to for to, _ in requests if to != node.name]
            connections = frozenset([(to, host._current_connection(to)) for to in peers])
        # A quorum usually leaves answers behind. To reuse its number if not would only add states.
        is_reusable = resend is None and (quorum is None or quorum.needed == len(requests))
        name = type(request).__name__
        to = first if quorum is None else None
        has_timeout = timeout is not None
        items = (number, name, to, quorum, is_reusable, has_timeout, resend, connections, lane)
        return new(Calling, items)

    def _take_number(self, requests: Requests) -> int:
        """Return the number for a new call of `requests`."""
        number: int
        number, self._node.call_numbers = self._node.call_numbers.take()
        return number

    def _release_number(self, number: int) -> None:
        """Let a later call use `number`, whose last answer has come, unless a copy may follow."""
        if not self._host._may_get_copy(number):
            self._node.call_numbers = self._node.call_numbers.release(number)

    def _send_requests(self, requests: Iterable[tuple[str, Any]], number: int) -> None:
        kind = call = None
        for to, request in requests:
            if call is None or type(request) is not kind:
                kind = type(request)
                call = NodeCall(self._host._site.name, number, kind.__name__)
            try:
                self._host._send_call(to, request, call)
            except ProtocolError:
                if (problem := not_a_request(request)) is None:
                    raise
                raise ProtocolError(problem) from None

    def _index_of_call(self, number: int) -> int | None:
        for index, task in enumerate(self._tasks):
            if task is not None and type(task.wait) is Calling and task.wait.number == number:
                return index
        return None

    def _calls_to(self, callee: str, request: str) -> list[int]:
        """Return the numbers of the calls of `request` that wait for an answer of `callee`."""
        numbers = []
        for task in self._tasks:
            if task is not None and type(task.wait) is Calling and task.wait.request == request:
                quorum = task.wait.quorum
                if callee == task.wait.to or (quorum is not None and callee in quorum.missing):
                    numbers.append(task.wait.number)
        return numbers

    def receive(self, sender: str, answer: Answer) -> None:
        """Pass `answer` to the task that waits for it, if there is one."""
        number = answer.number
        if number == ANY_CALL and (numbers := self._calls_to(sender, answer.request)):
            number = self._host.choose(numbers)
        index = self._index_of_call(number)
        if index is None:
            return
        result = answer.value
        error = result.error if type(result) is Failure else None
        self._callees_error = error
        is_last = answer.kept_by is None
        self._settle(index, answer.kept_by or sender, result, error, is_last)

    def _settle(
        self, index: int, callee: str, result: Any, error: BaseException | None, is_last: bool
    ) -> None:
        """Give the call of task `index` the `result` or the `error` of `callee`.

        If it `is_last`, no other answer of that callee can follow.
        """
        wait = self._tasks[index].wait
        number, request, to, quorum, is_reusable, has_timeout, resend, connections, lane = wait
        is_reusable = is_reusable and is_last
        if quorum is not None:
            needed, missing, answers = quorum
            if callee not in missing:
                return
            missing = missing - {callee}
            if error is None:
                answers = answers | {(callee, result)}
            if needed is None:
                has_ended, error = self._ask_function(index, answers, missing)
            else:
                has_ended = len(answers) >= needed or len(answers) + len(missing) < needed
            if not has_ended:
                quorum = new(Quorum, (needed, missing, answers))
                if connections:
                    connections = frozenset([pair for pair in connections if pair[0] != callee])
                items = (number, request, to, quorum, is_reusable, has_timeout, resend, connections)
                self._set_wait(index, new(Calling, (*items, lane)))
                return
            is_reusable = is_reusable and not missing
            result = unhashed_copy(dict(sorted(answers)))
        if is_reusable:
            self._release_number(number)
        if lane:
            self._record_answer(wait, result, error)
        self._wake(index, result, error)

    def _ask_function(
        self, index: int, answers: frozenset[tuple[str, Any]], missing: frozenset[str]
    ) -> tuple[bool, BaseException | None]:
        """Return whether the call of task `index` ends, and the error of its function, if any."""
        if not missing:
            return True, None
        return self._evaluate(index, unhashed_copy(dict(sorted(answers))))

    def _evaluate(self, index: int, *arguments: Any) -> tuple[bool, BaseException | None]:
        """Call the function of task `index`. Return whether the task goes on, and its error."""
        host = self._host
        task = self._tasks[index]
        *_, root = index, *self._callers_of(task)
        before = host._sender, self.origin
        self.origin = self._tasks[root].origin or Origin()
        host._sender = self.origin.sender
        try:
            function = self._function_of(task.frames[-1])
            return self._check(function, *arguments), None
        except ProtocolError as error:
            raise self._located(error, task.frames[-1]) from None
        except Exception as error:
            return True, error
        finally:
            host._sender, self.origin = before

    def _function_of(self, frame: Frame) -> Any:
        """Return the function of the wait at `frame`."""
        return function_of(frame, self._routines, self._node, self._host)

    def time_out(self, number: int) -> None:
        """End the call `number`, whose timeout has fired."""
        index = self._index_of_call(number)
        assert index is not None, "a task cancels its timers when it goes on"
        wait = self._tasks[index].wait
        error = TimeoutError() if wait.quorum is None else QuorumTimeout(dict(wait.quorum.answers))
        if wait.lane:
            self._record_answer(wait, None, error)
        self._wake(index, error=error, fired=CALL_TIMEOUT)

    def resend(self, number: int) -> None:
        """Send the requests of the call `number` again, to the callees that have not answered."""
        index = self._index_of_call(number)
        assert index is not None, "a task cancels its timers when it goes on"
        wait = self._tasks[index].wait
        requests = sorted(wait.resend.requests)
        if wait.quorum is not None:
            requests = [(to, request) for to, request in requests if to in wait.quorum.missing]
        self._send_requests(requests, number)
        self._set_timer(RESEND, number, wait.resend.seconds, self._tasks[index])

    def end_connection(self, peer: str, connection: int) -> None:
        """Fail the calls that use that `connection` to `peer`, in either direction."""
        ended = peer, connection
        if self.origin is not None and (self.origin.sender, self.origin.connection) == ended:
            self.origin = self.origin._replace(connection=-connection)
        for index, task in enumerate(self._tasks):
            if task is None:
                continue
            origin = task.origin
            if type(origin) is Origin and (origin.sender, origin.connection) == ended:
                self._tasks[index] = task._replace(origin=origin._replace(connection=-connection))
            if type(task.wait) is Calling and ended in (task.wait.connections or ()):
                self._settle(index, peer, None, ConnectionError(_LOST), is_last=False)
