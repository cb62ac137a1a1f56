"""Shared helpers for tests of the real Redis server."""

from __future__ import annotations

import os
from typing import Any

import pytest

from happysim.programs.servers.machine import missing
from happysim.programs.servers.redis.engine import Redis
from happysim.programs.servers.virtual_clock import unsupported

redis = pytest.importorskip("redis")
_WHY = unsupported() or missing(Redis)
needs_redis = pytest.mark.skipif(bool(_WHY), reason=_WHY)


def connect(**options: Any) -> Any:
    """Return a client of the world's server."""
    return redis.Redis.from_url(os.environ["REDIS_URL"], **options)
