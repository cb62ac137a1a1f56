"""Live variable analysis on the tables: resets the fields that nothing reads before assigning them.

A follower keeps the votes of its last campaign, and so has several local states that no step can
distinguish. A node's *role* is its status, the names of its timers, and its Boolean and enumerated
fields. A field is *live* in a role if some step reads it there, or leaves it alone and leads to a
role in which it is live. A field that a property reads is always live.

The analysis knows only the steps seen so far. So an attempt resets what was dead when it began, and
counts only if its own steps and checks have left all that dead. Then a state and its reset form
take the same steps to such a pair again, because no handler has seen the difference.
"""

from __future__ import annotations

import copy
import enum
from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from functools import reduce
from operator import or_
from typing import Any

from happysim.kernel.bits import bits
from happysim.kernel.state_sets.contract import NONE
from happysim.search.runs import work as prices
from happysim.search.state_sets.checks import Check
from happysim.search.state_sets.field_access import Access, FieldAccess, mask_of
from happysim.search.state_sets.local_graph import LocalGraph, Transition
from happysim.search.state_sets.model import Question
from happysim.step.local_step import DOWN, UP, NodeState
from happysim.worlds.tables.rows import Numbering

# A field with more different texts than this holds data, and not the name of a role.
_ROLE_NAMES_MAX = 8
# Resetting must leave at most this part of the local states, because the analysis has a cost.
_STATES_LEFT_MAX = 0.9


class DeadFields:
    """The analysis for the node `slot` of `graph`. `states` is a sample of its local states."""

    def __init__(
        self, graph: LocalGraph, slot: int, access: FieldAccess, states: Collection[int]
    ) -> None:
        self._graph = graph
        self._tables = graph.tables
        self._slot = slot
        self._access = access
        # Unlike the constructor's values, these are inside every bound that the search chooses.
        self._initial = self._value(graph.first_states[slot]).fields
        self._role_fields: list[int] = []
        # The fields that may be reset. A crash resets them too, and no disk has them.
        self._candidates = 0
        self._sort_fields([self._value(state).fields for state in states])
        self._roles = Numbering()
        self._role_of: dict[int, int] = {}
        self._live: defaultdict[int, int] = defaultdict(int)
        # By two roles: the fields that some step from the first to the second leaves alone.
        self._kept: defaultdict[tuple[int, int], int] = defaultdict(int)

    def fork(self) -> DeadFields:
        """Return a copy, whose further steps this analysis does not see."""
        other = copy.copy(self)
        other._live = self._live.copy()
        other._kept = self._kept.copy()
        return other

    def _value(self, state: int) -> NodeState:
        number = self._graph.number_in_tables(self._slot, state)
        value: NodeState = self._tables.states[self._slot].values[number]
        return value

    def _sort_fields(self, sample: Collection[tuple[Any, ...]]) -> None:
        kind = self._access.process.kind
        for index, name in enumerate(kind.happysim_fields):
            values = {fields[index] for fields in sample}
            is_volatile = not (kind.happysim_durable[index] or name in kind.happysim_ghosts)
            if len(values) == 1:
                continue
            if len(values) <= _ROLE_NAMES_MAX and all(map(self._names_role, values)):
                self._role_fields.append(index)
            elif is_volatile:
                self._candidates |= 1 << index

    def _names_role(self, frozen: Any) -> bool:
        if isinstance(frozen, str):
            return frozen not in self._tables.slot_of
        return frozen is None or is_flag(frozen)

    def role(self, state: int) -> int:
        """Return the number of the role of the local `state`."""
        role = self._role_of.get(state)
        if role is None:
            value = self._value(state)
            timers = frozenset(getattr(timer, "name", timer) for timer in value.timers)
            flags = [value.fields[index] for index in self._role_fields]
            role = self._roles.number((value.status, timers, *flags))
            self._role_of[state] = role
            if value.status != UP:
                self._live[role] = self._candidates
        return role

    def note_steps(self, state: int, message: int, transitions: Sequence[Transition]) -> None:
        """Add the `transitions` from `state` that deliver `message`, or nothing."""
        role = self.role(state)
        if not self._candidates & ~self._live[role]:
            return
        if any(transition.effect is None for transition in transitions):
            self._live[role] = self._candidates
            return
        graph = self._graph
        access = self._access
        number = graph.number_in_tables(self._slot, state)
        work_before = access.work
        if message == NONE:
            self._live[role] |= access.of_guards(number)
            for event in self._tables.events(self._slot, number):
                effects = self._tables.event_effects(self._slot, number, event)
                after = [graph.state_after(self._slot, effect) for effect in effects]
                self._note(role, access.of_event(number, event, event), after)
        else:
            envelope = graph.envelope(message)
            after = [transition.after for transition in transitions if transition.after != state]
            self._note(role, access.of_event(number, access.arrival(envelope), envelope), after)
        graph.work += prices.SET_MESSAGE + access.work - work_before

    def _note(self, role: int, access: Access, next_states: Iterable[int]) -> None:
        self._live[role] |= access.reads
        for after in next_states:
            if after != NONE and self._value(after).status != DOWN:
                self._kept[role, self.role(after)] |= ~access.touched

    def note_checked(self, fields: int) -> None:
        """Add that a property has read the mask `fields`."""
        self._candidates &= ~fields

    def dead_in(self, roles: Iterable[int]) -> dict[int, int]:
        """Return a mask of the dead fields for each of `roles`."""
        if self._tables.pasts is not None:
            self.note_checked(mask_of(self._tables.pasts.fields_read[self._slot]))
        self._spread_backwards()
        return {role: self._candidates & ~self._live[role] for role in roles}

    def _spread_backwards(self) -> None:
        has_changed = True
        while has_changed:
            has_changed = False
            for (role, next_role), kept in self._kept.items():
                if new := self._live[next_role] & kept & ~self._live[role]:
                    self._live[role] |= new
                    has_changed = True

    def with_initial(self, state: int, mask: int) -> int:
        """Return `state` with the initial value in each field of `mask`."""
        value = self._value(state)
        fields = list(value.fields)
        for index in bits(mask):
            fields[index] = self._initial[index]
        number = self._tables.states[self._slot].number(value._replace(fields=tuple(fields)))
        return self._graph.state_of(self._slot, number)


class FieldReset:
    """Resets the fields that the analysis `fields` finds dead in `roles` now."""

    def __init__(self, fields: DeadFields, roles: Iterable[int]) -> None:
        self.fields = fields
        self._dead = fields.dead_in(roles)
        self._results: dict[int, int] = {}

    @property
    def mask(self) -> int:
        """The fields that it resets in any role."""
        return reduce(or_, self._dead.values(), 0)

    def of(self, state: int) -> int:
        """Return the local `state` with the initial value in each dead field."""
        if state not in self._results:
            dead = self._dead.get(self.fields.role(state), 0)
            self._results[state] = self.fields.with_initial(state, dead) if dead else state
        return self._results[state]

    def fork(self) -> FieldReset:
        """Return a copy with an analysis of its own."""
        return FieldReset(self.fields.fork(), self._dead)

    def corrected(self) -> FieldReset:
        """Return this object if its fields are still dead, or else one that resets fewer."""
        if self.fields.dead_in(self._dead) == self._dead:
            return self
        return FieldReset(self.fields, self._dead)


def resets_for(
    graph: LocalGraph, questions: Collection[Question], checks: Sequence[Check]
) -> dict[int, FieldReset]:
    """Return the resets, by process, that pay in a search with these `questions` and `checks`."""
    resets = {}
    for slot in range(graph.count):
        access = graph.field_access(slot)
        own = [(state, message) for asked, state, message, _ in questions if asked == slot]
        if access is None or not own:
            continue
        states = dict.fromkeys(state for state, _ in own)
        fields = DeadFields(graph, slot, access, states)
        for check in checks:
            fields.note_checked(check.fields_read(slot))
        for state, message in own:
            fields.note_steps(state, message, graph.transitions(slot, state, message))
        reset = FieldReset(fields, map(fields.role, states))
        if len(set(map(reset.of, states))) <= _STATES_LEFT_MAX * len(states):
            resets[slot] = reset
    return resets


def is_flag(frozen: Any) -> bool:
    """Return whether the `frozen` value is a Boolean or the member of an enumeration."""
    if not isinstance(frozen, tuple) or not isinstance(frozen[0], type):
        return False
    return issubclass(frozen[0], bool | enum.Enum)
