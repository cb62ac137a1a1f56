"""Unmodified servers on Unix sockets in a temporary folder, for differential tests."""

from __future__ import annotations

import os
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from happysim.programs.servers.postgres.cluster import find_postgres
from happysim.programs.servers.redis.engine import Redis

_QUIET: dict[str, Any] = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}


@contextmanager
def plain_redis() -> Iterator[str]:
    """Run Redis with its defaults, and yield the path of its socket."""
    with tempfile.TemporaryDirectory() as folder:
        command = [str(Redis.find()), "--port", "0", "--unixsocket", "s", "--save", ""]
        with subprocess.Popen(command, cwd=folder, **_QUIET) as server:
            try:
                with socket.socket(socket.AF_UNIX) as probe:
                    while probe.connect_ex(f"{folder}/s"):
                        assert server.poll() is None
                        time.sleep(0.01)
                yield f"{folder}/s"
            finally:
                server.kill()


@contextmanager
def plain_postgres() -> Iterator[str]:
    """Run PostgreSQL with its defaults, and yield its URL."""
    tools, user = Path(str(find_postgres())).parent, None if os.geteuid() else 65534
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        os.chown(folder, user or -1, -1)
        options: dict[str, Any] = {"cwd": folder, "user": user, "env": {"TZ": "UTC"}, **_QUIET}
        initdb = [tools / "initdb", "-NAtrust", "-Upostgres", "-EUTF8", "--no-locale", "data"]
        subprocess.run(initdb, check=True, **options)
        command = [tools / "postgres", "-FDdata", f"-k{folder}", "--listen_addresses="]
        with subprocess.Popen(command, **options) as server:
            try:
                status = Path(folder, "data", "postmaster.pid")
                while not (status.exists() and "ready" in status.read_text()):
                    assert server.poll() is None
                    time.sleep(0.02)
                yield f"postgresql://postgres@/postgres?host={folder}"
            finally:
                server.terminate()
