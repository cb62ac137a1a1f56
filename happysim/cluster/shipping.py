"""Serializes a job together with the source of the user's modules.

So nothing has to be deployed, and a long-lived worker never checks stale code. A job's modules are
in `sys.modules` only while it runs.
"""

from __future__ import annotations

import io
import linecache  # noqa: TID251 - it fills the cache
import marshal
import pickle
import sys
import zlib
from collections.abc import Callable, Container, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from functools import cache
from importlib.abc import Loader
from importlib.machinery import ModuleSpec
from importlib.util import decode_source
from pkgutil import resolve_name
from types import CodeType, FunctionType, ModuleType, NoneType
from typing import Any, ForwardRef, NamedTuple

from happysim.cluster.errors import ClusterError
from happysim.sandbox.annotations import annotations_of
from happysim.sandbox.installation import install_command
from happysim.sandbox.loaded_sources import loaded_sources

_CACHED: Any = type(cache(len))
_NAMED = type, ModuleType, FunctionType, NoneType, _CACHED
_BY_IDENTITY: Any = object.__hash__, ContextVar.__hash__


class _Source(NamedTuple):
    text: bytes
    file: str
    folders: list[str] | None  # `__path__`, for a package


def packed(job: Any, without: Any) -> bytes:
    """Pickle `job` with the source of the user's modules. The object `without` becomes None.

    `Shipment` loads the result. Raises `ClusterError` if `job` cannot be pickled.
    """
    try:
        import cloudpickle  # noqa: PLC0415
    except ImportError:
        command = install_command("cloudpickle")
        raise ClusterError(f"sending runs to workers needs cloudpickle: {command}") from None

    class Pickler(cloudpickle.Pickler):  # type: ignore[misc]
        def reducer_override(self, value: Any) -> Any:
            if type(value) is CodeType:  # cloudpickle would drop its file, which verdicts name.
                return marshal.loads, (marshal.dumps(value),)
            if type(value) is _CACHED and "<" in value.__qualname__:
                return cache, (value.__wrapped__,)
            if id(value) in singletons:
                return resolve_name, (singletons[id(value)],)
            if value is without:
                return type(None), ()
            if sys.version_info >= (3, 14):
                return _with_lazy_annotations(value, super().reducer_override)
            return super().reducer_override(value)

    pickled, sources = io.BytesIO(), _own_sources()
    singletons = _singletons(sources)
    try:
        Pickler(pickled).dump(job)
    except MemoryError:
        raise
    except Exception as error:  # An object's `__reduce__` can raise anything.
        raise ClusterError(
            f"the scenario and its properties cannot be sent to workers: {error}; create that "
            "object inside the scenario function"
        ) from error
    return zlib.compress(pickle.dumps((sources, pickled.getvalue())), 1)


def _with_lazy_annotations(value: Any, reduce: Callable[[Any], Any]) -> Any:
    """Return `reduce(value)`, cloudpickle's recipe, with the lazy annotations of `value` in it.

    cloudpickle fails on a function's annotation that cannot be evaluated, and drops a class's.
    """
    if type(value) is ForwardRef:  # It holds the globals of its module.
        return ForwardRef, (value.__forward_arg__,)
    try:
        recipe = reduce(value)
    except Exception:  # An annotation can raise anything.
        annotate = getattr(value, "__annotate__", None)
        if type(value) is not FunctionType or annotate is None:
            raise
        value.__annotations__ = annotations_of(value)
        try:
            return reduce(value)
        finally:
            setattr(value, "__annotate__", annotate)  # noqa: B010 - mypy checks for Python 3.11
    # The recipe of a class that is sent by value has its attributes third.
    if issubclass(type(value), type) and type(recipe) is tuple and len(recipe) > 2:
        attributes, _ = recipe[2]
        attributes["__annotations__"] = annotations_of(value)
    return recipe


def _singletons(own_modules: Container[str]) -> dict[int, str]:
    """Return "module:name" by the `id` of each global of which a worker must use its own.

    These are the objects of happysim that are compared by identity, such as `duplicating()`, and
    those in the user's `own_modules` whose class says so.
    """
    found = {}
    for module in sorted(sys.modules, reverse=True):
        is_ours, known = module.startswith("happysim."), globals_of(module)
        if not (is_ours or module in own_modules):
            continue
        for name, value in known.items():
            kind = type(value)
            is_unique = kind.__hash__ in _BY_IDENTITY and not issubclass(kind, _NAMED)
            if (is_ours and is_unique) or getattr(kind, "happysim_is_sent_by_name", False):
                found[id(value)] = f"{module}:{name}"
    return found


def _own_sources() -> dict[str, _Source]:
    """Return the source of each loaded module that is not part of an installed package."""
    found: dict[str, _Source] = {}
    for name, source in loaded_sources().items():
        found[name] = _Source(source.text, source.path, _folders(name))
        package = name
        while package := package.rpartition(".")[0]:
            # A namespace package, which has no `__init__.py`.
            found.setdefault(package, _Source(b"", "", _folders(package) or []))
    return found


def globals_of(name: str) -> dict[str, Any]:
    """Return the globals of the loaded module `name`, without running any of its code."""
    module = sys.modules.get(name)
    return vars(module) if issubclass(type(module), ModuleType) else {}


def _folders(name: str) -> list[str] | None:
    folders = globals_of(name).get("__path__")
    return None if folders is None else list(folders)


class Shipment(Loader):
    """A job unpickled on a worker, and the import hook for the user modules sent with it."""

    def __init__(self, data: bytes) -> None:
        self._sources, pickled = pickle.loads(zlib.decompress(data))
        self._modules: dict[str, ModuleType] = {}
        # Entries of `linecache` for the loaded modules, so that no analysis reads an edited file.
        self._lines: dict[str, Any] = {}
        try:
            with self.installed():
                self.job = pickle.loads(pickled)
        except Exception as error:
            raise ClusterError(
                f"a worker cannot load the scenario: {error!r}; it needs the libraries and the "
                "data files that the scenario uses"
            ) from error

    @contextmanager
    def installed(self) -> Iterator[None]:
        """Temporarily replace the worker's modules by the job's modules of the same names."""
        others = self._taken_out()
        sys.modules.update(self._modules)
        linecache.cache.update(self._lines)
        sys.meta_path.insert(0, self)
        try:
            yield
        finally:
            sys.meta_path.remove(self)
            for file in self._lines:
                linecache.cache.pop(file, None)
            self._modules = self._taken_out()
            sys.modules.update(others)

    def _taken_out(self) -> dict[str, ModuleType]:
        return {name: sys.modules.pop(name) for name in self._sources if name in sys.modules}

    def find_spec(self, name: str, path: Any = None, target: Any = None) -> ModuleSpec | None:
        source = self._sources.get(name)
        if source is None:
            return None
        spec = ModuleSpec(name, self, origin=source.file)
        spec.submodule_search_locations, spec.has_location = source.folders, bool(source.file)
        return spec

    def exec_module(self, module: ModuleType) -> None:
        source = self._sources[module.__name__]
        if source.file:
            lines = io.StringIO(decode_source(source.text)).readlines()
            # An entry without a time of modification is never compared with its file.
            entry = len(source.text), None, lines, source.file
            self._lines[source.file] = linecache.cache[source.file] = entry
        exec(compile(source.text, source.file, "exec", dont_inherit=True), vars(module))
