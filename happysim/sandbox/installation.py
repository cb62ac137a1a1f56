"""The commands that install packages into the environment in which happysim runs.

An environment that uv has made has no pip. No command names happysim as a requirement, because the
package of that name on PyPI is unrelated.
"""

from __future__ import annotations

import json
import shlex
import shutil
import subprocess
import sys
from importlib import metadata
from importlib.util import find_spec
from pathlib import Path

# It is absolute, because an installer would look up the bare name of a folder on PyPI.
_UNKNOWN_SOURCE = "/path/to/the/clone"


def install_command(*packages: str, upgrade: bool = False) -> str:
    """Return the shell command that installs `packages` here, or with `upgrade` their newest."""
    if not _uses_uv():
        options = ["--upgrade"] if upgrade else []
        return _pip_install(*options, *packages)
    options = [f"--upgrade-package={package}" for package in packages if upgrade]
    project = Path(sys.prefix).parent
    if (project / "uv.lock").is_file():  # `uv sync` removes what the project does not declare.
        return _shell("uv", "add", "--project", str(project), "--dev", *options, *packages)
    return _uv_install(*options, *packages)


def rebuild_command() -> str:
    """Return the shell command that builds happysim again from the source that it came from."""
    # The cache has the wheel that was built without Rust.
    if _uses_uv():
        return _uv_install("--reinstall", "--no-deps", "--no-cache", *_source())
    return _pip_install("--force-reinstall", "--no-deps", "--no-cache-dir", *_source())


def _uses_uv() -> bool:
    settings = Path(sys.prefix, "pyvenv.cfg")
    if settings.is_file() and b"\nuv = " in settings.read_bytes():
        return True
    return find_spec("pip") is None and shutil.which("uv") is not None


def _uv_install(*arguments: str) -> str:
    return _shell("uv", "pip", "install", "--python", sys.executable, *arguments)


def _pip_install(*arguments: str) -> str:
    command = _shell(sys.executable, "-m", "pip", "install", *arguments)
    if find_spec("pip") is None:
        return f"{_shell(sys.executable, '-m', 'ensurepip')} && {command}"
    return command


def _source() -> list[str]:
    """Return the arguments that name the source of happysim, by its `direct_url.json` (PEP 610)."""
    for distribution in metadata.distributions(name="happysim"):
        origin = json.loads(distribution.read_text("direct_url.json") or "{}")
        if "vcs_info" in origin:
            version = origin["vcs_info"]
            return [f"{version['vcs']}+{origin['url']}@{version['commit_id']}"]
        if origin.get("dir_info", {}).get("editable"):
            return ["--editable", origin["url"]]
        if "url" in origin and not origin["url"].endswith(".whl"):  # A wheel has no Rust sources.
            return [origin["url"]]
    return [_UNKNOWN_SOURCE]


def _shell(*words: str) -> str:
    if sys.platform == "win32":
        return subprocess.list2cmdline(words)
    return shlex.join(words)
