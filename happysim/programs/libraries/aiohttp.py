"""aiohttp, and the packages of its containers: multidict, yarl and frozenlist."""

from __future__ import annotations

import sys
from functools import partial
from typing import Any

from happysim.programs.library import Library, Shim
from happysim.programs.shims.time_and_random import ProgramSandbox


def _use_python_class(
    path: str, sandbox: ProgramSandbox, real: Any, *args: Any, **kwargs: Any
) -> Any:
    """Instantiate aiohttp's Python class at `path`, because its compiled twin cannot be hashed."""
    module, _, name = path.partition(":")
    found = sys.modules.get(f"aiohttp.{module}")
    return getattr(found, name, real)(*args, **kwargs)


class _FixedMask:
    """Replaces the generator of WebSocket masks, whose value does not matter to the peer."""

    def getrandbits(self, *bounds: int) -> int:
        return 0

    randrange = getrandbits


def _init_websocket_writer(sandbox: ProgramSandbox, real: Any, *args: Any, **kwargs: Any) -> None:
    real(*args, **{"random": _FixedMask(), **kwargs})


_SHIMS: dict[str, Shim] = {
    "aiohttp.web_protocol:HttpRequestParser": partial(
        _use_python_class, "http_parser:HttpRequestParserPy"
    ),
    "aiohttp.client_proto:HttpResponseParser": partial(
        _use_python_class, "http_parser:HttpResponseParserPy"
    ),
    "aiohttp.http_websocket:WebSocketWriter.__init__": _init_websocket_writer,
    **{
        f"aiohttp.{module}:{name}": partial(_use_python_class, f"_websocket.reader_py:{name}")
        for module in ("client", "web_ws")
        for name in ("WebSocketReader", "WebSocketDataQueue")
    },
}
DECLARED = [
    Library(
        "aiohttp",
        is_framework=True,
        fingerprint_rules={"aiohttp.connector._DNSCacheTable": lambda table: table._timestamps},
        reads_clock_roughly=True,
        shims=_SHIMS,
        optional_modules=("aiohttp._websocket.reader_py",),  # new in aiohttp 3.11
    ),
    Library(
        "multidict",
        is_framework=True,
        fingerprint_rules={
            "multidict._multidict.MultiDict": lambda pairs: list(pairs.items()),
            "multidict._multidict.MultiDictProxy": lambda pairs: list(pairs.items()),
        },
    ),
    Library("yarl", is_framework=True, fingerprint_rules={"yarl.URL": str}),
    Library("frozenlist", fingerprint_rules={"frozenlist._frozenlist.FrozenList": list}),
]
