"""The nodes and programs that a standard invariant covers, and when their values count."""

from __future__ import annotations

from collections.abc import Callable
from copy import deepcopy
from typing import Any, TypeVar

from happysim.errors import HappysimError, ScenarioError
from happysim.invariants.accessors import Accessors, check_value, follow
from happysim.model.node import Node
from happysim.model.program_node import ProgramNode, is_program
from happysim.worlds.past import Past
from happysim.worlds.world import World

_T = TypeVar("_T")


class _Lacks(ScenarioError):
    """A program does not have an attribute that an accessor reads."""


class Subjects(Accessors):
    """`Accessors` that also read programs.

    Programs have no classes to select them by. So one is covered while it has the attributes that
    the accessors read, which leaves out its clients and servers.
    """

    @property
    def _reads_programs(self) -> bool:
        return self._of in (None, Node) and None not in self._given.values()

    def covers(self, kind: type[Node]) -> bool:
        """Return whether the invariant applies to the ordinary nodes of the class `kind`."""
        return issubclass(kind, Node) and not is_program(kind) and super().covers(kind)

    def past(self, initial: _T, update: Callable[[_T, Any], _T]) -> Past[_T]:
        """Return a history variable for each covered node and program."""
        name, programs = self.invariant, self._reads_programs
        return Past(initial, update, of=self.covers, name=name, programs=programs)

    def nodes(self, world: World) -> list[Any]:
        """Return the nodes and programs that may be covered. Raises `ScenarioError` if none is."""
        programs = [each for each in world.nodes() if _is_program(each)]
        if not (programs and self._reads_programs):
            return super().nodes(world)
        if any(self.covers(kind) for kinds in world.node_classes.values() for kind in kinds):
            return [*super().nodes(world), *programs]
        if all(map(self._lack, programs)):
            raise ScenarioError(
                f"{self._lack(programs[0])}, and no other program or node fits; if the program "
                "sets it later, give it a first value in `__init__` or on its class"
            )
        return programs

    def is_up(self, node: Any, *, if_ended: bool = True) -> bool:
        """Return whether the values of `node` count now; for an ended program, `if_ended`."""
        if not _is_program(node):
            return bool(node.is_up)
        # The node of a program is also up before the program begins, and may be after it ends.
        own = node
        if isinstance(node, ProgramNode):
            local = getattr(node, "happysim_local", None)
            own = local() if local else node.happysim_member(own.name)
        return (if_ended if own.is_done else own.is_up) and not self._lack(node)

    def read(self, role: str, node: Any) -> Any:
        """Return the value of `role`, such as "term", on a node or program."""
        if not _is_program(node):
            return super().read(role, node)
        accessor: Any = self._given[role]
        try:
            value = follow(accessor, node) if isinstance(accessor, str) else accessor(node)
        except HappysimError:
            raise
        except Exception as error:
            is_absent = isinstance(error, AttributeError) and error.obj is not None
            raise (_Lacks if is_absent else ScenarioError)(
                f"{self.invariant}: {role}= raised {type(error).__name__} on the program "
                f"{node.name}: {error}"
            ) from error
        check_value(self.invariant, role, value, node.name)
        # A program's objects come as proxies, which a `Past` cannot hold.
        return value if role in ("leads", "holds") else deepcopy(value)

    def _lack(self, program: Any) -> _Lacks | None:
        """Return why `program` is not covered now, or None if it is."""
        try:
            # A term is read only of a leader.
            self.read("leads" if "leads" in self._given else next(iter(self._given)), program)
        except _Lacks as error:
            return error
        return None


def _is_program(view: object) -> bool:
    return isinstance(view, ProgramNode) or not isinstance(view, Node)
