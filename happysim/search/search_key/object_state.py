"""The state of an object, without the caches and addresses that differ between processes."""

from __future__ import annotations

import copyreg
import dataclasses
import enum
import gc
import logging
import os
import sys
import warnings
import weakref
from collections.abc import Callable, Iterator
from functools import cached_property, lru_cache
from inspect import isdatadescriptor
from types import CellType, FunctionType, MethodType
from typing import Any

from happysim.content.snapshots import tree
from happysim.content.snapshots.snapshot import Snapshot
from happysim.model.site import Site
from happysim.sandbox.cpython import ATOMS, attributes_of, base_in_c, behind_proxy, local_values
from happysim.search.search_key.installed import is_trusted
from happysim.search.search_key.outside_data import KINDS_OF_IO, CannotKey, is_unobservable
from happysim.spec.property import Property
from happysim.spec.scenario import Scenario
from happysim.step.process import NodeProcess
from happysim.step.script_process import ScriptProcess
from happysim.worlds.client_history.history import Call, History
from happysim.worlds.schedule_steps import schedule_start
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

# Shells and pytest set these to other values in each session. One counts only if code names it.
VOLATILE_VARIABLES = frozenset(
    {"_", "OLDPWD", "SHLVL", "COLUMNS", "LINES", "PYTHONHASHSEED", "PYTEST_CURRENT_TEST"}
    | {"PYTEST_XDIST_WORKER", "PYTEST_XDIST_WORKER_COUNT", "PYTEST_XDIST_TESTRUNUID"}
)
# Attributes of happysim's objects that only say how far they have been used.
_OWN_CACHES = ("_hash", "_is_prepared", "_cached_error")
# The newest pickle protocol under which arrays give their data as plain bytes.
_PICKLE_PROTOCOL = 4


@dataclasses.dataclass
class Unordered:
    """Values whose order is not part of the key."""

    values: list[Any]


@dataclasses.dataclass
class CachedResults:
    """The arguments and results (`values`) that the memoized function `wrapper` holds.

    They are a part of their own, because calls change them without any edit of the function.
    """

    wrapper: Any
    values: list[Any]

    @property
    def unrepeatable(self) -> Any:
        """The values that even a function which reads nothing may not give again.

        Those are the mutable ones, and that of a call without arguments, as in `get_settings()`.
        """
        if any(type(value) is tuple and not value for value in self.values):
            return Unordered(self.values)
        return Unordered([value for value in self.values if not _is_immutable(value)])

    @property
    def name(self) -> str:
        """The name of the part."""
        function = getattr(self.wrapper, "__qualname__", "<callable>")
        return f"the content of the cache of {self.wrapper.__module__}.{function}"


def state_of(value: Any) -> Any:
    """Return the values that, with its class, determine how `value` behaves.

    Raises `CannotKey` if they cannot be read.
    """
    if value is sys.modules:
        raise CannotKey("uses sys.modules")
    if value is getattr(sys.modules.get("random"), "_inst", None):  # The sandbox gets its draws.
        return None
    kind: type = type(value)
    return _rule_for(kind)(value)


@lru_cache(maxsize=4096)
def _rule_for(kind: type) -> Callable[[Any], Any]:
    if str(kind.__module__).startswith("opentelemetry."):
        return _stateless
    for base in kind.__mro__:
        rule = _RULES.get(base) or _RULES.get(f"{base.__module__}.{base.__qualname__}")
        if rule is not None:
            return rule
    base = base_in_c(kind)
    if kind in (list, dict, set, frozenset):
        return lambda value: _data_in_c(value, base)
    # In this order, because reading the attributes creates a `__dict__`, which pickling shows.
    return lambda value: (_attributes(value), _data_in_c(value, base))


def _attributes(value: Any, *omitted: str) -> tuple[Any, ...]:
    """Return the names of the attributes of `value`, and their values."""
    attributes = attributes_of(value)
    kind: type = type(value)
    for name in (*omitted, *_own_caches(kind)):
        attributes.pop(name, None)
    return repr(list(attributes)), *attributes.values()


@lru_cache(maxsize=4096)
def _own_caches(kind: type) -> tuple[str, ...]:
    if not str(kind.__module__).startswith("happysim."):
        return ()
    cached = [name for name in dir(kind) if type(getattr(kind, name, None)) is cached_property]
    return *cached, *_OWN_CACHES


def _without(*caches: str) -> Callable[[Any], Any]:
    """Return the rule for a class whose state is its attributes, except for `caches`."""
    return lambda value: _attributes(value, *caches)


def _fields(value: Any, *omitted: str) -> tuple[Any, ...]:
    names = [field.name for field in dataclasses.fields(value)]
    return tuple(getattr(value, name) for name in names if name not in omitted)


def _context_manager(manager: Any) -> tuple[Any, ...]:
    """Return the state of a `contextmanager`. Until it is entered, its call says all about it."""
    if hasattr(manager, "func"):
        return _attributes(manager, "gen")
    return _attributes(manager)


def _data_in_c(value: Any, base: Any) -> Any:
    if base is object:
        return None
    if base in (list, tuple):
        return tuple(base.__iter__(value))
    if base is dict:
        return tuple(dict.items(value))
    if base in (set, frozenset):
        return Unordered(list(base.__iter__(value)))
    if base in ATOMS:
        return base.__getnewargs__(value)
    try:
        reducer = copyreg.dispatch_table.get(type(value))
        with warnings.catch_warnings(action="ignore"):  # Pickling `itertools` is deprecated.
            reduced = reducer(value) if reducer else value.__reduce_ex__(_PICKLE_PROTOCOL)
    except Exception as error:
        raise CannotKey(f"holds a {type(value).__name__}, whose state cannot be read") from error
    if isinstance(reduced, str):  # the name of a global, such as a function from Cython
        module = str(getattr(value, "__module__", "builtins"))
        if module not in sys.modules:  # Cython makes up a module for its wrapper of a C function.
            module = getattr(value, "__globals__", {}).get("__name__", module)
        if is_unobservable(module, reduced):
            raise CannotKey(f"uses {module}.{reduced}")
        if is_trusted(module):
            return module, reduced
        return sys.modules[module], reduced
    return tuple(tuple(part) if isinstance(part, Iterator) else part for part in reduced)


# -- happysim ------------------------------------------------------------------------------------


def _reject_outside_parts(tables: Tables) -> None:
    """Raise `CannotKey` if some of the behaviour of the processes in `tables` is not in a value."""
    if tables.has_programs:
        raise CannotKey("has programs")
    if tables.externals:
        raise CannotKey("has external nodes")
    if allowed := KINDS_OF_IO.intersection(tables.allows):
        raise CannotKey(f"allows {', '.join(sorted(allowed))}")


def _world(world: World) -> Any:
    """Return the values behind the numbers of `world`, which depend on earlier searches."""
    tables = world.tables
    _reject_outside_parts(tables)
    cells = []
    for slot, number in enumerate(world.cells):
        cell = tables.cells[slot].values[number]
        waiting = tables.network.waiting(cell.inbox)
        inbox = [(tables.envelopes.values[envelope], copies) for envelope, copies in waiting]
        cells.append((tables.states[slot].values[cell.state], inbox))
    faults = tables.fault_budgets.values[world.ledger]
    start = schedule_start(world) if tables.declared.timing else None
    return tables, cells, faults, world.history, start


def _tables(tables: Tables) -> Any:
    pasts = tables.pasts.pasts if tables.pasts else ()
    network = (tables.network, tables.topology)
    return tables.processes, network, tables.faults, tables.declared, tables.symmetric, pasts


def _site(site: Site) -> Any:
    delays = site.delays if site.initial_delays is None else site.initial_delays
    of_searches = ("assumed", "lies", "observer", "send_log")
    omitted = ("delays", "initial_delays", *of_searches, *_own_caches(Site))
    settings = [pair for pair in attributes_of(site).items() if pair[0] not in omitted]
    return sorted(settings), tuple(delays.items())


def _property(stated: Property) -> Any:
    fields = _fields(stated, "scenario", "pytestmark", "case_of", "declaration")
    return fields, stated.scenario.pasts


def scenario_settings(scenario: Scenario) -> Any:
    """Return all that `scenario` holds except for its function, its arguments and any results."""
    return _fields(scenario, "function", "arguments", "errors", "kept_apart"), scenario.bounds


def _snapshot(snapshot: Snapshot) -> Any:
    # With a history, a search rebuilds the object from the calls that are recorded there.
    if snapshot.is_opaque and not snapshot.history:
        raise CannotKey(f"holds a {snapshot.uncopied}, whose state cannot be read")
    return _with_functions(snapshot.tree), snapshot.history, snapshot.shared


def _with_functions(node: Any) -> Any:
    """Join the code and the globals of each function in a tree, so only named globals count."""
    if type(node) is not tuple:
        return node
    if node and type(node[0]) is str and node[0] == tree.FUNCTION:
        tag, code, home, *held = node
        cells = tuple(CellType() for _ in code.value.co_freevars)
        node = (tag, FunctionType(code.value, home.value, closure=cells), *held)
    return tuple(map(_with_functions, node))


# -- Python and libraries ------------------------------------------------------------------------


def _environment(_: object) -> Any:
    return sorted(pair for pair in os.environ.items() if pair[0] not in VOLATILE_VARIABLES)


def _context_variable(variable: Any) -> Any:
    try:
        return variable.name, variable.get()
    except LookupError:
        return variable.name


def _memoized(wrapper: Any) -> Any:
    """Return the function under `functools.cache`, and its results."""
    module = str(wrapper.__module__)
    function = wrapper.__wrapped__
    # In `cache(Path.read_text)`, the function is trusted, but its cache is the user's.
    is_decorated = type(function) is FunctionType and not is_global(function)
    if is_decorated and (module.startswith("happysim.") or is_trusted(module)):
        return function
    if module.startswith("happysim.") and type(function) is MethodType:  # Only searches fill it.
        return function
    held: list[Any] = []
    for referent in gc.get_referents(wrapper):
        if referent is vars(wrapper):
            continue
        if type(referent) is dict:
            for pair in referent.items():
                held += pair
        else:
            held.append(referent)
    # A bounded cache also holds its links and their class.
    held = [value for value in held if "_lru_list_elem" not in _class_names(value)]
    return function, vars(wrapper), CachedResults(wrapper, held)


def is_global(definition: Any) -> bool:
    """Return whether its module has `definition` under its name, unlike one that a call made."""
    found: Any = sys.modules.get(getattr(definition, "__module__", ""))
    names = getattr(definition, "__qualname__", "").split(".")
    for name in names:
        found = getattr(found, "__dict__", {}).get(name)
    return found is definition and names[-1].isidentifier()  # pydantic adds `RootModel[Order]`.


def _class_names(value: Any) -> tuple[str, ...]:
    if type(value) is type:
        return (value.__name__,)
    return (type(value).__name__,)


def is_frozen_dataclass(kind: type) -> bool:
    """Return whether `kind` is a dataclass whose fields cannot be assigned."""
    return getattr(vars(kind).get("__dataclass_params__"), "frozen", False)


def _is_immutable(value: Any) -> bool:
    if isinstance(value, tuple | frozenset):
        return all(map(_is_immutable, value))
    if is_frozen_dataclass(type(value)):
        return _is_immutable(_fields(value))
    return type(value) in ATOMS or isinstance(value, str | enum.Enum)


def _decimal_context(context: Any) -> Any:
    traps = sorted(signal.__name__ for signal, is_set in context.traps.items() if is_set)
    limits = (context.Emin, context.Emax, context.clamp)
    return context.prec, context.rounding, context.capitals, limits, traps


def _logger(logger: logging.Logger) -> Any:
    return logger.name, logger.getEffectiveLevel(), logger.disabled, logger.filters


def log_levels() -> Any:
    """Return the levels that have been set for any logger."""
    manager = logging.root.manager
    levels = [(name, getattr(logger, "level", 0)) for name, logger in manager.loggerDict.items()]
    return logging.root.level, manager.disable, sorted(pair for pair in levels if pair[1])


def _proto_file(file: Any) -> Any:
    return file.serialized_pb, tuple(map(_proto_file, file.dependencies))


def _proto_descriptor(descriptor: Any) -> Any:
    return descriptor.full_name, _proto_file(descriptor.file)


def _descriptor_in_c(descriptor: Any) -> Any:
    return descriptor.__objclass__, descriptor.__name__


def _type_variable(variable: Any) -> Any:
    """Return the fields of `variable`. Pickling gives its name, which reaches its whole module."""
    names = ("__name__", "__bound__", "__constraints__", "__default__")
    return tuple(getattr(variable, name, None) for name in names)


def _public_data(value: object) -> Any:
    """Return the public attributes of the compiled object `value`, without its methods."""
    names = [name for name, member in vars(type(value)).items() if isdatadescriptor(member)]
    return tuple(getattr(value, name) for name in sorted(names) if not name.startswith("_"))


def _stateless(_: object) -> None:
    return None


def _of_session(value: object) -> None:
    raise CannotKey(f"holds pytest's {type(value).__name__}")


# By a class, or by its name if it is private or may not be imported.
_RULES: dict[type | str, Callable[[Any], Any]] = {
    World: _world,
    Tables: _tables,
    NodeProcess: _fields,
    ScriptProcess: _fields,
    Site: _site,
    History: _without("_origin", "_events", "_content"),
    Call: _without("_content"),
    "happysim.sandbox.intercept._Here": _stateless,
    "happysim.spec.convergence.divergence.Divergence": _without("_cached"),
    "happysim.spec.linearizability.frontier.Frontiers": _without("_automaton"),
    "happysim.spec.liveness.rank_abstraction._ByRank": _without("shapes", "cells", "returned"),
    "happysim.spec.liveness.recovery_search.RecoverySearch": _without("_results", "_timed"),
    "happysim.suites.implementations.founders.Founders": _without("_by_size"),
    Property: _property,
    Scenario: lambda scenario: (scenario.function, scenario.arguments, scenario_settings(scenario)),
    Snapshot: _snapshot,
    staticmethod: lambda method: method.__func__,
    classmethod: lambda method: method.__func__,
    property: lambda member: (member.fget, member.fset, member.fdel, _attributes(member)),
    enum.Enum: lambda member: _attributes(member, "_inverted_"),
    logging.Logger: _logger,
    logging.StreamHandler: _without("stream", "lock", "_closed", "_builtin_open"),
    weakref.ref: lambda reference: reference(),
    weakref.ProxyType: behind_proxy,
    weakref.CallableProxyType: behind_proxy,
    weakref.WeakSet: lambda members: Unordered(list(members)),
    "builtins.method": lambda method: (method.__func__, method.__self__),
    "builtins.mappingproxy": lambda proxy: tuple(gc.get_referents(proxy)),
    "builtins.dict_keys": tuple,
    "builtins.dict_values": tuple,
    "builtins.dict_items": tuple,
    "builtins.getset_descriptor": _descriptor_in_c,
    "builtins.member_descriptor": _descriptor_in_c,
    "builtins.classmethod_descriptor": _descriptor_in_c,
    "_contextvars.ContextVar": _context_variable,
    "_struct.Struct": lambda packer: (packer.format, _attributes(packer)),
    "_thread._local": lambda local: tuple(local_values([local])[0].items()),
    "_thread.lock": lambda lock: lock.locked(),
    "_thread.RLock": _stateless,
    "_json.Scanner": lambda scanner: (scanner.strict, gc.get_referents(scanner)),
    "decimal.Context": _decimal_context,
    "functools._lru_cache_wrapper": _memoized,
    "functools.singledispatchmethod": lambda method: method.dispatcher,
    "os._Environ": _environment,
    "pathlib.PurePath": str,
    "pathlib._local.PurePath": str,
    "typing.ForwardRef": lambda reference: reference.__forward_arg__,
    "annotationlib.ForwardRef": lambda reference: reference.__forward_arg__,
    "typing.TypeVar": _type_variable,
    "typing.TypeVarTuple": _type_variable,
    "typing.ParamSpec": _type_variable,
    "typing.TypeAliasType": lambda alias: alias.__value__,
    "_pytest.config.Config": _of_session,
    "_pytest.fixtures.FixtureRequest": _of_session,
    "_pytest.nodes.Node": _of_session,
    "google._upb._message.Descriptor": _proto_descriptor,
    "google._upb._message.EnumDescriptor": _proto_descriptor,
    "google._upb._message.FileDescriptor": _proto_file,
    "google.protobuf.message.Message": lambda sent: sent.SerializePartialToString(
        deterministic=True
    ),
    # Its `cls_ref` has the address of the class.
    "pydantic._internal._decorators.Decorator": _without("cls_ref"),
    "msgspec.Meta": _public_data,
    "msgspec.structs.StructConfig": _public_data,
    "msgspec.json.Decoder": _public_data,
    "msgspec.json.Encoder": _public_data,
    "msgspec.msgpack.Decoder": _public_data,
    "msgspec.msgpack.Encoder": _public_data,
    "loguru._logger.Logger": _stateless,
    "prometheus_client.metrics.MetricWrapperBase": lambda metric: metric._labelnames,
    "prometheus_client.registry.CollectorRegistry": _stateless,
    "structlog._config.BoundLoggerLazyProxy": _stateless,
    "contextlib._GeneratorContextManagerBase": _context_manager,
}
