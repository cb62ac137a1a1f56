"""`NodeSetup`: what all steps of one node share, and the tools to run that node's code."""

from __future__ import annotations

from collections.abc import Callable, Hashable
from dataclasses import dataclass
from typing import Any, ClassVar, NamedTuple, TypeVar

from happysim.content.freeze import Frozen, thaw_attributes
from happysim.model.adoption import unique_ids
from happysim.model.adoption.adopted import assumed_of
from happysim.model.adoption.adopted_sharing import lost_at_restart
from happysim.model.caught_errors import watch_caught_errors
from happysim.model.faults import Faults
from happysim.model.node import Node, may_share_values
from happysim.model.program_form import FILE_CHANGES
from happysim.model.program_node import is_program
from happysim.model.raised import AfterRaise
from happysim.model.site import Site, SiteOwner
from happysim.sandbox.early_bindings import rebind_from
from happysim.sandbox.intercept import watch
from happysim.step.call_limit import limited
from happysim.step.copied_constants import compared_by, comparer_in, copy_doubts
from happysim.step.handler_sandbox import HandlerSandbox
from happysim.step.local_step import Event, NodeState, Outcome
from happysim.step.node_disk import NodeDisk
from happysim.step.node_fields import freeze_fields
from happysim.step.stopped_clocks import stopped_clocks
from happysim.step.usage.caught_calls import watch_wrong_calls
from happysim.step.usage.declarations import check_class
from happysim.step.write_order import WriteOrder

_T = TypeVar("_T")
# A handler's first runs are all checked for determinism, then one in `CHECKED_EVERY`.
CHECKED_FIRST = 8
CHECKED_EVERY = 61


class FirstRun(NamedTuple):
    """One of the first runs of the handler `name`: its input, and its `outcome`."""

    state: NodeState
    event: Event
    name: str
    picks: tuple[int, ...]
    outcome: Outcome


class KeptRuns(list[_T]):
    """Runs to repeat if suspect state has changed. There is `room` for so many in all."""

    def __init__(self, room: int = 1000) -> None:
        super().__init__()
        self.room = room

    @property
    def is_full(self) -> bool:
        """Whether later runs are not kept."""
        return len(self) >= self.room

    def __reduce__(self) -> tuple[Any, ...]:
        """Pickle as empty, because another process has its own state."""
        return KeptRuns, (self.room,)


@dataclass
class NodeSetup(SiteOwner):
    """The settings of one node's `NodeProcess`, with its sandboxes and its counts of calls.

    Attributes:
        name: The node's name.
        kind: The node's class.
        made_with: The initial values of its fields.
        site: What its host knows about the world, such as its peers.
        faults: The scenario's fault budgets.
        after_raise: Whether an exception in a handler ends the run, or only crashes the node.
        call_seconds: The time limit for one call of a handler, if any.
    """

    name: str
    kind: type[Node]
    made_with: tuple[Frozen, ...]
    site: Site
    faults: Faults
    after_raise: AfterRaise = AfterRaise.END
    call_seconds: float | None = None
    # A subclass may define this method, which gets each new host before its handler does.
    prepare_host: ClassVar[Callable[[Any, Any], None] | None] = None

    def __post_init__(self) -> None:
        check_class(self.kind)
        # Intercept clocks, randomness and I/O, even if the class has imported such a function.
        watch()
        watch_caught_errors()
        watch_wrong_calls(self.kind)
        rebind_from(self.kind)
        self._compares_constants = bool(compared_by(self.kind))
        self._compares_variables = bool(comparer_in(self.kind))
        if self._compares_constants:
            self.site.assumed.update(copy_doubts(self.kind, self.made_with, None))
        if unique_ids.are_drawn() and unique_ids.has_ids(self.made_with):
            self.site.ids.are_drawn = True
        # How often each handler or guard has run, and the actions that have been taken.
        self._calls: dict[Hashable, int] = {}
        self._actions_taken: set[str] = set()
        # The first runs of each handler, which `confirm_first_runs` repeats.
        self.first_runs: list[FirstRun] = []
        # More runs, and the steps that guards have enabled, for `kept_calls`.
        self.later_runs: KeptRuns[FirstRun] = KeptRuns()
        self.guard_runs: KeptRuns[tuple[NodeState, str, tuple[str, ...]]] = KeptRuns()
        # Whether every run is checked for determinism, because a difference has been seen.
        self.is_suspect = False
        self._sandboxes: dict[str, HandlerSandbox] = {}
        handlers = self.kind.happysim_handlers
        self.site.timers = handlers.timers
        # The name of the handler for each class of messages.
        self._message_handlers = handlers.receives
        for message in self.site.messages:
            if hasattr(message, "happysim_is_request") and (name := handlers.handler_of(message)):
                self._message_handlers[message] = name
        self.disk = NodeDisk(self.kind, self.made_with, self.site, self.faults)
        self.write_order: WriteOrder | None = None
        may_tear = self.faults.tears and self._may_crash and not is_program(self.kind)
        if may_tear and len(self.disk.names) > 1:
            self.write_order = WriteOrder(self.kind, self.disk.names)
        # A search crashes a program by itself, not at the syncs of the node that runs it.
        syncs_files = getattr(self.kind, "happysim_syncs_files", False)
        is_finer = FILE_CHANGES in self.site.finer_options
        crashes_at_syncs = not is_program(self.kind) or (syncs_files and is_finer)
        self._has_crash_points = self.faults.crashes > 0 and self._may_crash and crashes_at_syncs

    @property
    def _may_crash(self) -> bool:
        return not self.faults.crashable or self.name in self.faults.crashable

    @property
    def assumed(self) -> set[str]:
        """The texts of the assumptions made so far for this node's `adopt`ed objects.

        An example is the randomness that they draw, which no search varies.
        """
        notes = {*assumed_of(self.made_with), *self.site.assumed}
        if self.faults.restarts and self._may_crash:
            notes |= set(lost_at_restart(notes))
        return notes | stopped_clocks(self.kind, notes, self.site.allows)

    def _should_rerun(self, call: Hashable) -> bool:
        """Count a run of the handler or guard `call`. Return whether to rerun and compare it."""
        count = self._calls.get(call, 0)
        self._calls[call] = count + 1
        return count < CHECKED_FIRST or count % CHECKED_EVERY == 0 or self.is_suspect

    def limited(self, handler: Callable[..., _T]) -> Callable[..., _T]:
        """Return `handler` under the limit `call_seconds`, if there is one and it applies."""
        # The step of a program is mostly our own code, which must not be interrupted.
        if self.call_seconds is None or is_program(self.kind):
            return handler
        return limited(handler, self.call_seconds)

    def has_run(self, handler: str) -> bool:
        """Return whether `handler` ever ran. An action that was disabled has not."""
        is_action = handler in self.kind.happysim_handlers.actions
        return handler in (self._actions_taken if is_action else self._calls)

    @property
    def handlers_run_count(self) -> int:
        """A number that grows whenever `has_run` becomes true of another handler."""
        return len(self._calls) + len(self._actions_taken)

    def _where(self, name: str) -> str:
        """Return the description of the handler `name` for error messages."""
        return self._sandbox_of(name).where

    def _sandbox_of(self, name: str) -> HandlerSandbox:
        """Return the sandbox in which the handler `name` runs."""
        sandbox = self._sandboxes.get(name)
        if sandbox is None:
            where = self.kind.happysim_where(name, self.name)
            sandbox = self._sandboxes[name] = HandlerSandbox(where, self.site)
        return sandbox

    # `FieldCache` and `HandlerReads` replace these two, to see which fields a handler reads.

    def _thaw(self, fields: tuple[Frozen, ...]) -> Node:
        """Return a fresh node that has the frozen `fields`."""
        node = object.__new__(self.kind)
        values = node.__dict__
        values["name"] = self.name
        thaw_attributes(values, self.kind.happysim_fields, fields, may_share_values(self.kind))
        return node

    _freeze = staticmethod(freeze_fields)
