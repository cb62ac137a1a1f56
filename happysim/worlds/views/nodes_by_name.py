"""The container protocol of a world, shared by searches and simulations."""

from __future__ import annotations

from typing import Any, NoReturn, TypeVar

from happysim.content.freeze import Frozen
from happysim.errors import ScenarioError
from happysim.model.node import Node
from happysim.model.program_node import members_of

_N = TypeVar("_N", bound=Node)


class NodesByName:
    """`name in world` is true if `world[name]` is a node or a program."""

    __slots__ = ()

    @property
    def node_classes(self) -> dict[str, tuple[type[Node], ...]]:
        """For the engine: for each node, its first class and those it may be upgraded to."""
        raise NotImplementedError

    def frozen_past(self, past: Any, name: str) -> Frozen:
        """For the engine: return the frozen value of a `Past` for the node called `name`."""
        raise NotImplementedError

    def has_called(self, client: str, number: int) -> bool:
        """For the engine: return whether a script `client` has sent its call `number`, from 1.

        Unlike the history, this adds nothing to the states of a search.
        """
        raise NotImplementedError

    def __getitem__(self, name: str) -> Any:
        raise NotImplementedError

    def node(self, kind: type[_N], name: str) -> _N:
        """Return `world[name]`, which type checkers then treat as an instance of `kind`.

        Raises:
            ScenarioError: If there is no such node, or it is not an instance of `kind`.
        """
        if not (isinstance(kind, type) and issubclass(kind, Node) and isinstance(name, str)):
            raise ScenarioError(
                'world.node takes a node class and then a name, as in world.node(Server, "a")'
            )
        view: Any = self[name]
        # As in `nodes`, a program counts as a `Node`.
        if kind is not Node and not isinstance(view, kind):
            raise ScenarioError(
                f"world.node({kind.__name__}, {name!r}): that node is a "
                f"{view.__class__.__name__}; pass its class or a base class"
            )
        return view  # type: ignore[no-any-return]

    def __contains__(self, name: object) -> bool:
        if not isinstance(name, str):
            raise TypeError(
                f"`in world` takes the name of a node, not a {type(name).__name__}; "
                "write `node.name in world` or `node in world.nodes()`"
            )
        classes = self.node_classes
        return name in classes or any(name in members_of(each[0]) for each in classes.values())

    def __iter__(self) -> NoReturn:
        # Yielding names, as a dict does, would make `isinstance(each, Lamp)` silently false.
        raise TypeError("a world is not iterable; iterate over world.nodes()")

    def __len__(self) -> NoReturn:
        raise TypeError("a world has no length; write len(world.nodes())")

    def __bool__(self) -> bool:
        return True
