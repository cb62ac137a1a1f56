"""Follows functions, classes and modules to all that they can reach.

- A function reaches its closure, its defaults, the globals that it names, and what it imports.
- A class reaches all its members and bases, so dynamic dispatch needs no analysis.
- A module reaches the attributes whose names occur in any reached code or string. It reaches all
  of them if some code can compute a name, as with `getattr`, or if it is held as data. If the
  user's code may do that to a module, there is no key; see `computed_names.py`.
- A string reaches the user's classes that it names, as in a quoted annotation or a pickle.
- Trusted code (`installed.py`) is not followed, except to what its closures hold.
"""

from __future__ import annotations

import abc
import os
import re
import sys
from builtins import id
from collections.abc import Callable, Iterable, Mapping
from datetime import date
from functools import lru_cache, partial
from importlib.machinery import EXTENSION_SUFFIXES
from importlib.util import resolve_name
from operator import attrgetter
from types import BuiltinFunctionType, CodeType, FunctionType, ModuleType
from typing import Any, cast, get_origin

from happysim.model.node import Node
from happysim.sandbox.annotations import annotations_of
from happysim.sandbox.cpython import ATOMS, closure_of, imports_in, is_in_c, names_in
from happysim.sandbox.name_uses import name_uses
from happysim.sandbox.other_tools import namespace_of
from happysim.sandbox.outside_reads import ENVIRONMENT, UNAUDITED
from happysim.sandbox.ownership import Owner, Ownership, owner_of_file
from happysim.search.search_key import installed, outside_data
from happysim.search.search_key.computed_names import REFLECTION, ComputedNames
from happysim.search.search_key.installed import is_trusted, module_owner, package_name
from happysim.search.search_key.object_state import (
    VOLATILE_VARIABLES,
    CachedResults,
    Unordered,
    is_global,
    log_levels,
)
from happysim.search.search_key.outside_data import CannotKey
from happysim.search.search_key.value_walk import ValueWalk

_ANNOTATION_READS = ("__annotations__", "get_annotations", "get_type_hints", "annotation")
# With these, the whole environment is in the key. Any other read of it is observed.
_ENVIRONMENT_READS = ("_Environ", "getenv", "getenvb", "expandvars", "expanduser", "getuser")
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
# The parts of happysim and pytest with which users read files.
_OWN_READERS = ("happysim.histories", "happysim.trace", "happysim.conformance", "_pytest._py")
# Plugins patch these packages in ways that no search depends on.
_NOT_SCANNED = frozenset({"_pytest", "pytest", "pluggy", "unittest"})


class CodeWalk:
    """Adds values to `values`, with all the code and data behind them.

    `ownership` says which installed packages are the user's.

    Attributes:
        modules: The names of the modules that define anything that was reached.
        extensions: The names of the compiled ones that are not trusted.
    """

    def __init__(self, ownership: Ownership) -> None:
        self.values = ValueWalk(self._refer)
        self._ownership = ownership
        self._computed_names = ComputedNames()
        self.modules: set[str] = set()
        self.extensions: set[str] = set()
        # Whether a library may get a module or a variable by a name that it is given.
        self._has_lookups = False
        # Whether the user's code reads data from an outer variable, which a test may have patched.
        self._has_outer_data = False
        # By address: what stands for a definition, and the definition, to keep that address.
        self._references: dict[int, tuple[Any, object]] = {}
        # The globals and attributes that the code of the user and of libraries names.
        self._names: set[str] = set()
        # Those of the shipped protocols, which use reflection only on nodes and messages.
        self._names_in_protocols: set[str] = set()
        # The modules whose attributes any code may read, in the order of the walk.
        self._shared_modules: dict[ModuleType, None] = {}
        self._lazy_namespaces: dict[str, dict[str, Any]] = {}
        self._split_strings: set[str] = set()
        self._words: set[str] = set()
        self._classes: list[type] = []
        self._functions: list[FunctionType] = []
        self._scanned = set(_NOT_SCANNED)

    def add(self, name: str, value: object) -> None:
        """Add `value` as the part `name`, and what it refers to. Call `finish` at last."""
        self._add_value(name, value)
        self.values.finish()

    def finish(self) -> None:
        """Add all that the added code can reach by a name."""
        while True:
            self._add_module_attributes()
            self._add_named_in_strings()
            self._add_rarely_read()
            self._add_patches()
            if self.values.is_finished:
                break
            self.values.finish()
        self._computed_names.check(not self._names.isdisjoint(REFLECTION))
        if reader := outside_data.reader_of_metrics(map(package_name, self.modules), self._names):
            raise CannotKey(f"its code may read a metric with {reader}")

    def _add_named_in_strings(self) -> None:
        """Add the user's classes that a reached string names, or any such variable for a lookup."""
        for text in self.values.strings - self._split_strings:
            self._words |= _words_in(text)
        self._split_strings |= self.values.strings
        words = self._words - _MODULE_RECORDS
        modules = self.modules | words
        for module in sorted(modules & sys.modules.keys()):
            if not module.startswith("happysim.") and module_owner(module) is Owner.USER:
                namespace = getattr(sys.modules[module], "__dict__", {})
                named = namespace.keys() & words
                wanted = [name for name in named if self._may_be_looked_up(namespace[name])]
                self._variables(namespace, wanted, frozenset())

    def _may_be_looked_up(self, value: object) -> bool:
        if issubclass(type(value), type):
            return module_owner(str(value.__module__)) is Owner.USER
        if get_origin(value) is not None or type(value).__module__ == "typing":
            return True  # an alias of a type
        is_data = not issubclass(type(value), ModuleType)
        return self._has_lookups and is_data and package_name(type(value).__module__) != "happysim"

    @property
    def _is_pure(self) -> bool:
        """Whether nothing that was reached has a way to read outside data."""
        trusted = {package_name(module) for module in self.modules if is_trusted(module)}
        if self.extensions or self._has_lookups or self._has_outer_data:
            return False
        # Each rewritten `assert` reaches pytest.
        packages = trusted - {"happysim", "_pytest"}
        has_readers = any(module.startswith(_OWN_READERS) for module in self.modules)
        return not has_readers and outside_data.are_pure(packages, self._names)

    def _add_value(self, name: str, value: object) -> None:
        self.values.add_part(name, name, lambda: value)

    def _add_module_attributes(self) -> None:
        """Add what one function can read from a module that another one has reached."""
        if not self._shared_modules:
            return
        words = self._names | self._names_in_protocols | {"__getattr__"}
        if self._has_lookups:
            words |= outside_data.MODULE_LOOKUPS
        words.update(re.findall(r"\w+", " ".join(self.values.strings)))
        has_reflection = not self._names.isdisjoint(REFLECTION)
        names = frozenset(self._names)
        waiting = list(self._shared_modules)
        for module in waiting:
            if is_trusted(module.__name__):
                self._module(module, names)
            else:
                namespace = namespace_of(module)
                wanted = namespace.keys() if has_reflection else words
                found = self._variables(namespace, wanted, names)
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
        if "today" in self._names:  # From Python 3.14 on, `date.today` calls no patched clock.
            self._add_value("the date", str(date.today()))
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
            patches = installed.SHARED_SCANS.result(installed.patches_of, frozenset(packages))
            for name, patch in sorted(patches.items()):
                self._add_value(name, patch)

    # -- references ------------------------------------------------------------------------------

    def _refer(self, definition: Any) -> Any:
        holder = self.values.current_part
        if self._is_users(holder):
            self._computed_names.add_definition(definition, holder)
        address = id(definition)
        if address not in self._references:
            self._references[address] = (self._new_reference(definition), definition)
        return self._references[address][0]

    def _is_users(self, part: str) -> bool:
        """Return whether `part` is of the user's modules, or is a root such as the scenario."""
        package = package_name(part)
        return package in self._ownership.packages or module_owner(package) is Owner.USER

    def _new_reference(self, definition: Any) -> Any:
        if isinstance(definition, CachedResults):
            read = partial(self._cached_results, definition)
            return self.values.add_part((id(definition.wrapper), "cache"), definition.name, read)
        if isinstance(definition, ModuleType):
            return self._module_reference(definition)
        if isinstance(definition, BuiltinFunctionType):
            return self._builtin_reference(definition)
        if isinstance(definition, FunctionType):
            module = str(definition.__globals__.get("__name__"))
            name = self._note_use(module, definition.__qualname__)
            return self.values.add_part(id(definition), name, partial(self._function, definition))
        return self._class_reference(definition)

    def _cached_results(self, results: CachedResults) -> Any:
        """Return all `results` if one may be a memoized read, which no search would repeat."""
        if results.wrapper.cache_info().currsize:
            behind = _ReachWalk(self._ownership)
            behind.add(results.name, (results.wrapper.__wrapped__, results.values))
            behind.finish()
            # A test may have replaced a second function while a result was computed.
            owners = [*map(self._ownership.of_function, behind._functions)]
            if not behind._is_pure or owners.count(Owner.USER) > 1:
                return tuple(results.values)
        return results.unrepeatable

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
        if outside_data.is_unaudited(function):
            name = function.__name__
            raise CannotKey(f"holds {name}, whose reads are observed only via its module")
        self._add_extension(module)
        return self._note_use(module, function.__qualname__)

    def _class_reference(self, kind: type) -> Any:
        module = str(kind.__module__)
        name = f"{module}.{kind.__qualname__}"
        if not issubclass(kind, BaseException):
            self._note_use(module, kind.__qualname__)
        if is_trusted(module) and is_global(kind):
            return name + installed.SHARED_SCANS.result(_class_constants, kind)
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
        if outside_data.is_unobservable(module, name) and module_owner(module) is not Owner.USER:
            raise CannotKey(f"uses {module.lstrip('_')}.{name}")
        if name in _ENVIRONMENT_READS:
            self._add_value(ENVIRONMENT, os.environ)
        return f"{module}.{name}"

    def _add_extension(self, module: str) -> None:
        """Record that compiled code of `module` is reached."""
        if not is_trusted(module):
            self.extensions.add(module)

    # -- functions -------------------------------------------------------------------------------

    def _function(self, function: FunctionType) -> Any:
        code = function.__code__
        attributes = vars(function)
        if not installed.is_trusted_function(function):
            if code.co_name == "__hash__" and code.co_filename.startswith("<attrs generated"):
                return code.co_names  # One of its constants depends on the hash seed.
            self._functions.append(function)
            reached = code, _held_by(function), self._globals(function), self._imports(function)
            if self._ownership.of_function(function) is Owner.USER:
                self._computed_names.add_function(function)
            return reached
        if code.co_qualname.startswith("singledispatch."):  # Its closure has a cache.
            return attributes.get("registry") or closure_of(function).get("registry")
        if "<" in code.co_qualname:
            return code.co_qualname, code, _held_by(function)
        return code.co_qualname

    def _globals(self, function: FunctionType) -> Any:
        code = function.__code__
        names = _followed_names(code)
        used = name_uses(code).globals & names
        owner = owner_of_file(code.co_filename)
        if owner is Owner.LIBRARY:
            lookups = outside_data.FRAME_READS | outside_data.MODULE_LOOKUPS
            self._has_lookups |= not lookups.isdisjoint(names_in(code))
        elif reads := names & outside_data.FRAME_READS:
            raise CannotKey(f"uses {min(reads)}")
        if owner is Owner.PROTOCOL:
            self._names_in_protocols |= names
        else:
            self._names |= names
        namespace = function.__globals__
        if "globals" in used:
            used = used | namespace.keys()
        if owner is Owner.USER:
            outer = [*map(namespace.get, used & namespace.keys()), *closure_of(function).values()]
            self._has_outer_data |= any(map(_may_hold_data, outer))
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
            elif (module, name) in UNAUDITED and value is UNAUDITED[module, name]:
                found.append((name, "observed"))
            else:
                read = partial(namespace.get, name)
                part = self.values.add_part((id(namespace), name), f"{module}.{name}", read)
                if is_trusted(module) or outside_data.is_unobservable(module, name):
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
            names = _followed_names(code).union(name.split("."))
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
        members += _struct_options(kind)
        return type(kind), kind.__bases__, members, self._annotations(kind), Unordered(registered)

    def _annotations(self, owner: Any) -> Any:
        annotations = annotations_of(owner)
        # A library that builds objects from their annotations looks these names up.
        texts = [text for text in annotations.values() if type(text) is str]
        namespace = getattr(sys.modules.get(owner.__module__), "__dict__", {})
        named = self._variables(namespace, re.findall(r"\w+", " ".join(texts)), frozenset())
        return tuple(annotations.items()), named


class _ReachWalk(CodeWalk):
    """A walk that only shows what is reached, so it need not select among memoized results."""

    def _cached_results(self, results: CachedResults) -> Any:
        return tuple(results.values)


@lru_cache(maxsize=4096)
def _words_in(text: str) -> set[str]:
    """Return the words and dotted names in `text`, and each of those without its last part."""
    dotted = re.findall(r"[\w.]+", text, flags=re.ASCII)
    owners = (name.rpartition(".")[0] for name in dotted)
    return {*dotted, *owners, *".".join(dotted).split(".")}


def _followed_names(code: CodeType) -> frozenset[str]:
    names = names_in(code) | name_uses(code).attributes
    if owner_of_file(code.co_filename) is Owner.LIBRARY:
        # A library knows the user's modules only from strings; see `_add_named_in_strings`.
        return names - outside_data.MODULE_LOOKUPS
    return names


def _may_hold_data(value: object) -> bool:
    """Return False for a function, and for a trusted module or class."""
    kind = type(value)
    if issubclass(kind, ModuleType):
        return not is_trusted(cast("ModuleType", value).__name__)
    if issubclass(kind, type):
        return not is_trusted(str(value.__module__))
    return kind not in (FunctionType, BuiltinFunctionType) and not hasattr(kind, "cache_info")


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
    constants = [pair for pair in vars(kind).items() if type(pair[1]) in ATOMS]
    return "".join([f" {name}={value!r}" for name, value in constants if name[:1] != "_"])


def _struct_options(kind: Any) -> tuple[Any, ...]:
    """Return the options and defaults of a struct of msgspec, which are not among its members."""
    if not hasattr(type(kind), "__struct_config__"):
        return ()
    defaults = [getattr(default, "factory", default) for default in kind.__struct_defaults__]
    return kind.__struct_config__, defaults, kind.__struct_encode_fields__
