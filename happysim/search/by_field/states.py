"""Converts between the worlds of a model in one node and states of one number for each field."""

from __future__ import annotations

from collections.abc import Sequence

from happysim.content.freeze import freeze, thaw
from happysim.errors import FreezeError
from happysim.kernel.by_field import State
from happysim.kernel.contract import Numbers
from happysim.step.field_steps import value_table_for
from happysim.step.local_step import UP, NodeState
from happysim.step.process import NodeProcess
from happysim.worlds.tables.rows import Cell
from happysim.worlds.tables.tables import Tables


class UnsupportedModel(BaseException):
    """The fast search of one-node models met a feature it lacks, so the general one takes over.

    It is not an `Exception`, so that no property swallows it.
    """


class FieldStates:
    """Converts between worlds of one node and tuples with a number for each field's value.

    That node has no messages, timers or faults. If it has not started in one of the initial worlds
    `starts`, the last number of a tuple is its status.
    """

    def __init__(self, tables: Tables, starts: Sequence[Numbers]) -> None:
        process = tables.processes[0]
        assert isinstance(process, NodeProcess)
        self.tables, self.values = tables, value_table_for(process)
        _, self.fault_state, self.history = starts[0]
        first = [self._node_state(numbers) for numbers in starts]
        self.field_count = len(first[0].fields)
        self.has_status = any(each.status != UP for each in first)
        self.width = self.field_count + self.has_status
        self._up = self.values.number(UP)

    def is_up(self, state: State) -> bool:
        """Return whether the node has started in `state`."""
        return not self.has_status or state[-1] == self._up

    def state_of(self, numbers: Numbers) -> State:
        """Convert the world `numbers` to a number for each field, or raise `UnsupportedModel`."""
        return self.of_node(self._node_state(numbers))

    def of_node(self, node: NodeState) -> State:
        """Convert the local state `node` to a number per field, or raise `UnsupportedModel`."""
        if node != NodeState(node.status if self.has_status else UP, node.fields):
            raise UnsupportedModel
        columns = (*node.fields, node.status)[: self.width]
        try:
            return tuple([self.values.number(thaw(each)) for each in columns])
        except (FreezeError, RecursionError):
            raise UnsupportedModel from None

    def node_of(self, state: State) -> NodeState:
        """Convert `state`, a number for each field, to a `NodeState`, without interning it."""
        try:
            columns = [freeze(self.values.value(number)) for number in state]
        except (FreezeError, RecursionError):
            raise UnsupportedModel from None
        status = str(columns.pop()) if self.has_status else UP
        return NodeState(status, tuple(columns))

    def numbers_of(self, state: State) -> Numbers:
        """Convert `state`, a number for each field, to the interned numbers of a `World`."""
        local = self.tables.states[0].number(self.node_of(state))
        return self.tables.cells[0].number(Cell(local, ())), self.fault_state, self.history

    def _node_state(self, numbers: Numbers) -> NodeState:
        local, inbox = self.tables.cells[0].values[numbers[0]]
        if inbox or numbers[1:] != (self.fault_state, self.history):
            raise UnsupportedModel
        node: NodeState = self.tables.states[0].values[local]
        return node
