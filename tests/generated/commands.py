"""Runs commands in forks of a process that has already imported them. It needs Linux."""

from __future__ import annotations

import contextlib
import faulthandler
import gc
import io
import json
import os
import pkgutil
import resource
import runpy
import signal
import sys
import tempfile
import time
import traceback
from collections.abc import Sequence
from dataclasses import dataclass
from importlib import import_module
from pathlib import Path
from typing import Any, NoReturn

_PACKAGES = (
    "content front.discovery front.plugin front.reporting invariants kernel.packed "
    "kernel.state_sets model protocols runner search sim smt spec step trace worlds"
)
_MODULES = (
    "clients faults networks objects proofs sans_io specifications front.cli front.pytest_plugin "
    "front.web.run_page front.commands.check front.commands.graph front.commands.replay "
    "front.commands.show front.commands.shrink"
)
# The divisors of amounts of work that suit real protocols, and would take seconds for each file.
_DIVISORS = {
    "spec.liveness.dead_states._LONG_WORK": 30,
    "spec.liveness.counting._WORK_MIN": 10,
    "search.stages.beyond_bound._WORK_OF_RUNS": 60,
    "trace.bug_search.PLAN_WORK": 10,
    "trace.bug_search.GUIDED_WORK": 20,
    "trace.whole_scenario_search._TIMED_STATES": 15,
    "spec.liveness.dead_states._LONG_ROUNDS": 3,
    "spec.liveness.dead_states.RUNS": 2,
}
# A deadlocked command uses no CPU time. No load makes another one take this long.
_WALL_SECONDS_MAX = 900
_EXIT_CODE_OF_CRASH = 70
_WARM_UP = """
from happysim import Node, Script, World, call, linearizable, on
from happysim.objects import Read, Register

class Server(Node):
    @on(Read)
    def read(self, host, sender, request):
        host.respond(1)

def client():
    yield call("server", Read())

def pair():
    return World.of(Server("server"), Script("client", client))

is_register = linearizable(pair, Register())
"""


@dataclass(frozen=True)
class Outcome:
    code: int
    out: str
    err: str
    cpu_seconds: float

    @property
    def is_cut_short(self) -> bool:
        return self.code == -signal.SIGXCPU

    @property
    def results(self) -> list[dict[str, Any]]:
        """The results of a command with `--json`."""
        return json.loads(self.out)["results"]


def preload(checkout: Path | None, full_effort: bool) -> None:
    """Import happysim, from `checkout` if one is given, and do what each fork would repeat."""
    if checkout:
        sys.path.insert(0, str(checkout))
        import_module("happysim")
        sys.path.remove(str(checkout))
        os.environ["PYTHONPATH"] = str(checkout)
    # An import would take the file from `checkout`, which may lack it.
    ci = runpy.run_path(str(Path(__file__).parents[2] / "happysim/front/plugin/ci.py"))
    for name in list(os.environ):
        if name in ci["CI_VARIABLES"] or name.startswith(("HAPPYSIM_", "PYTEST_")):
            del os.environ[name]
    os.environ["PYTEST_DISABLE_PLUGIN_AUTOLOAD"] = "1"
    os.environ["PYTEST_PLUGINS"] = "happysim.front.pytest_plugin"
    gc.set_threshold(200_000)  # A collection in a fork copies many pages.
    _import_all()
    if not full_effort:
        for path, divisor in _DIVISORS.items():
            module, _, name = path.rpartition(".")
            vars(import_module(f"happysim.{module}"))[name] //= divisor
    _warm_up()
    gc.freeze()


def _warm_up() -> None:
    """Fill the caches about loaded modules, and those of regular expressions."""
    with (
        tempfile.TemporaryDirectory() as folder,
        contextlib.chdir(folder),
        contextlib.redirect_stdout(io.StringIO()),
    ):
        Path("warm_up.py").write_text(_WARM_UP, encoding="utf-8")
        _main(["check", "warm_up.py", "--save", "traces"])
        _main(["replay", "traces"])
    del sys.modules["warm_up"]


def _import_all() -> None:
    import_module("tests.generated.by_hand")
    import_module("tests.generated.finite.laws")
    for name in _MODULES.split():
        import_module(f"happysim.{name}")
    for name in _PACKAGES.split():
        package = import_module(f"happysim.{name}")
        for module in pkgutil.walk_packages(package.__path__, f"happysim.{name}."):
            if not module.name.endswith(".plot"):
                import_module(module.name)


def has_native_kernel() -> bool:
    kernel, _ = import_module("happysim.kernel.switch").native()
    return kernel is not None


def run(folder: Path, words: Sequence[str], kernel: str, cpu_seconds_max: int) -> Outcome:
    """Run the command `words`, or several that are joined by `&&`, in `folder`."""
    sys.stdout.flush()
    child = os.fork()
    if not child:
        _be_command(folder, words, kernel, cpu_seconds_max)
    try:
        _wait_for_exit(child)
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(child, signal.SIGKILL)  # Its workers may outlive it.
        _, status, usage = os.wait4(child, 0)
    return Outcome(
        code=os.waitstatus_to_exitcode(status),
        out=(folder / ".out").read_text(encoding="utf-8"),
        err=(folder / ".err").read_text(encoding="utf-8"),
        cpu_seconds=usage.ru_utime + usage.ru_stime,
    )


def _wait_for_exit(child: int) -> None:
    """Wait until `child` has ended or its time is up, and leave it to be collected."""
    deadline = time.monotonic() + _WALL_SECONDS_MAX
    while time.monotonic() < deadline:
        if os.waitid(os.P_PID, child, os.WEXITED | os.WNOHANG | os.WNOWAIT):
            return
        time.sleep(0.005)


def _be_command(folder: Path, words: Sequence[str], kernel: str, cpu_seconds_max: int) -> NoReturn:
    leave = os._exit  # A check patches it.
    code = _EXIT_CODE_OF_CRASH
    try:
        os.setpgid(0, 0)
        os.chdir(folder)
        os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
        for number, name in enumerate((".out", ".err"), 1):
            os.dup2(os.open(name, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o644), number)
        os.environ["HAPPYSIM_KERNEL"] = kernel if has_native_kernel() else "reference"
        resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
        resource.setrlimit(resource.RLIMIT_CPU, (cpu_seconds_max, cpu_seconds_max + 5))
        faulthandler.register(signal.SIGXCPU, os.dup(2), all_threads=False, chain=True)
        os.sched_getaffinity = lambda _: {0}  # So only `--workers` starts workers.
        sys.dont_write_bytecode = True  # A file may be edited within one second.
        code = _main(list(words))
    except BaseException:
        traceback.print_exc()
    finally:
        sys.stdout.flush()
        sys.stderr.flush()
        leave(code)


def _main(words: list[str]) -> int:
    if "&&" in words:
        place = words.index("&&")
        return _main(words[:place]) or _main(words[place + 1 :])
    if words[0] == "pytest":
        return int(import_module("pytest").main(words[1:]))
    if words[0] in ("by_hand", "needs_by_hand", "finite.laws"):
        return import_module(f"tests.generated.{words[0]}").main(words[1:])
    return import_module("happysim.front.cli").main(words)
