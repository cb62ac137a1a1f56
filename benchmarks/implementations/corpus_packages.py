"""The published packages whose own tests `corpus.py` runs, and what those tests need."""

from __future__ import annotations

from typing import NamedTuple

ASYNCIO, ANYIO, MOCK = "pytest_asyncio.plugin", "anyio.pytest_plugin", "pytest_mock"


class Package(NamedTuple):
    """`arguments` select the package's tests for pytest, without those that need other hosts."""

    name: str
    version: str
    plugins: tuple[str, ...]
    arguments: tuple[str, ...] = ("tests",)
    # Settings that its sdist lacks.
    options: tuple[str, ...] = ()


def _without(*files: str) -> tuple[str, ...]:
    return ("tests", *(f"--ignore-glob=*/{each}" for each in files))


# Its tests come with the interpreter.
CPYTHON = Package("cpython", "", ())
PACKAGES = (
    Package("aiocache", "0.12.3", (ASYNCIO, MOCK), _without("performance", "*redis*", "*memc*")),
    Package("aiodataloader", "0.4.3", (ASYNCIO,), ("test_aiodataloader.py",)),
    Package("aiofiles", "25.1.0", (ASYNCIO,)),
    Package(
        "aiohttp",
        "3.14.5",
        (MOCK,),
        _without("autobahn", "test_benchmarks_*", "test_proxy_functional.py", "test_resolver.py"),
    ),
    Package(
        "aiojobs", "1.4.0", (ASYNCIO, "pytest_aiohttp.plugin"), options=("--asyncio-mode=auto",)
    ),
    Package("aiolimiter", "1.3.0", (ASYNCIO,)),
    Package("aiometer", "1.0.0", (ASYNCIO, ANYIO)),
    Package("aiosqlite", "0.22.1", (), ("aiosqlite/tests/smoke.py",)),
    Package("anyio", "4.16.0", (ANYIO, MOCK)),
    Package("async-lru", "2.5.0", (ASYNCIO,)),
    Package("async-timeout", "5.0.1", (ASYNCIO,)),
    CPYTHON,
    Package("janus", "2.1.1", (ASYNCIO,), _without("test_benchmarks.py")),
    Package("pyee", "16.1.2", (ASYNCIO,), _without("test_trio.py", "test_twisted.py")),
    Package("starlette", "1.11.2", (ANYIO,)),
)
# What happysim and these tests import.
TOOLS = """
    brotli==1.2.1 coverage==7.18.0 dunamai==1.26.5 freezegun==1.5.5 httpx==0.29.0 httpx2==2.18.2
    hypothesis==6.177.3 isal==1.9.1 itsdangerous==2.2.0 jinja2==3.1.6 marshmallow==4.4.0
    msgpack==1.2.4 opentelemetry-sdk==1.46.2 psutil==7.2.2 pytest==9.2.0 pytest-aiohttp==1.1.1
    pytest-asyncio==1.5.0 pytest-mock==3.17.0 pytest-timeout==2.4.0 python-multipart==0.0.37
    pyyaml==6.0.5 re-assert==1.1.0 rich==15.0.0 trio==0.35.0 trustme==1.2.1 twisted==26.10.0
    z3-solver==5.5.0.0 zlib-ng==1.1.0
""".split()  # noqa: SIM905
# happysim was not developed against these. The manual counts the fixes that they have led to.
UNSEEN = (
    Package("aioitertools", "0.13.0", (), ("aioitertools/tests/__init__.py",)),
    Package("aioshutil", "1.6", (ASYNCIO,)),
    Package("aiostream", "0.8.2", (ASYNCIO,)),
    Package("asgiref", "3.14.0", (ASYNCIO,), _without("test_benchmark_*")),
    Package("tenacity", "9.2.1", (), ("tests/test_asyncio.py",)),
)
UNSEEN_TOOLS = [
    each
    for each in TOOLS
    if each.startswith(("pytest=", "pytest-asyncio", "pytest-timeout", "rich", "z3"))
]
# Tests with one of these marks need another host, a server, or an event loop other than asyncio's.
LEFT_OUT_MARKS = frozenset({"autobahn", "memcached", "network", "redis", "trio"})
LEFT_OUT_PARAMETERS = ("memcached", "redis", "trio", "uvloop")
