"""Observes the handlers and properties of a world in which adopted objects have drawn ids."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, TypeVar

from happysim.model.adoption.adopted_outside import UNTRIED_DRAWS
from happysim.model.adoption.id_orders import IdOrders
from happysim.model.adoption.id_reads import reads_inside_ids
from happysim.model.note import unexplored
from happysim.model.program_form import DRAWS
from happysim.model.site import Site

_T = TypeVar("_T")


def watching_ids(site: Site, function: Callable[..., _T], *args: Any) -> _T:
    """Return `function(*args)`. If it may see more of an id than its equality, note that at `site`.

    The result is then a sample, with a second search in which any two ids have the other order.
    """
    is_sample = UNTRIED_DRAWS in site.assumed or DRAWS in site.finer_options
    if is_sample or not site.ids.are_drawn:
        return function(*args)
    with reads_inside_ids(IdOrders()) as places:
        try:
            return function(*args)
        finally:
            if places:
                text = f"a random id may be used for more than its identity ({places[0]})"
                site.assumed |= {unexplored(f"{text}, and few values were tried"), UNTRIED_DRAWS}
