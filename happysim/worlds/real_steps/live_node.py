"""`LiveNode`: a node that is thawed once, and whose real coroutines then take several steps."""

from __future__ import annotations

from contextlib import suppress

from happysim.errors import HappysimError, ProtocolError
from happysim.model.host import Host
from happysim.model.raised import Raised
from happysim.model.waiting.real_scheduler import CoroutineHost
from happysim.step.handler_call import call_handler, new_host
from happysim.step.local_step import Outcome
from happysim.step.outcomes import result_of, result_of_failure
from happysim.worlds.real_steps.recorded_step import RecordedStep

_HOST_SLOTS = [name for base in Host.__mro__ for name in vars(base).get("__slots__", ())]


class LiveNode:
    """The node before the `first` step of a history. Call `close` at last.

    It stays alive between steps, so identity, aliases and iterators are those of Python.
    """

    def __init__(self, first: RecordedStep) -> None:
        self.node = first.process._thaw(first.state.fields)
        self.host = CoroutineHost()
        self._sandbox = first.process._sandbox_of(first.handler)

    def take(self, step: RecordedStep) -> Outcome:
        """Take `step`, with its timers, connections, clock readings and choices.

        An error of happysim is returned like any other exception, because the model had none.
        """
        try:
            return self._take(step)
        except HappysimError as error:
            text = f"{type(error).__name__}: {error}"
            return Outcome(None, raised=Raised(self.host._where, text, "in happysim"))

    def _take(self, step: RecordedStep) -> Outcome:
        node = self.node
        host = self.host
        process = step.process
        state = step.state
        fresh = new_host(process, node, state, step.event, step.handler, step.picks)
        # A coroutine keeps the host of its first step, so that one takes the place of each other.
        for slot in _HOST_SLOTS:
            setattr(host, slot, getattr(fresh, slot))
        host.resumed_at = None

        failure = call_handler(process, step.handler, node, host, state, step.event)
        call = host, state, step.event, step.handler
        if failure is not None:
            return result_of_failure(process, failure, node, *call).outcome
        # Fields that equal those of the model are shared with it, and so compared quickly.
        expected = step.outcome.state or state
        fields = process._freeze(node, process.name, host._where, expected.fields)
        return result_of(process, fields, *call).outcome

    def close(self) -> None:
        """End the coroutines that still wait."""
        # A `finally` block may do what the sandbox rejects, but no run of the model has got there.
        with suppress(ProtocolError):
            self._sandbox.run(self.host.close_coroutines, self.node)
