"""Default budgets and numbers of workers follow a container's quotas, here read from fake files."""

from __future__ import annotations

import math
import os
from pathlib import Path

import pytest

from happysim import Node, World, action, always, bfs, explore
from happysim.kernel import cgroups, memory, processes

MIB = 2**20
V2 = "30 24 0:26 / /sys/fs/cgroup rw shared:4 - cgroup2 cgroup2 rw,nsdelegate\n"
V1 = (
    "37 36 0:33 {top} /sys/fs/cgroup/cpu,cpuacct rw - cgroup cgroup rw,cpu,cpuacct\n"
    "39 36 0:35 {top} /sys/fs/cgroup/cpuset rw - cgroup cgroup rw,cpuset\n"
    "40 36 0:36 {top} /sys/fs/cgroup/my\\040memory rw - cgroup cgroup rw,memory\n"
)
V1_GROUPS = "4:memory:/pod/job\n3:cpuset:/\n2:cpu,cpuacct:/pod/job\n0::/\n"


@pytest.fixture
def container(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    def make(groups: str, mounts: str, files: dict[str, object]) -> None:
        below = {f"sys/fs/cgroup/{name}": text for name, text in files.items()}
        for name, text in {
            "proc/self/cgroup": groups,
            "proc/self/mountinfo": mounts,
            **below,
        }.items():
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_text(f"{text}\n")

    monkeypatch.setattr(cgroups, "_ROOT", tmp_path)
    monkeypatch.delenv("PYTEST_XDIST_WORKER_COUNT", raising=False)
    monkeypatch.setattr(os, "sched_getaffinity", lambda pid: range(64), raising=False)
    monkeypatch.setattr(memory, "_system", lambda total, free: [])
    return make


def test_the_tightest_ancestor_counts_in_version_2(container) -> None:
    files = {
        "pod/cpu.max": "250000 100000",
        "pod/job/cpu.max": "max 100000",
        "pod/memory.max": 1500 * MIB,
        "pod/job/memory.max": 1900 * MIB,
        "other/memory.max": MIB,
    }
    container("0::/pod/job", V2, files)
    assert (processes.processors(), memory.machine_mib()) == (3, 1500)
    assert memory.default_budget_mib() == pytest.approx(1050)


@pytest.mark.parametrize(("top", "pod"), [("/", "pod/"), ("/pod", ""), ("/hidden", "")])
def test_version_1_is_read_wherever_it_is_mounted(container, top: str, pod: str) -> None:
    files = {
        f"cpu,cpuacct/{pod}cpu.cfs_quota_us": 50000,
        f"cpu,cpuacct/{pod}cpu.cfs_period_us": 100000,
        f"cpu,cpuacct/{pod}job/cpu.cfs_quota_us": -1,
        f"cpu,cpuacct/{pod}job/cpu.cfs_period_us": 100000,
        f"my memory/{pod}memory.limit_in_bytes": 900 * MIB,
        f"my memory/{pod}job/memory.limit_in_bytes": 9223372036854771712,
    }
    container(V1_GROUPS, V1.format(top=top), files)
    assert (processes.usable_cpus(), memory.machine_mib()) == (1, 900)


@pytest.mark.parametrize("text", ["max", "", "nonsense 0"])
def test_a_file_without_a_quota_limits_nothing(container, text: str) -> None:
    container("0::/", V2, {"cpu.max": text, "memory.max": text})
    assert (processes.processors(), memory.shared_spare_mib()) == (64, math.inf)


def test_there_are_no_more_workers_than_fit_beside_the_other_processes(container) -> None:
    used = f"anon {1000 * MIB}\nfile {900 * MIB}\nshmem {24 * MIB}"
    container("0::/", V2, {"memory.max": 2048 * MIB, "memory.stat": used})
    assert memory.available_mib() == 1024
    assert processes.processors() == 3  # 256 MiB each, and as much in reserve


class Counter(Node):
    count: int = 0

    @action
    def up(self, host):
        self.count += 1


@always(lambda: World.of(Counter("a")))
def positive(world):
    return world["a"].count >= 0


@pytest.mark.slow
def test_a_search_stops_in_a_full_container_whatever_its_budget(container) -> None:
    container("0::/", V2, {"memory.max": 2048 * MIB, "memory.stat": f"anon {2000 * MIB}"})
    report = explore(positive.scenario, positive, by=bfs(), memory_mib=1e6, seconds=60)
    assert report.stopped == "memory"
