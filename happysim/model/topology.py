"""Network: a topology of nodes and the links between them.

The user builds a network and passes it to `World.of`, which keeps a copy. Only a simulation uses
the links. A search is untimed, and uses only the delivery model.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import permutations
from typing import TypeVar

from happysim.content.wrong_calls import explained_with
from happysim.errors import ScenarioError
from happysim.model.link import LOOPBACK, Link, local_network
from happysim.model.network import Delivery, is_delivery, unordered
from happysim.model.node import Node
from happysim.model.script import Script

_Member = TypeVar("_Member", bound=Node | Script)

_LOCAL = local_network()


@explained_with(is_setup=True)
class Network:
    """A network topology: a default `Link`, and specific links between some of the nodes.

    Pass it as `network=` to `World.of`, which keeps a read-only copy. Links matter only in a
    simulation. A search is untimed and uses only `delivery`.

    The methods accept nodes, scripts or their names. They raise `ScenarioError` for an invalid name
    or link, and on an attempt to change a world's copy.

    Args:
        name: A name for error messages.
        default: The link between nodes that have no specific one, by default `local_network()`.
            With None, such nodes have no route.
        delivery: `unordered()` (the default), `ordered()`, `tcp()`, `duplicating()` or `causal()`.
    """

    def __init__(
        self,
        name: str = "cluster",
        *,
        default: Link | None = _LOCAL,
        delivery: Delivery | None = None,
    ) -> None:
        if not isinstance(name, str):
            raise ScenarioError(f"Network({name!r}): the first argument is the name, a string")
        if default is not None:
            _check_link(default, f"Network {name!r}: default")
        delivery = unordered() if delivery is None else delivery
        if not is_delivery(delivery):
            raise ScenarioError(
                f"Network {name!r}: delivery={delivery!r}; write unordered(), ordered(), "
                "tcp(), duplicating() or causal()"
            )
        self.name = name
        self.default = default
        self.delivery = delivery
        self._members: list[Node | Script] = []
        self._links: dict[tuple[str, str], Link] = {}
        self._is_read_only = False
        self._is_unnamed = name == "cluster" and default is _LOCAL

    # -- members ---------------------------------------------------------------------------------

    def join(self, member: _Member) -> _Member:
        """Add `member`, a node or a script, to every world created on this network. Return it."""
        self._check_open()
        if not isinstance(member, Node | Script):
            raise ScenarioError(f"{self}: only nodes and client scripts can join, not {member!r}")
        if any(member.name == other.name for other in self._members):
            raise ScenarioError(f"{self}: a node named {member.name!r} has joined it already")
        self._members.append(member)
        return member

    @property
    def members(self) -> tuple[Node | Script, ...]:
        """The nodes and scripts that have joined, in order."""
        return tuple(self._members)

    # -- links -----------------------------------------------------------------------------------

    def add_link(
        self, source: Node | Script | str, target: Node | Script | str, link: Link
    ) -> None:
        """Use `link` for messages from `source` to `target`, in that direction only."""
        self._check_open()
        ends = self._name_of(source), self._name_of(target)
        _check_link(link, f"{self}: the link from {ends[0]} to {ends[1]}")
        if ends[0] == ends[1]:
            raise ScenarioError(f"{self}: {ends[0]} needs no link to itself; leave it out")
        self._links[ends] = link

    def add_bidirectional_link(
        self, one: Node | Script | str, other: Node | Script | str, link: Link
    ) -> None:
        """Use `link` for messages between `one` and `other`, in both directions."""
        self.add_link(one, other, link)
        self.add_link(other, one, link)

    def connect_all(self, nodes: Iterable[Node | Script | str], link: Link) -> None:
        """Use `link` between every pair of `nodes`, in both directions."""
        if isinstance(nodes, str):
            raise ScenarioError(f"{self}: connect_all({nodes!r}): give a list of nodes or names")
        names = list(dict.fromkeys(self._name_of(node) for node in nodes))
        for source, target in permutations(names, 2):
            self.add_link(source, target, link)

    def link(self, source: Node | Script | str, target: Node | Script | str) -> Link | None:
        """Return the link from `source` to `target`, or None if there is no route.

        Messages that a node sends to itself arrive at once, whatever the default is.
        """
        ends = self._name_of(source), self._name_of(target)
        if ends[0] == ends[1]:
            return LOOPBACK
        return self._links.get(ends, self.default)

    @property
    def links(self) -> dict[tuple[str, str], Link]:
        """The specific links, keyed and sorted by the names of their source and target."""
        return dict(sorted(self._links.items()))

    # -- for worlds ------------------------------------------------------------------------------

    @property
    def content(self) -> tuple[object, ...]:
        """For the engine: the key by which networks are compared. It leaves out the members."""
        return self.name, self.default, self.delivery.name, tuple(self.links.items())

    @property
    def is_default(self) -> bool:
        """For the engine: whether the user has neither named it nor given it a link."""
        return self._is_unnamed and self.default == _LOCAL and not self._links

    def missing_from(self, given: Iterable[Node | Script]) -> list[Node | Script]:
        """For the engine: return the members that are not among `given`."""
        known = list(given)
        return [each for each in self._members if not any(each is other for other in known)]

    def read_only_copy(self, names: Iterable[str]) -> Network:
        """For the engine: return a read-only copy for a world with the nodes `names`.

        Raises `ScenarioError` if a link names a node that is not in the world.
        """
        known = list(names)
        for ends in self.links:
            for name in ends:
                if name not in known:
                    raise ScenarioError(
                        f"{self}: the link from {ends[0]} to {ends[1]} names {name!r}, which is "
                        f"not in this world; it has {', '.join(known)}"
                    )
        copy = Network(self.name, default=self.default, delivery=self.delivery)
        copy._members, copy._links = list(self._members), self.links
        copy._is_read_only = True
        return copy

    def _check_open(self) -> None:
        if self._is_read_only:
            raise ScenarioError(
                f"{self} belongs to a world and is read-only; create another Network and pass it "
                "to World.of"
            )

    def _name_of(self, node: Node | Script | str) -> str:
        name = node.name if isinstance(node, Node | Script) else node
        if not isinstance(name, str) or not name:
            raise ScenarioError(f"{self}: {node!r} is not a node; give a node or its name")
        return name

    def __repr__(self) -> str:
        return f"Network {self.name!r}"


def _check_link(link: object, what: str) -> None:
    if not isinstance(link, Link):
        raise ScenarioError(
            f"{what} is {link!r}, not a Link; write datacenter_network(), or Link(constant(0.01))"
        )
