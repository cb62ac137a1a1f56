"""`Cluster`: the private postmaster, its files, and the backends that are not in use."""

from __future__ import annotations

import os
import re
import shutil
import time
from collections.abc import Mapping
from pathlib import Path

from happysim.programs.net import postgres_wire as wire
from happysim.programs.server_engine import ServerError
from happysim.programs.servers.postgres import bootstrap
from happysim.programs.servers.postgres.backend import Backend, WaitState, rows_of
from happysim.programs.servers.private_server import PATIENCE_SECONDS, PrivateServer

SUPERUSER = b"postgres"
_VERSION_MIN = 15
_FOLDERS = ("usr/lib/postgresql/*/bin", "usr/pgsql-*/bin", "usr/local/pgsql/bin")
_SETTINGS = (
    "listen_addresses= unix_socket_directories=.. shared_buffers=8MB max_connections=120 "
    "dynamic_shared_memory_type=mmap fsync=off synchronous_commit=off full_page_writes=off "
    "wal_level=minimal max_wal_senders=0 max_wal_size=8MB min_wal_size=2MB autovacuum=off jit=off "
    "max_worker_processes=0 max_parallel_workers_per_gather=0 synchronize_seqscans=off "
    "track_counts=off update_process_title=off log_min_messages=fatal log_checkpoints=off "
    "restart_after_crash=off timezone=UTC"
)
# A held backend would ignore the postmaster's SIGQUIT, and the postmaster would wait for it.
# A postmaster that is still starting ignores it too, so it is repeated.
_STARTS = """trap stop=1 TERM; "$@" & server=$!; [ "$stop" ] || wait
while kill -s QUIT $server; do kill -s CONT $(cat backends); sleep 0.01; done 2>/dev/null"""
_OF_CONTROL = {
    b"user": SUPERUSER,
    b"client_encoding": b"UTF8",
    b"options": (
        b"-c session_replication_role=replica -c search_path=pg_catalog -c timezone=UTC "
        b"-c datestyle=ISO -c intervalstyle=postgres -c extra_float_digits=3 -c bytea_output=hex "
        b"-c statement_timeout=0 -c lock_timeout=0 -c idle_session_timeout=0 -c role=none "
        b"-c default_transaction_isolation=read\\ committed -c default_transaction_read_only=off"
    ),
}
_REPORTED_DEFAULTS = (
    b"-c timezone=UTC -c datestyle=ISO,MDY -c intervalstyle=postgres -c client_encoding=UTF8 "
    b"-c default_transaction_read_only=off -c standard_conforming_strings=on"
)
_PREPARED = b"""
prepare wait_of(int) as select wait_event_type, wait_event, pg_blocking_pids($1)
    || pg_safe_snapshot_blocking_pids($1) from pg_stat_get_activity($1);
prepare blockers(int) as select pg_blocking_pids($1), pg_safe_snapshot_blocking_pids($1)"""
_SPARES_MAX = 40
_IS_STARTING = b"57P03"
# By executable: the files of a new cluster. None stands for a folder.
_IMAGES: dict[str, dict[str, bytes | None]] = {}


def find_postgres() -> str | None:
    """Return the path of `postgres`: the one on the PATH, or else the newest one installed."""
    installed = [each for folder in _FOLDERS for each in Path("/").glob(f"{folder}/postgres")]
    installed.sort(key=lambda path: [*map(int, re.findall(r"\d+", str(path)))], reverse=True)
    found = [Path(each).resolve() for each in (shutil.which("postgres"), *installed) if each]
    return next((str(each) for each in found if each.with_name("initdb").exists()), None)


class Cluster:
    """A private PostgreSQL postmaster with its files, and a pool of backend processes.

    `control` is happysim's own backend, for which triggers and foreign keys are disabled.
    """

    control: Backend
    # Whether it has changes that only `restart` undoes.
    needs_restart: bool

    def __init__(self, executable: str) -> None:
        self._executable = executable
        self.server = PrivateServer("PostgreSQL", unprivileged=True)
        self._data = self.server.folder / "data"
        self._backends: list[Backend] = []
        self._spares: list[tuple[bytes, Backend]] = []
        self._startups: dict[Backend, bytes] = {}
        # By real process id: the one that programs see.
        self.pids: dict[int, int] = {}
        try:
            if executable not in _IMAGES:
                _IMAGES[executable] = self._new_image()
            self.restart()
        except BaseException:
            self.stop()
            raise

    def _new_image(self) -> dict[str, bytes | None]:
        initdb = str(Path(self._executable).with_name("initdb"))
        options = "-D data -U postgres -A trust -E UTF8 --no-locale --no-sync --wal-segsize=1"
        self.server.run([initdb, *options.split()])
        if (version := int((self._data / "PG_VERSION").read_text().split(".")[0])) < _VERSION_MIN:
            raise ServerError(
                f"{self._executable} is PostgreSQL {version}; install version {_VERSION_MIN} or "
                "later, and put its bin folder on the PATH"
            )
        (self.server.folder / "bootstrap.sql").write_text(bootstrap.SCRIPT)
        (self.server.folder / "bootstrap.sql").chmod(0o644)
        single = '"$0" --single -j -F -D data -c exit_on_error=on postgres <bootstrap.sql'
        self.server.run(["/bin/sh", "-c", single, self._executable])
        paths = {str(each.relative_to(self._data)): each for each in sorted(self._data.rglob("*"))}
        # The two template databases are never used.
        return {
            name: None if path.is_dir() else path.read_bytes()
            for name, path in paths.items()
            if not name.startswith(("base/1/", "base/4/"))
        }

    def restart(self) -> None:
        """Start on the files of a new cluster, which resets OIDs, roles and all else."""
        self._disconnect()
        self.needs_restart = False
        self.server.halt()
        self._restore_files(_IMAGES[self._executable])
        settings = [f"--{each}" for each in _SETTINGS.split()]
        command = ["/bin/sh", "-c", _STARTS, "sh", self._executable, "-D", "data", *settings]
        self.server.start(command, stop_signal="TERM")
        for _ in range(PATIENCE_SECONDS * 500):
            self.control = self._connect(_startup(_OF_CONTROL), controls=True)
            error = dict(self.control.greeting).get(wire.ERROR)
            if error is None or wire.fields_of(error)[b"C"] != _IS_STARTING:
                break
            self._disconnect()
            time.sleep(0.002)
        if not self.control.pid:
            raise self.server.failure("does not start")
        self.control.ask(_PREPARED)
        ((now,),) = self.control.ask(b"select (extract(epoch from clock_timestamp()) * 1e6)::int8")
        if int(now or 0) != self.server.clock.now:
            raise self.server.real_clock_error()

    def _restore_files(self, image: Mapping[str, bytes | None]) -> None:
        """Reset the data folder to `image`, writing only the files that have changed.

        The files that we write get the modification time 0, by which unchanged ones are recognized.
        """
        intact, owner = set(), self.server.folder.stat()
        for folder, _, names in os.walk(self._data):
            for path in (Path(folder, each) for each in names):
                if path.stat().st_mtime:
                    path.unlink()
                else:
                    intact.add(str(path)[len(str(self._data)) + 1 :])
        for name, content in {"": None, **image}.items():
            if name not in intact:
                path = self._data / name
                path.mkdir(0o700, exist_ok=True) if content is None else path.write_bytes(content)
                os.utime(path, (0, 0))
                os.chown(path, owner.st_uid, owner.st_gid)

    def _connect(self, startup: bytes, controls: bool = False) -> Backend:
        link = self.server.connect(".s.PGSQL.5432")
        made = Backend(link, startup, (lambda pid: None) if controls else self._wait_of)
        self._backends = [
            each for each in self._backends if each.wait_state is not WaitState.ENDED
        ] + [made]
        return made

    def _wait_of(self, pid: int) -> WaitState | None:
        for kind, event, blockers in self.control.call(b"wait_of", b"%d" % pid):
            if (kind == b"Lock" or event == b"SafeSnapshot") and blockers != b"{}":
                return WaitState.LOCKED
            return {b"ClientRead": WaitState.READING, b"PgSleep": WaitState.SLEEPING}.get(
                event or b""
            )
        return None

    def blockers(self, backend: Backend) -> tuple[list[int], bool]:
        """Return the pids that hold locks which `backend` waits for, and whether it is blocked.

        It may also be blocked without a lock, waiting for a safe snapshot.
        """
        ((locks, snapshots),) = self.control.call(b"blockers", b"%d" % backend.pid)
        found = [*map(int, re.findall(rb"\d+", locks or b""))]
        return found, bool(found) or snapshots != b"{}"

    def backend(
        self, parameters: Mapping[bytes, bytes], pid: int, custom: frozenset[str] = frozenset()
    ) -> Backend:
        """Return a pooled or new backend process for a client's startup `parameters`.

        Programs see `pid` as its process id. A pooled one qualifies only if `custom` includes each
        custom setting that it ever had. If the parameters are invalid, the backend has already
        exited.
        """
        key = _startup({**parameters, b"happysim.pid": b"%d" % pid})
        for spare in self._spares:
            if spare[0] == key and spare[1].custom_settings <= custom:
                self._spares.remove(spare)
                return spare[1]
        user = parameters.get(b"user", SUPERUSER)
        if not self.control.ask(b"select from pg_roles where rolname = $1 and rolcanlogin", user):
            user = SUPERUSER
        ours = {b"user": user, b"happysim.user": user, b"happysim.pid": b"%d" % pid}
        made = self._connect(_startup({**parameters, **ours}))
        if made.pid:
            self._startups[made], self.pids[made.pid] = key, pid
            with (self.server.folder / "backends").open("a") as file:
                file.write(f"{made.pid}\n")
            row = b"(%d, %d) on conflict (real) do update set shown = %d" % (made.pid, pid, pid)
            self.control.ask(b"insert into happysim.pids values " + row)
        return made

    def greeting(self, parameters: Mapping[bytes, bytes]) -> list[wire.Message]:
        """Return the reply to a startup packet with `parameters`, ignoring per-role settings."""
        options = b"%b %b" % (_REPORTED_DEFAULTS, parameters.get(b"options", b""))
        backend = self._connect(_startup({**parameters, b"user": SUPERUSER, b"options": options}))
        backend.close()
        return [(kind, bytes(8) if kind == wire.KEY else body) for kind, body in backend.greeting]

    def release(self, backend: Backend, is_reusable: bool = True, is_plain: bool = False) -> None:
        """Roll back and reset `backend`, which must not be waiting, and return it to the pool.

        It is closed instead unless `is_reusable`. `is_plain` means that it has no session state to
        reset.
        """
        found = [] if backend.wait_state is WaitState.ENDED else backend.abort(is_plain)
        if backend.wait_state is not WaitState.ENDED:  # An idle timeout may have been due.
            rows_of(found)
        if (
            backend.wait_state is WaitState.ENDED
            or backend not in self._startups
            or not is_reusable
        ):
            self._drop(backend)
            return
        self._spares.append((self._startups[backend], backend))
        if len(self._spares) > _SPARES_MAX:
            self._drop(self._spares.pop(0)[1])

    def _drop(self, backend: Backend) -> None:
        self._startups.pop(backend, None)
        backend.close()

    def forget_backends(self) -> None:
        """Reuse none of the present backends, because roles or their defaults have changed."""
        while self._spares:
            self._drop(self._spares.pop()[1])
        self._startups.clear()
        self.needs_restart = True

    def _disconnect(self) -> None:
        while self._backends:
            self._backends.pop().close()
        self._spares, self._startups, self.pids = [], {}, {}
        (self.server.folder / "backends").write_text("")
        (self.server.folder / "backends").chmod(0o644)

    def stop(self) -> None:
        """Stop the server and remove its files."""
        while self._backends:
            self._backends.pop().close()
        self.server.stop()


def _startup(parameters: Mapping[bytes, bytes]) -> bytes:
    pairs = {**parameters, b"database": b"postgres"}.items()
    return wire.message(b"", wire.VERSION + b"".join(b"%b\0%b\0" % each for each in pairs) + b"\0")
