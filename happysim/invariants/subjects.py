"""The nodes and programs that a standard invariant covers, and when their values count."""

from __future__ import annotations

from collections.abc import Callable, Hashable
from copy import deepcopy
from functools import partial
from typing import Any, TypeVar

from happysim.content.describe import describe
from happysim.content.freeze import freeze
from happysim.errors import FreezeError, HappysimError, ScenarioError
from happysim.invariants.accessors import Accessors, check_value, follow
from happysim.model.node import Node
from happysim.model.program_node import ProgramNode, is_program
from happysim.sandbox.cpython import EXACT_ATOMS
from happysim.sandbox.panics import exception_or_panic
from happysim.worlds.past import Past
from happysim.worlds.world import World

_T = TypeVar("_T")
# What an accessor raises if an attribute, a global or a key is missing, or is still None.
_OF_UNBUILT = (AttributeError, NameError, LookupError, TypeError)


class _Lacks(ScenarioError):
    """A program does not have what an accessor reads, or has not built it yet."""


class Subjects(Accessors):
    """`Accessors` that also read programs.

    Programs have no classes to select them by. So one is covered while it has the attributes that
    the accessors read, which leaves out its clients and servers, and its own startup. A misspelled
    accessor covers nothing, which the witness of each invariant reports.
    """

    @property
    def _reads_programs(self) -> bool:
        return self._of in (None, Node) and None not in self._given.values()

    def covers(self, kind: type[Node]) -> bool:
        """Return whether the invariant applies to the ordinary nodes of the class `kind`."""
        return issubclass(kind, Node) and not is_program(kind) and super().covers(kind)

    def past(
        self,
        initial: _T,
        update: Callable[[_T, Any], _T],
        is_active: Callable[[Any], bool] | None = None,
    ) -> Past[_T]:
        """Return a history variable for each covered node and program; see `Past.is_active`."""
        programs = self._reads_programs
        past = Past(initial, update, of=self.covers, name=self.invariant, programs=programs)
        past.is_active = is_active
        return past

    def nodes(self, world: World) -> list[Any]:
        """Return the nodes and programs that may be covered. Raises `ScenarioError` if none is."""
        programs = [each for each in world.nodes() if _is_program(each)]
        if not (programs and self._reads_programs):
            return super().nodes(world)
        if any(self.covers(kind) for kinds in world.node_classes.values() for kind in kinds):
            return [*super().nodes(world), *programs]
        are_done = all(_view(each).happysim_local().is_done for each in programs)
        if are_done and all(map(self._lack, programs)):
            raise ScenarioError(f"{self._lack(programs[0])}, and no other program or node fits")
        return programs

    def is_up(self, node: Any, *, if_ended: bool = True) -> bool:
        """Return whether the values of `node` count now; for an ended program, `if_ended`."""
        if not _is_program(node):
            return bool(node.is_up)
        # The node of a program is also up before the program begins, and may be after it ends.
        view = _view(node)
        own = view.happysim_local()
        is_running = if_ended if own.is_done else own.is_up
        return is_running and self._has_value(self._first_role, view)

    def has(self, role: str, node: Any) -> bool:
        """Return whether `node` is running, and has a value of `role` now."""
        if not _is_program(node):
            return super().has(role, node)
        view = _view(node)
        return view.happysim_local().is_up and self._has_value(role, view)

    def texts(self, program: Any) -> dict[str, str]:
        """Return the value of each role that `program` has now, as text for a diagram."""
        texts = {}
        for role, accessor in self._given.items():
            try:
                if accessor is not None and self.has(role, program):
                    texts[role] = describe(freeze(self.read(role, program)))
            except (ScenarioError, FreezeError):  # The property need not have read it there.
                texts[role] = "(unreadable)"
        return texts

    def _has_value(self, role: str, view: Any) -> bool:
        if hasattr(type(view), "happysim_lacks") and view.happysim_lacks(self._key(role)):
            return False
        return not self._lack(view, role)

    def _key(self, role: str) -> tuple[str, Hashable]:
        """Return the key under which the states of a program cache the value of `role`."""
        accessor = self._given[role]
        return role, self if accessor.__hash__ is None else accessor

    @property
    def _first_role(self) -> str:
        # A term is read only of a leader.
        return "leads" if "leads" in self._given else next(iter(self._given))

    def read(self, role: str, node: Any) -> Any:
        """Return the value of `role`, such as "term", on a node or program."""
        if not _is_program(node):
            return super().read(role, node)
        accessor, view = self._given[role], _view(node)
        key = self._key(role)
        try:
            if hasattr(view, "happysim_access"):
                return view.happysim_access(key, partial(self._value, role))
            return self._value(role, view)
        except HappysimError:
            raise
        except exception_or_panic() as error:
            lacks = isinstance(error, AttributeError) and error.obj is not None
            if not lacks and isinstance(error, _OF_UNBUILT):
                # A function that has worked since the start would hide its own bug from now on.
                earlier = () if isinstance(accessor, str) else view.happysim_local().first_path()
                lacks = all(key not in each.before.results for each in earlier)
            problem = str(error)
            if isinstance(error, AttributeError) and hasattr(type(error.obj), "happysim_local"):
                problem = (
                    f"a program has no attribute {error.name!r}; read `app.{error.name}` of its "
                    f"object, or `globals.{error.name}` of its module"
                )
            raise (_Lacks if lacks else ScenarioError)(
                f"{self.invariant}: {role}= raised {type(error).__name__} on the program "
                f"{node.name}: {problem}"
            ) from error

    def _value(self, role: str, program: Any) -> Any:
        accessor: Any = self._given[role]
        clock = program.happysim_clock() if hasattr(program, "happysim_clock") else None
        reads = clock and clock.stale_reads
        if not isinstance(accessor, str):
            value = accessor(program)
        elif accessor.startswith("app.") and hasattr(program, "happysim_from_app"):
            value = program.happysim_from_app(partial(follow, accessor.removeprefix("app.")))
        else:
            value = follow(accessor, program)
        if clock and clock.stale_reads != reads:
            raise ScenarioError(
                f"{self.invariant}: {role}= reads a clock, which stands still while the program "
                f"{program.name} waits; read a flag that it sets for as long as it acts on that"
            )
        is_truth = role in ("leads", "holds")
        if is_truth and type(value) is bool:
            return value
        check_value(self.invariant, role, value, program.name)
        # A program's objects come as proxies, which a `Past` cannot hold.
        if is_truth and not isinstance(value, set | frozenset):
            return bool(value)
        if type(value) in EXACT_ATOMS:
            return value
        is_flat = type(value) is list and EXACT_ATOMS.issuperset(map(type, value))
        return value.copy() if is_flat else deepcopy(value)

    def _lack(self, program: Any, role: str = "") -> _Lacks | None:
        """Return why `program` is not covered now, or has no value of `role`; or else None."""
        try:
            self.read(role or self._first_role, program)
        except _Lacks as error:
            return error
        return None


def _view(program: Any) -> Any:
    """Return the view of `program` for accessors. The only one of a search is its own node."""
    if hasattr(type(program), "happysim_accessed"):
        return program.happysim_accessed
    is_only = not hasattr(program, "happysim_local")
    return program.happysim_member(program.name) if is_only else program


def _is_program(view: object) -> bool:
    return isinstance(view, ProgramNode) or not isinstance(view, Node)
