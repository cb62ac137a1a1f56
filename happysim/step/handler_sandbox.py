"""The sandbox of a node's handlers and guards, which also observes the code that they run."""

from __future__ import annotations

from collections.abc import Callable
from functools import lru_cache, partial
from types import FrameType
from typing import Any, TypeVar

from happysim.content.names import Name
from happysim.model.adoption.id_watch import watching_ids
from happysim.model.adoption.set_orders import sees_order
from happysim.model.note import assumption, unexplored
from happysim.model.program_form import SET_ORDERS, Untried
from happysim.model.site import Site
from happysim.model.timer import DataTimer
from happysim.sandbox.cpython import FIELD_ATOMS
from happysim.sandbox.current_handler import place_of
from happysim.sandbox.ownership import Owner, Ownership
from happysim.sandbox.rejecting_sandbox import RejectingSandbox
from happysim.step.local_step import Event, NodeState

_T = TypeVar("_T")
_PROTOCOLS = "happysim.protocols."
_SHIPPED = (Owner.PROTOCOL, Owner.ENGINE, Owner.PYTHON)
_PLAIN = FIELD_ATOMS | {Name}
_UNTRIED_ORDERS = assumption(
    "only one iteration order was tried for the sets that cannot be sorted",
    "one order of sets",
    detail=Untried(SET_ORDERS),
)


class HandlerSandbox(RejectingSandbox):
    """The sandbox of the handler `where` of the node at `site`."""

    def __init__(self, where: str, site: Site) -> None:
        super().__init__(where, site.allows)
        self._site = site

    def run(self, function: Callable[..., _T], *args: Any) -> _T:
        if self._site.ids.are_drawn:
            function = partial(watching_ids, self._site, function)
        observer = self._site.observer
        if observer is None:
            return super().run(function, *args)
        result: _T = observer.run(super().run, function, *args)
        return result

    def see_unsortable_set(self, caller: FrameType) -> None:
        if sees_order(caller):
            text = f"a set of objects that cannot be sorted had one order ({place_of(caller)})"
            self._site.assumed.add(unexplored(text))
            if SET_ORDERS not in self._site.finer_options:
                self._site.assumed.add(_UNTRIED_ORDERS)

    def run_unobserved(self, function: Callable[..., _T], *args: Any) -> _T:
        """Like `run`, for a step that `runs_only_shipped_code`, or that is observed elsewhere."""
        return super().run(function, *args)


def runs_only_shipped_code(kind: type, state: NodeState, event: Event) -> bool:
    """Return whether the step of a node of the class `kind` can call no code of the user.

    A protocol of happysim gets such code only with the classes and functions in its values.
    Observing its handlers would double their time on Python 3.11.
    """
    if not kind.__module__.startswith(_PROTOCOLS):
        return False
    pending: list[Any] = [state.fields, event.what, *state.timers]
    for value in pending:
        of_value = type(value)
        if of_value is tuple:
            pending += value
        elif of_value is DataTimer:
            pending.append(value.data)
        elif of_value not in _PLAIN and not (isinstance(value, type) and _is_shipped(value)):
            return False
    return True


@lru_cache(maxsize=1024)
def _is_shipped(kind: type) -> bool:
    return Ownership().of_module(kind.__module__) in _SHIPPED
