"""Follows functions, classes and modules to all that they can reach.

- A function reaches its closure, its defaults, the globals that it names, and what it imports.
- A class reaches all its members and bases, so dynamic dispatch needs no analysis.
- A module reaches the attributes whose names occur in any reached code or string. It reaches all
  of them if some code can compute a name, as with `getattr`, or if it is held as data.
- Trusted code (`installed.py`) is not followed, except to what its closures hold.
"""

from __future__ import annotations

import abc
import os
import re
import sys
from builtins import id
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from importlib.machinery import EXTENSION_SUFFIXES
from importlib.util import resolve_name
from operator import attrgetter
from types import BuiltinFunctionType, FunctionType, ModuleType
from typing import Any, cast

from happysim.model.node import Node
from happysim.sandbox.annotations import annotations_of
from happysim.sandbox.cpython import ATOMS, closure_of, imports_in, is_in_c, names_in
from happysim.sandbox.name_uses import name_uses
from happysim.sandbox.other_tools import namespace_of
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.search.search_key import installed, outside_data
from happysim.search.search_key.installed import is_trusted, module_owner, package_name
from happysim.search.search_key.object_state import VOLATILE_VARIABLES, Unordered, log_levels
from happysim.search.search_key.outside_data import CannotKey
from happysim.search.search_key.value_walk import ValueWalk

# With these, code can read an attribute whose name it has computed.
_REFLECTION = frozenset(
    {"getattr", "hasattr", "vars", "dir", "__dict__", "__getattribute__", "getattr_static"}
    | {"attrgetter", "methodcaller", "getmembers"}
)
_ANNOTATION_READS = ("__annotations__", "get_annotations", "get_type_hints", "annotation")
# The members of a class that are positions in its file, caches, or derived from other members.
_DERIVED_MEMBERS = frozenset(
    {"__dict__", "__weakref__", "__doc__", "__firstlineno__", "__slotnames__", "__signature__"}
    | {"__annotations__", "__annotate__", "__annotate_func__", "__annotations_cache__"}
    | {"__classdictcell__", "_abc_impl", "_value2member_map_", "happysim_cached"}
    | {"__pydantic_core_schema__", "__pydantic_validator__", "__pydantic_serializer__"}
    | {"__pydantic_parent_namespace__", "__pydantic_setattr_handlers__"}
)
# The attributes that Python gives to a module.
_MODULE_RECORDS = frozenset(
    {"__builtins__", "__cached__", "__loader__", "__spec__", "__path__", "__warningregistry__"}
    | {"__annotations__", "__annotate__", "__conditional_annotations__"}
)
# Plugins patch these packages in ways that no search depends on.
_NOT_SCANNED = frozenset({"_pytest", "pytest", "pluggy", "unittest"})


class CodeWalk:
    """Adds values to `values`, with all the code and data behind them.

    Attributes:
        modules: The names of the modules that define anything that was reached.
        has_real_clocks: Whether the code that is added from now on runs with the real clocks.
    """

    def __init__(self) -> None:
        self.values = ValueWalk(self._refer)
        self.modules: set[str] = set()
        self.has_real_clocks = False
        # By address: what stands for a definition, and the definition, to keep that address.
        self._references: dict[int, tuple[Any, object]] = {}
        # The globals and attributes that the code of the user and of libraries names.
        self._names: set[str] = set()
        # Those of the shipped protocols, which use reflection only on nodes and messages.
        self._names_in_protocols: set[str] = set()
        # The modules whose attributes any code may read, in the order of the walk.
        self._shared_modules: dict[ModuleType, None] = {}
        self._lazy_namespaces: dict[str, dict[str, Any]] = {}
        self._classes: list[type] = []
        self._functions: list[FunctionType] = []
        self._scanned = set(_NOT_SCANNED)

    def add(self, name: str, value: object) -> None:
        """Add `value` as the part `name`, and all that it reaches."""
        self._add_value(name, value)
        while not self.values.is_finished:
            self.values.finish()
            self._add_module_attributes()
            self._add_rarely_read()
            self._add_patches()
        self._reject_reading_methods()

    def _reject_reading_methods(self) -> None:
        """Raise `CannotKey` if any code names a method by which a reached class reads the disk."""
        packages = set(map(package_name, self.modules))
        has_reflection = "operator" in packages or not self._names.isdisjoint(_REFLECTION)
        for package, (kind, methods) in outside_data.READING_METHODS.items():
            reads = methods & self._names
            if has_reflection:
                reads |= methods & self.values.strings
            if reads and package in packages:
                raise CannotKey(f"its code may use {kind}.{min(reads)}")

    def _add_value(self, name: str, value: object) -> None:
        self.values.add_part(name, name, lambda: value)

    def _add_module_attributes(self) -> None:
        """Add what one function can read from a module that another one has reached."""
        if not self._shared_modules:
            return
        words = self._names | self._names_in_protocols | {"__getattr__"}
        words.update(re.findall(r"\w+", " ".join(self.values.strings)))
        has_reflection = not self._names.isdisjoint(_REFLECTION)
        waiting = list(self._shared_modules)
        for module in waiting:
            if is_trusted(module.__name__):
                self._module(module, frozenset(self._names))
            else:
                namespace = namespace_of(module)
                wanted = namespace.keys() if has_reflection else words
                found = self._variables(namespace, wanted, frozenset(self._names))
                # An attribute that is a module has no part of its own.
                for name, reference in found:
                    if issubclass(type(namespace[name]), ModuleType):
                        self._add_value(f"{module.__name__}.{name}", reference)
            waiting += list(self._shared_modules)[len(waiting) :]

    def _add_rarely_read(self) -> None:
        """Add the data that is in the key only if some code names the way to it."""
        if "__subclasses__" in self._names:
            self._add_for_each(self._classes, "__subclasses__()", _subclasses)
        if not self._names.isdisjoint(("__doc__", "getdoc")):
            self._add_for_each(self._classes, "__doc__", attrgetter("__doc__"))
        if not self._names.isdisjoint(_ANNOTATION_READS):
            self._add_for_each(self._functions, "__annotations__", self._annotations)
        if not self._names.isdisjoint(("isEnabledFor", "getEffectiveLevel")):
            self._add_value("a level of logging", log_levels())
        if "os" in self.modules:
            for variable in sorted(VOLATILE_VARIABLES & self.values.strings):
                self._add_value(f"${variable}", os.environ.get(variable))

    def _add_for_each(self, owners: Iterable[Any], title: str, read: Callable[[Any], Any]) -> None:
        for owner in owners:
            name = f"{owner.__qualname__}.{title}"
            self.values.add_part((id(owner), title), name, partial(read, owner))

    def _add_patches(self) -> None:
        packages = set(map(package_name, self.modules)) - self._scanned
        if packages:
            self._scanned |= packages
            for name, patch in sorted(installed.patches_of(packages).items()):
                self._add_value(name, patch)

    # -- references ------------------------------------------------------------------------------

    def _refer(self, definition: Any) -> Any:
        if id(definition) not in self._references:
            self._references[id(definition)] = (self._new_reference(definition), definition)
        return self._references[id(definition)][0]

    def _new_reference(self, definition: Any) -> Any:
        if isinstance(definition, ModuleType):
            return self._module_reference(definition)
        if isinstance(definition, BuiltinFunctionType):
            return self._builtin_reference(definition)
        if isinstance(definition, FunctionType):
            module = str(definition.__globals__.get("__name__"))
            name = self._note_use(module, definition.__qualname__)
            return self.values.add_part(id(definition), name, partial(self._function, definition))
        return self._class_reference(definition)

    def _module_reference(self, module: ModuleType) -> Any:
        """Add a `module` that is held as data. Trusted code may read any of its attributes."""
        self._shared_modules[module] = None
        reference = self._module(module, frozenset())
        if is_trusted(module.__name__):
            return reference
        namespace = namespace_of(module)
        return reference, self._variables(namespace, namespace, frozenset(self._names))

    def _builtin_reference(self, function: BuiltinFunctionType) -> Any:
        owner = function.__self__
        if owner is not None and not isinstance(owner, ModuleType):
            return owner, function.__name__
        module = function.__module__ or getattr(owner, "__name__", "builtins")
        self._add_extension(module)
        return self._note_use(module, function.__qualname__)

    def _class_reference(self, kind: type) -> Any:
        module = str(kind.__module__)
        name = f"{module}.{kind.__qualname__}"
        if not issubclass(kind, BaseException):
            self._note_use(module, kind.__qualname__)
        if is_trusted(module) and _is_global(kind):
            return name + _class_constants(kind)
        if is_in_c(kind) and not any(
            type(member) is FunctionType for member in vars(kind).values()
        ):
            self._add_extension(module)
            return name
        self._classes.append(kind)
        return self.values.add_part(id(kind), name, partial(self._class, kind))

    def _note_use(self, module: str, name: str) -> str:
        """Record that the definition `name` of `module` is reached, and return its full name."""
        self.modules.add(module)
        if outside_data.reads_outside_data(module, name) and module_owner(module) is not Owner.USER:
            raise CannotKey(f"uses {module.lstrip('_')}.{name}")
        if name in outside_data.ENVIRONMENT_READS:
            self._add_value("os.environ", os.environ)
        return f"{module}.{name}"

    def _add_extension(self, module: str) -> None:
        """Add the files of the compiled `module`, which need not be installed."""
        if not is_trusted(module):
            package = package_name(module)
            self._add_value(f"the package {package}", installed.files_digest(package))

    # -- functions -------------------------------------------------------------------------------

    def _function(self, function: FunctionType) -> Any:
        code = function.__code__
        attributes = vars(function)
        if not installed.is_trusted_function(function):
            if code.co_name == "__hash__" and code.co_filename.startswith("<attrs generated"):
                return code.co_names  # One of its constants depends on the hash seed.
            self._functions.append(function)
            return code, _held_by(function), self._globals(function), self._imports(function)
        if code.co_qualname.startswith("singledispatch."):  # Its closure has a cache.
            return attributes.get("registry") or closure_of(function).get("registry")
        if "<" in code.co_qualname:
            return code.co_qualname, code, _held_by(function)
        return code.co_qualname

    def _globals(self, function: FunctionType) -> Any:
        code = function.__code__
        names = names_in(code) | name_uses(code).attributes
        if reads := names & outside_data.FRAME_READS:
            raise CannotKey(f"uses {min(reads)}")
        is_shipped = owner_of_file(code.co_filename) is Owner.PROTOCOL
        if is_shipped:
            self._names_in_protocols |= names
        else:
            self._names |= names
        namespace = function.__globals__
        used = name_uses(code).globals
        if "globals" in used:
            used = used | namespace.keys()
        if self.has_real_clocks and not is_shipped:  # A suite only measures its own time.
            _reject_clocks(function, used)
        builtins = cast("Any", function).__builtins__
        # A search redirects calls of `type` to a builtin of ours; see `type_calls.py`.
        others = sorted(filter(str.isidentifier, used - namespace.keys() - {"type"}))
        found = tuple((name, builtins[name]) for name in others if name in builtins)
        return self._variables(namespace, used, names), found

    def _variables(
        self, namespace: Mapping[str, Any], wanted: Iterable[str], attributes: frozenset[str]
    ) -> tuple[Any, ...]:
        """Add the `wanted` variables of a module's `namespace`, and return references to them.

        Of a trusted module in such a variable, only `attributes` are followed.
        The names in all code would reach too much by accident, such as `os.read` or `sys.path`.
        """
        found: list[Any] = []
        module = str(namespace.get("__name__"))
        for name in sorted((namespace.keys() & wanted) - _MODULE_RECORDS):
            value = namespace[name]
            if issubclass(type(value), ModuleType):
                found.append((name, self._module(value, attributes)))
            else:
                read = partial(namespace.get, name)
                part = self.values.add_part((id(namespace), name), f"{module}.{name}", read)
                if is_trusted(module) or outside_data.reads_outside_data(module, name):
                    self.values.report_at_use(part)
                found.append((name, part))
        return tuple(found)

    def _module(self, module: ModuleType, attributes: frozenset[str]) -> Any:
        name = module.__name__
        self.modules.add(name)
        namespace = namespace_of(module)
        if not is_trusted(name):
            self._shared_modules[module] = None
            if str(namespace.get("__file__")).endswith(tuple(EXTENSION_SUFFIXES)):
                self._add_extension(name)
            return name, type(module)
        if package_name(name) == "happysim":  # Its packages import an attribute at its first use.
            namespace = self._lazy_namespaces.setdefault(name, {"__name__": name})
            for public in sorted(filter(str.isidentifier, attributes)):
                if not public.startswith("_") and hasattr(module, public):
                    namespace[public] = getattr(module, public)
        # Without its own name, modules that import each other cannot be followed in a circle.
        inner = attributes - {name.rpartition(".")[2]}
        return name, self._variables(namespace, attributes, inner)

    def _imports(self, function: FunctionType) -> Any:
        """Import the modules that `function` imports, because it may not have run yet."""
        code = function.__code__
        found: list[Any] = []
        for relative, members, level in imports_in(code):
            try:
                name = resolve_name("." * level + relative, function.__globals__.get("__package__"))
                module = __import__(name, fromlist=members)
            except Exception as error:  # The function gets this error too, and may handle it.
                found.append(type(error).__name__)
                continue
            names = names_in(code).union(name.split("."))
            found.append(self._module(module, names) if isinstance(module, ModuleType) else module)
        return tuple(found)

    # -- classes ---------------------------------------------------------------------------------

    def _class(self, kind: type) -> Any:
        members = tuple(pair for pair in vars(kind).items() if pair[0] not in _DERIVED_MEMBERS)
        if kind.__module__ == "unittest.mock":  # It adds special methods in the order of a set.
            members = tuple(sorted(members))
        registered = []
        if "_abc_impl" in vars(kind):
            registered = list(vars(abc)["_get_dump"](kind)[0])
        return type(kind), kind.__bases__, members, self._annotations(kind), Unordered(registered)

    def _annotations(self, owner: Any) -> Any:
        annotations = annotations_of(owner)
        # A library that builds objects from their annotations looks these names up.
        texts = [text for text in annotations.values() if type(text) is str]
        namespace = getattr(sys.modules.get(owner.__module__), "__dict__", {})
        named = self._variables(namespace, re.findall(r"\w+", " ".join(texts)), frozenset())
        return tuple(annotations.items()), named


def _held_by(function: FunctionType) -> Any:
    closure = tuple(closure_of(function).items())
    defaults = (function.__defaults__, function.__kwdefaults__)
    return function.__name__, closure, defaults, tuple(vars(function).items())


def _subclasses(kind: type) -> list[type]:
    found: list[type] = type.__subclasses__(kind)
    if issubclass(kind, Node):  # A search derives classes of the same name, to track reads.
        return [derived for derived in found if derived.__name__ != kind.__name__]
    return found


def _class_constants(kind: type) -> str:
    """Return the public constants of the trusted class `kind` as text, in case one is patched."""
    public = [pair for pair in vars(kind).items() if not pair[0].startswith("_")]
    return "".join(f" {name}={value!r}" for name, value in public if type(value) in ATOMS)


def _is_global(kind: type) -> bool:
    """Return whether its module has `kind` under its name, unlike a class that a call has made."""
    found: Any = sys.modules.get(kind.__module__)
    for name in kind.__qualname__.split("."):
        found = getattr(found, "__dict__", {}).get(name)
    return found is kind and kind.__name__.isidentifier()  # pydantic adds `RootModel[Order]`.


def _reject_clocks(function: FunctionType, used: Iterable[str]) -> None:
    """Raise `CannotKey` if `function`, with the globals `used`, may read a clock."""
    names = set(names_in(function.__code__))
    sources = {name for name, _, _ in imports_in(function.__code__)}
    for value in map(function.__globals__.get, used):
        if isinstance(value, ModuleType):
            sources.add(value.__name__)
        elif isinstance(value, type | BuiltinFunctionType):
            sources.add(value.__module__)
            names.add(value.__name__)
    if sources & {"time", "datetime"} and names & outside_data.CLOCK_READS:
        raise CannotKey("reads the real clock")
