"""Finds methods that look as if happysim called them, and that nothing calls.

That is what a misspelt hook or override leaves behind, and a handler without its decorator. Code
that is not read here may still call such a method, so it is a doubt and not an error.
"""

from __future__ import annotations

import ast
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cache
from types import FunctionType

from happysim.content.wrong_names import misspelled
from happysim.model.node import Node
from happysim.model.note import Note, doubt, vacuous
from happysim.model.used_names import names_used_by
from happysim.sandbox.cpython import names_in
from happysim.sandbox.function_marks import HANDLES
from happysim.sandbox.ownership import Owner, Ownership
from happysim.sandbox.reachable_code import ReachableCode
from happysim.sandbox.source_files import syntax_of
from happysim.search.vacuity.sources import definition_of, is_users
from happysim.spec.evidence_rule import doubt_in
from happysim.spec.property import Property
from happysim.spec.scenario import Scenario

_ALIKE = 0.85
# With one of these, code can call a method without naming it.
_REFLECTS = frozenset({"getattr", "getmembers", "methodcaller", "dir", "vars", "__dict__"})
_USERS = (Owner.USER, Owner.GENERATED)
_HOOKS = ("on_start", "migrate")
_NO_HOOK = "the only hook is on_start, which also runs after a restart; handlers need @on"
_NO_DECORATOR = "decorate it with @action, @on or @on.timer, or begin the name of a helper with _"


def unused_in_node(kind: type[Node], users: Sequence[object], scenario: Scenario) -> Iterator[Note]:
    """Yield a doubt for each method of `kind` that looks like a hook but is never called.

    `users` are other functions that may call its methods.
    """
    reached = cache(lambda: _names_reached([*users, *_methods(_family(kind))]))
    for base, name, method in _own_methods(kind):
        if name in _HOOKS or HANDLES.is_on(method):
            continue
        code = method.__code__
        takes_host = code.co_varnames[: code.co_argcount][1:2] == ("host",)
        if name in _names_in_family(kind):
            continue
        meant = _meant(name, method, base, _inherited(kind, base) | dict.fromkeys(_HOOKS))
        if not meant and not (name.startswith("on_") or (takes_host and name[0] != "_")):
            continue
        is_computed = meant not in _HOOKS and _REFLECTS & _names_reached(_methods(kind.__mro__))
        if not (name in reached() or is_computed or _is_named_in_file(name, method)):
            advice = _NO_HOOK if name.startswith("on_") else _NO_DECORATOR
            yield _doubt(scenario, base, name, f"rename it to {meant}" if meant else advice)


def unused_client_attribute(kind: type[Node], users: Sequence[object]) -> Iterator[Note]:
    """Yield a doubt if `kind` has `client = True` in its body, where only a keyword counts."""
    if kind.happysim_client is not None or getattr(kind, "client", None) is not True:
        return
    if "client" not in names_used_by(kind, users):
        name = next(base.__name__ for base in kind.__mro__ if "client" in vars(base))
        said = f"`client = True` in the body of {name} has no effect"
        yield doubt(vacuous(said), f"write `class {name}(Node, client=True):`")


def unused_in_monitor(prop: Property) -> Iterator[Note]:
    """Yield a doubt if a monitor seems meant to have the method `is_hot`, and does not."""
    kind = prop.function
    if not isinstance(kind, type) or prop.is_of_liveness:
        return
    advice = "a liveness monitor needs a plain method is_hot(self)"
    if hasattr(kind, "is_hot") and "is_hot" not in _names_in_family(kind):
        yield _doubt(prop.scenario, kind, "is_hot", advice, prop.name)
    for base, name, method in _own_methods(kind):
        is_alike = name == "hot" or _meant(name, method, base, {"is_hot": None})
        if is_alike and name not in _names_in_family(kind):
            yield _doubt(prop.scenario, base, name, advice, prop.name)


def _doubt(scenario: Scenario, base: type, name: str, advice: str, subject: str = "") -> Note:
    title = f"{base.__name__}.{name}"
    note = vacuous(f"{title} is never called", subject=subject)
    return doubt_in(scenario, note, advice, f"unused:{title}")


def _own_methods(kind: type) -> Iterator[tuple[type, str, FunctionType]]:
    """Yield the user's methods of `kind` that neither override another nor are overridden."""
    for base in kind.__mro__:
        for name, method in vars(base).items():
            if is_users(method) and not name.startswith(("__", "happysim_")):
                is_alone = sum(name in vars(each) for each in kind.__mro__) == 1
                if is_alone and not hasattr(method, "__wrapped__"):
                    yield base, name, method


def _inherited(kind: type, base: type) -> dict[str, FunctionType | None]:
    """Return, by name, the methods of the classes that follow `base` in the MRO of `kind`."""
    later = kind.__mro__[kind.__mro__.index(base) + 1 :]
    members = (each for other in later for each in vars(other).items())
    return {name: each for name, each in members if type(each) is FunctionType}


def _meant(
    name: str, method: FunctionType, base: type, known: Mapping[str, FunctionType | None]
) -> str:
    """Return the name in `known` of which `name` seems a misspelling, or "" if there is none.

    It must take as many arguments as `method`, and the class `base` must not define it already.
    """
    count = method.__code__.co_argcount
    fitting = [
        each
        for each, other in known.items()
        if each not in vars(base) and (other is None or other.__code__.co_argcount == count)
    ]
    return misspelled(name, fitting, _ALIKE)


def _family(kind: type) -> list[type]:
    """Return the MRO of `kind`, and all subclasses of those classes in it that the user wrote."""
    found = dict.fromkeys(kind.__mro__)
    ownership = Ownership.of(*found)
    waiting = [base for base in found if ownership.of_module(base.__module__) in _USERS]
    for base in waiting:
        direct: list[type] = type.__subclasses__(base)
        derived = [each for each in direct if each not in found]
        found |= dict.fromkeys(derived)
        waiting += derived
    return [*found]


def _methods(classes: Iterable[type]) -> Iterator[object]:
    return (member for each in classes for member in vars(each).values())


def _names_in_family(kind: type) -> set[str]:
    """Return the names that the user's methods of `kind` mention, without following calls."""
    methods = filter(is_users, _methods(kind.__mro__))
    return {name for each in methods for name in names_in(each.__code__)}


def _names_reached(roots: Iterable[object]) -> set[str]:
    return {name for each in ReachableCode(roots).functions for name in names_in(each.__code__)}


def _is_named_in_file(name: str, method: FunctionType) -> bool:
    """Return whether the method's file uses its name, or gives it a decorator that may call it."""
    file = method.__code__.co_filename
    syntax = syntax_of(file)
    if getattr(definition_of(method.__code__, file), "decorator_list", ()):
        return True
    nodes = ast.walk(syntax.tree) if syntax else ()
    return any(name in (getattr(node, "attr", ""), getattr(node, "id", "")) for node in nodes)
