"""Finds the fields that one step of a node reads, by running its handler again."""

from __future__ import annotations

from contextlib import suppress
from typing import Any

from happysim.content.freeze import Frozen, thaw
from happysim.errors import HappysimError
from happysim.model.actions import action_name
from happysim.model.node import Node
from happysim.step.local_step import Event, NodeState
from happysim.step.node_setup import KeptRuns
from happysim.step.process import NodeProcess
from happysim.step.tracked_node import TrackedField, can_track, fields_of, tracked_class


class HandlerReads(NodeProcess):
    """A copy of a node's process that logs which fields are read. Its outcomes are meaningless."""

    def __init__(self, process: NodeProcess) -> None:
        vars(self).update(vars(process))
        self.later_runs = KeptRuns(room=0)
        self.guard_runs = KeptRuns(room=0)
        self.state: tuple[Any, ...] = ()
        self._indexes = {name: index for index, name in enumerate(self.kind.happysim_fields)}
        self.begin()
        self._tracked: Any = can_track(self.kind) and tracked_class(
            self.kind, self.name, lambda name, index: TrackedField(self, thaw, name, index)
        )

    def begin(self) -> None:
        """Empty the log."""
        self.reads: dict[int, Any] = {}
        self.is_void = False
        self._nodes: list[Node] = []

    @property
    def touched(self) -> set[int]:
        """The indexes of the fields that every call in the log has read or assigned."""
        names = set(self._indexes) if self._nodes else set()
        for node in self._nodes:
            names.intersection_update(fields_of(node))
        return {self._indexes[name] for name in names}

    def fields(self, state: NodeState, event: Event) -> tuple[str, ...]:
        """Return the fields that the handler and the guard of `event` read in `state`.

        If that cannot be found out, return all fields.
        """
        names = self.kind.happysim_fields
        self.begin()
        if self._tracked:
            with suppress(HappysimError):  # A counterexample may end in such an error.
                if event.kind == "act":
                    actions = self.kind.happysim_handlers.actions
                    self.steps_of(state, actions[action_name(str(event.what))])
                self.run(state, event)
                return tuple(names[index] for index in sorted(self.reads))
        return tuple(names)

    def _thaw(self, fields: tuple[Frozen, ...]) -> Node:
        self.state = fields
        node: Node = object.__new__(self._tracked)
        self._nodes.append(node)
        return node

    @staticmethod
    def _freeze(
        node: Node, name: str, where: str, before: tuple[Frozen, ...] = ()
    ) -> tuple[Frozen, ...]:
        return before  # Freezing would read every field.

    def _should_rerun(self, call: object) -> bool:
        return False
