"""Connects adopted objects with the nodes that hold them, in handlers and in properties."""

from __future__ import annotations

from collections.abc import Mapping
from functools import lru_cache, partial
from typing import Any

from happysim.model.adoption.adopted import Adopted
from happysim.model.adoption.adopted_sharing import values_in
from happysim.model.node import Node
from happysim.model.program_node import is_program
from happysim.sandbox.cpython import names_in
from happysim.sandbox.reachable_code import ReachableCode
from happysim.sandbox.type_calls import redirect_type_calls


def prepare_node(node: Node) -> None:
    """Tell the adopted objects of a new `node` whose they are, and prepare its class for them."""
    kind: Any = type(node)
    if is_program(kind):
        return
    values = (value for field in vars(node).values() for _, value in values_in(field, ""))
    adopted = [each for each in values if issubclass(type(each), Adopted)]
    for each in adopted:
        each._happysim.sharing.belongs_to(node)
    _prepare_class(kind, bool(adopted) or kind.happysim_adopts)


@lru_cache(maxsize=256)
def _prepare_class(kind: type[Node], has_adopted: bool) -> None:
    """Make `type(proxy)` return the adopted class in the code of the node class `kind`.

    Nothing changes unless that code calls `adopt`, or a node `has_adopted` objects at its start.
    """
    actions = kind.happysim_handlers.actions.values()
    roots = [each for base in kind.__mro__[:-1] for each in vars(base).values()]
    roots += [function for each in actions for function in (each.when, each.over) if function]
    if has_adopted or any("adopt" in names_in(f.__code__) for f in ReachableCode(roots).functions):
        redirect_type_calls(roots)
        kind.happysim_adopts = True


def with_current_fields(kind: type[Node], fields: Mapping[str, Any]) -> Mapping[str, Any]:
    """Wrap the descriptors `fields` of a read-only view of the node class `kind`.

    An adopted object that is read through them sees the view's values of the fields that it shares.
    """
    if not kind.happysim_adopts:
        return fields
    return {
        **fields,
        **{name: property(partial(_read, fields[name])) for name in kind.happysim_fields},
    }


def _read(descriptor: Any, view: Any) -> Any:
    value = descriptor.__get__(view, type(view))
    if not issubclass(type(value), Adopted):
        return value
    if value._happysim.may_share:
        # A copy, because a simulation gives a property the live object.
        value = Adopted.__thaw__(value.__freeze__())
        value._happysim.sharing.belongs_to(view)
    value._happysim.site = view._happysim_site
    return value
