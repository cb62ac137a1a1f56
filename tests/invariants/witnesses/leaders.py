"""The witness of `single_leader_per_term`: each node lists the terms that it has led."""

from __future__ import annotations

from collections.abc import Hashable

from happysim import Node, World, ghost


class Contender(Node):
    """A node that may lead. Each step that changes its role or term ends with `ghost_note`."""

    ghost_terms: frozenset[Hashable] = ghost(frozenset())

    def ghost_note(self, leads: bool, term: Hashable) -> None:
        if leads:
            self.ghost_terms |= {term}


def no_term_has_two_leaders(world: World) -> bool:
    terms = [term for node in world.nodes(Contender) for term in node.ghost_terms]
    return len(terms) == len(set(terms))
