"""`HostHooks`: the private methods of a host that only extensions call. No handler does.

Programs, Byzantine nodes and adopted objects act through their node's host, but need more than its
public methods. These hooks are written for a search. A simulation's `LiveHost` overrides most.
"""

from __future__ import annotations

from typing import Any

from happysim.content.freeze import Frozen, freeze
from happysim.model.draws import Draw, take_answer
from happysim.model.message import freeze_message
from happysim.model.readings import Readings
from happysim.model.script import Operation
from happysim.model.send_log import UNASKED, Place, Sent
from happysim.model.site import Site


class HostHooks:
    """The base of `Host`, which sets and describes the attributes that are declared here."""

    # The hooks assign only these.
    __slots__ = ("_events", "_forged")

    _site: Site
    _where: str
    _sends: list[tuple[str, Frozen, Operation | None]]
    _events: tuple[tuple[str, str, Frozen], ...]
    _forged: tuple[tuple[str, str, Frozen], ...]
    _options: list[list[Frozen]]
    _picks: list[int]
    _readings: Readings
    _draws_left: list[Draw] | None
    # True if the node runs on real sockets.
    _is_real = False
    # Whether it fills the `SendLog` of its site.
    _logs_sends = True

    def _use(self, what: str) -> str:
        raise NotImplementedError

    def _reading(self, clock: str) -> int:
        raise NotImplementedError

    # -- for Byzantine nodes ---------------------------------------------------------------------

    def _note_lie(self) -> None:
        """Count a deviation from the protocol, as evidence that this fault was injected."""
        self._site.lies += 1

    def _forge(self, source: str, to: str, message: Any) -> None:
        """Send a message under the name of another node."""
        where = self._use("send")
        frozen = freeze_message(message, where)
        self._site.check_receiver(to, message, where)
        self._forged += ((source, to, frozen),)

    # -- for programs ----------------------------------------------------------------------------

    def _request(self, to: str, message: Any, operation: Operation | None) -> None:
        """Send `message` to `to` as the call `operation`, or one-way if None."""
        self._site.check_receiver(to, message, self._where)
        self._sends.append((to, freeze(message), operation))
        if operation is not None:
            self._site.send_log.sent.add(Sent(UNASKED, to, type(message), Place.OPERATION))

    def _record_for(self, what: str, client: str, value: Any) -> None:
        """Add an event of `client` to the history, with its operation or result.

        `what` is "invoke", "complete" or "abandon".
        """
        self._events += ((what, client, freeze(value, self._where)),)

    def _record_choice(self, option: object) -> None:
        """Record `option` in this step's text, as if `choose` had had only that option."""
        self._options.append([freeze(option)])
        if len(self._picks) < len(self._options):
            self._picks.append(0)

    def _value_of(self, wanted: Draw) -> int | None:
        """Return the value for the draw `wanted` of a simulated program, or None if it has none.

        This host only replays. `LiveHost` draws a new value if none is recorded.
        """
        return self._recorded_value(wanted)

    def _given_value(self, wanted: Draw) -> int | None:
        """Like `_value_of`, except that not even `LiveHost` draws a new value."""
        return self._recorded_value(wanted)

    def _is_cut_off(self, peer: str, record: Draw) -> bool:
        """Return whether the link to `peer` is cut. A step that finds it cut has that `record`."""
        return bool(self._given_value(record))

    def _recorded_value(self, wanted: Draw) -> int | None:
        """Use up the value that the replayed run has for the draw `wanted`, or return None."""
        return take_answer(self._draws_left or [], wanted)

    # -- for adopted and connected objects -------------------------------------------------------

    @property
    def _is_simulated(self) -> bool:
        """Whether the handler runs in a simulation, which proves nothing."""
        return False

    @property
    def _drives_object_clock(self) -> bool:
        """Whether a tick sets a connected object's clock by `_object_reading`."""
        return self._readings.has_object_time()

    def _object_reading(self, clock: str, own: int) -> int | None:
        """Return what an adopted object reads from `clock`, or None if it reads its `own` clock.

        Under a timing, `own` is 0 unless a sleep or `adopt.advance` has moved it.
        """
        recorded = self._readings.take_object_time()
        if recorded is not None:
            return recorded
        if not self._site.has_timing:
            return None
        return max(self._reading(clock), own) if own else self._reading(clock)
