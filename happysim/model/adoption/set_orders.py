"""The second order in which an adopted object meets the elements of its sets.

A real process orders strings by its own hash seed, and keeps that order. So in a second search,
every other node, among those that take the same messages, iterates over such sets in reverse.
Programs have one order; see `programs/shims/set_order.py`.
"""

from __future__ import annotations

import ast
import enum
import sys
from collections.abc import Iterable, Iterator
from functools import lru_cache
from itertools import islice
from types import CodeType, FrameType
from typing import NamedTuple
from weakref import ref

from happysim.model.site import Site
from happysim.sandbox.cpython import is_at_loop
from happysim.sandbox.intercept import sandboxed
from happysim.sandbox.set_reads import has_set
from happysim.sandbox.source_files import nodes_in, source_of

_COMPARING = frozenset({"sorted", "min", "max"})
# The result of these does not depend on the order of their only argument, unless a key has ties.
_ORDERLESS = _COMPARING | {"set", "frozenset", "len", "any", "all"}
# These return the elements of a set or a folder, and do nothing else with their order.
_LISTERS = frozenset({"list", "tuple", "listdir", "scandir", "iterdir", "glob"})
# The items of these show the order of what they read, also if they are sorted afterwards.
_ORDERED_ITEMS = frozenset({"enumerate", "zip", "islice", "walk"})
# These iterate over a set for their caller.
_HELPER_MODULES = frozenset({"collections", "heapq"})
# So many elements stand for a set, so that a loop of `pop` does not take quadratic time.
ELEMENTS_MAX = 16
_COMPREHENSIONS = (ast.GeneratorExp, ast.ListComp, ast.SetComp)
_EFFECTS = (ast.Call, ast.Await, ast.NamedExpr)


class _Read(NamedTuple):
    """The evaluation of `expression`, or if it `is_loop`, the start of a loop at its position."""

    expression: ast.expr
    is_loop: bool = False


class Order(enum.Enum):
    """How the order of a set varies between real processes."""

    FIXED = enum.auto()
    ARBITRARY = enum.auto()
    # An element has a `__hash__` of its own, or only some elements are numbers.
    UNKNOWN = enum.auto()


def order_of(elements: Iterable[object]) -> Order:
    """Return how the order of a set of `elements` varies. None of the user's code is called."""
    orders = [*map(_order_by, elements)]
    return orders[0] if orders.count(orders[0]) == len(orders) else Order.UNKNOWN


def _order_by(element: object) -> Order:
    if type(element) is ref:
        element = element()
    method = type(element).__hash__
    if element is None or method in (int.__hash__, float.__hash__):
        return Order.FIXED
    if isinstance(element, tuple) and method is tuple.__hash__:
        orders = [*map(_order_by, tuple.__iter__(element))]
        by_rank = (Order.ARBITRARY, Order.UNKNOWN)
        return next((order for order in by_rank if order in orders), Order.FIXED)
    # The hashes that programs get from us stand for addresses.
    is_ours = str(getattr(method, "__module__", "")).startswith("happysim.programs.")
    if is_ours or method in (str.__hash__, bytes.__hash__, enum.Enum.__hash__, object.__hash__):
        return Order.ARBITRARY
    return Order.UNKNOWN


def is_reversed_at(site: Site) -> bool:
    """Return whether the node of `site` has the reverse order in a second search."""
    if site.name in site.symmetric:  # Such nodes must not differ by their names.
        return True
    nodes = {name: handlers for name, handlers in site.receivers.items() if handlers is not None}
    own = site.messages
    alike = [name for name, handlers in nodes.items() if handlers.messages == own]
    return site.name not in alike[1::2]


def is_checked_code(frame: FrameType) -> bool:
    """Return whether `frame` runs code of the user or of a library."""
    package = str(frame.f_globals.get("__name__")).partition(".")[0]
    return package != "happysim" and package not in sys.stdlib_module_names


def sees_order(caller: FrameType, elements: Iterable[object] = ()) -> bool:
    """Return whether `caller` is user code that sees the order of the `elements` that it reads."""
    while caller.f_globals.get("__name__") in _HELPER_MODULES and caller.f_back is not None:
        caller = caller.f_back
    return is_checked_code(caller) and not ignores_order(caller, elements)


def ignores_order(frame: FrameType, elements: Iterable[object] = ()) -> bool:
    """Return whether `frame` reads a set or a folder only for a function such as `sorted`.

    That function does show the order of `elements` that are sets, since few of those compare.
    """
    functions = _ORDERLESS - _COMPARING if has_set(elements) else _ORDERLESS
    return _ignores_order_at(frame.f_code, frame.f_code.co_filename, frame.f_lasti, functions)


@lru_cache(maxsize=1024)
def _ignores_order_at(code: CodeType, file: str, offset: int, functions: frozenset[str]) -> bool:
    position = next(islice(code.co_positions(), offset // 2, None))
    reads = sandboxed(None, _orderless_reads, source_of(file), functions)
    # A loop may have the position of its iterable, as in `for x in set(names)`.
    return (position, is_at_loop(code, offset)) in reads


@lru_cache(maxsize=32)
def _orderless_reads(
    source: str, functions: frozenset[str]
) -> frozenset[tuple[tuple[int | None, ...], bool]]:
    reads = (read for node in nodes_in(source) for read in _orderless_parts(node, functions))
    return frozenset(
        ((part.lineno, part.end_lineno, part.col_offset, part.end_col_offset), is_loop)
        for part, is_loop in reads
    )


def _orderless_parts(node: ast.AST, functions: frozenset[str]) -> Iterator[_Read]:
    """Yield the reads in `node` that may iterate, although its value ignores their order."""
    match node:
        case ast.Call(func=ast.Name(id=name), args=[argument]) if name in functions:
            has_key = any(keyword.arg != "reverse" for keyword in node.keywords)
            if not (has_key or _called(argument) in _ORDERED_ITEMS):
                yield _Read(node)
                yield from _plain_copies(argument)
        case ast.SetComp():
            yield from _plain_copies(node)
        case ast.Compare(ops=[ast.In() | ast.NotIn()], comparators=[container]):
            yield _Read(node)
            yield from _plain_copies(container)
        case ast.Compare() | ast.BinOp():  # A view of a dict iterates over the other set.
            yield _Read(node)


def _plain_copies(node: ast.expr) -> Iterator[_Read]:
    """Yield the reads in `node` that only collect elements, without a side effect."""
    if isinstance(node, ast.Call) and _called(node) in _LISTERS:
        if not any(_called(argument) in _ORDERED_ITEMS for argument in node.args):
            yield _Read(node)
    elif isinstance(node, ast.List | ast.Tuple):
        yield _Read(node)
    elif isinstance(node, _COMPREHENSIONS):
        first, *inner = node.generators
        if _called(first.iter) in _ORDERED_ITEMS:
            return
        repeated = (part for tree in (node.elt, *first.ifs, *inner) for part in ast.walk(tree))
        if not any(isinstance(part, _EFFECTS) for part in repeated):
            yield _Read(node)
            yield _Read(node, is_loop=True)
            yield _Read(first.iter, is_loop=True)
            if not isinstance(first.iter, ast.Call) or _called(first.iter) in _LISTERS:
                yield _Read(first.iter)


def _called(node: ast.expr) -> str:
    """Return the name of the function or method that `node` calls, or "" if it is not a call."""
    function = node.func if isinstance(node, ast.Call) else None
    return getattr(function, "id", "") or getattr(function, "attr", "")
