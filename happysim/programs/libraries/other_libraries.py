"""Libraries that need one line of data each, and no code of their own."""

from __future__ import annotations

from happysim.programs.library import Library
from happysim.programs.shims.repeatable import memoized

DECLARED = [
    Library("async_timeout", is_driver=True),
    Library("attr", is_framework=True),
    Library("attrs", is_framework=True),
    Library("bcrypt", lazy_shims={"bcrypt:hashpw": memoized, "bcrypt:checkpw": memoized}),
    Library("celery", locks_its_caches=True),
    Library("fastapi", is_framework=True),
    Library("google._upb", is_framework=True),
    Library("google.protobuf", is_framework=True),
    Library("h11", is_framework=True),
    Library("flask", is_framework=True),
    Library("httpcore", is_framework=True, reads_clock_roughly=True),
    Library("httpx", is_framework=True, reads_clock_roughly=True),
    Library("hypothesis", is_tool=True),
    Library("kombu", locks_its_caches=True),
    Library("loguru", is_tool=True),
    Library("pandas", is_framework=True, may_hold_generators=False),
    Library("pg8000", is_driver=True),
    Library("rich", is_tool=True),
    Library("sqlmodel", is_framework=True),
    Library("starlette", is_framework=True),
    Library("structlog", is_tool=True),
    Library("typing_extensions", is_tool=True),
    Library("uvicorn", is_framework=True, reads_clock_roughly=True),
    Library("websockets", is_framework=True),
    Library("werkzeug", is_framework=True),
]
