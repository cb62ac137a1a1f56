"""The traces of the last release before `properties/` was reorganised replay unedited."""

from __future__ import annotations

import io
import subprocess
import tarfile
import tomllib
from importlib import import_module
from pathlib import Path

import pytest

from happysim.trace.file.apply_renames import renamed
from happysim.trace.file.format import Trace
from happysim.trace.file.parser import loads
from happysim.trace.file.project_settings import project_at
from happysim.trace.file.source_check import file_of
from happysim.trace.file.storage import read
from happysim.trace.replay import replay

ROOT = Path(__file__).resolve().parents[2]
FILE = "properties/renames.toml"
COMMIT = "674f4e21"
# Its node has another order of fields than at that commit, so its states differ.
REORDERED = "properties.bad_disks:rejoining"


@pytest.fixture(scope="module")
def released() -> list[Trace]:
    command = ["git", "-C", str(ROOT), "archive", COMMIT, "traces"]
    try:
        archive = subprocess.run(command, capture_output=True, check=True).stdout
    except (OSError, subprocess.CalledProcessError):
        pytest.skip(f"needs git, and a clone whose history includes {COMMIT}")
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        files = [each for each in tar if each.name.endswith(".trace")]
        traces = [loads(tar.extractfile(each).read().decode(), each.name) for each in files]
    assert len(traces) == 310
    return traces


def replays_as_recorded(trace: Trace) -> bool:
    replayed = replay(trace, ROOT)
    return replayed.broken and (replayed.as_recorded or trace.scenario == REORDERED)


@pytest.mark.slow
def test_each_is_a_current_trace_under_an_old_name_or_replays(released: list[Trace]) -> None:
    """pytest replays the current traces anyway, so only a sample of those is replayed here."""

    def is_current(trace: Trace) -> bool:
        paths = [ROOT / folder / trace.name for folder in ("traces", "tests/models/traces")]
        return any(path.exists() and read(path) == trace for path in paths)

    others = [each for each in released if not is_current(renamed(each, ROOT))]
    others += released[::20]
    assert not [each.source for each in others if not replays_as_recorded(each)]


def test_every_entry_of_the_rename_table_leads_to_a_name_that_exists() -> None:
    def exists(new: str) -> bool:
        module, _, name = new.partition(":")
        if file_of(ROOT, module) is None:
            return False
        return not name or name.partition(".")[0] in vars(import_module(module))

    current = project_at(ROOT).renames.current
    entries = tomllib.loads((ROOT / FILE).read_text(encoding="utf-8"))["renames"]
    gone = [old for old in entries if not exists(current(old))]
    assert not gone, f"in {FILE}, give these their new names, or remove them if they were deleted"
