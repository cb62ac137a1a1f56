"""Every example runs, prints its story, and fails if the code that it demonstrates has a bug."""

from __future__ import annotations

import os
import re
import runpy
import shutil
import subprocess
import sys
from collections.abc import Collection, Iterator
from pathlib import Path
from typing import NamedTuple

import pytest

from happysim import ChainServer, FencedStore, Host, LeaderElection, PaxosNode, RaftNode
from happysim.front.cli import main
from happysim.programs.servers.machine import missing
from happysim.programs.servers.redis.engine import Redis
from happysim.programs.servers.virtual_clock import unsupported
from happysim.protocols.election import BullyStrategy
from happysim.protocols.multi_leader import LastWriterWins
from properties.crdt.bugs.safety import GossipsOnce
from properties.multi_paxos.bugs.safety import RestartsEmpty
from tests.support.commands import Command, commands

EXAMPLES = Path(__file__).parents[1] / "examples"
ENVIRONMENT = os.environ | {"COLUMNS": "100", "NO_COLOR": "1", "PYTHONDONTWRITEBYTECODE": "1"}


class EveryoneWins(RaftNode):
    def is_quorum(self, servers: Collection[str]) -> bool:
        return True


class TwoAreEnough(PaxosNode):
    def is_quorum(self, host: Host, acceptors: Collection[str]) -> bool:
        return len(acceptors) >= 2


class OneTerm(BullyStrategy):
    def next_term(self, member: LeaderElection, host: Host) -> int:
        return 1


class Unfenced(FencedStore):
    def _is_stale(self, token: int) -> bool:
        return False


class AcknowledgesAtOnce(ChainServer):
    @property
    def is_tail(self) -> bool:
        return True


BUGS = {
    each.__name__: each
    for each in (
        *(EveryoneWins, TwoAreEnough, OneTerm, Unfenced),
        *(AcknowledgesAtOnce, GossipsOnce, LastWriterWins, RestartsEmpty),
    )
}


class Example(NamedTuple):
    """Lines that a script prints, in order, and an edit that makes it exit with `failure`."""

    prints: list[str]
    edit: tuple[str, str]
    failure: str


VIOLATED = "invariant violated at .*"
DISTRIBUTED = {
    "raft_leader_election.py": Example(
        ["n2 leader (term 1)", "the leader n2 is partitioned", "n3 leader (term 2)", "n3 replaced"],
        ("RaftNode(name)", "EveryoneWins(name, election_seconds=(0.2, 0.2))"),
        VIOLATED + "two leaders share a term",
    ),
    "paxos_consensus.py": Example(
        ["n1=None, n2=None, n3=blue", "n1=blue, n2=blue, n3=blue"],
        ("PaxosNode(name,", "TwoAreEnough(name,"),
        VIOLATED + "two values were chosen",
    ),
    "multi_paxos_log.py": Example(
        ["n2 leads; n1=ab,", "the leader n2 crashes", "n1 leads", "n2=abcdef"],
        ("MultiPaxosNode(name)", "RestartsEmpty(name)"),
        VIOLATED + "applied",
    ),
    "flexible_paxos_quorums.py": Example(
        ["5 up; n2 leads, log=ab\n", "2 up; n2 leads, log=abcd\n", "4 up; n5 leads, log=abcdef\n"],
        ("phase_1=4, phase_2=2", "phase_1=3, phase_2=3"),
        "nothing was committed while the majority was down",
    ),
    "leader_election.py": Example(
        ["Bully", "n5 crashes", "n4 leads", "n5 leads", "Ring", "n4 leads", "Random", "n3 leads"],
        ("[BullyStrategy(),", "[OneTerm(),"),
        VIOLATED + "two leaders share a term",
    ),
    "distributed_lock_fencing.py": Example(
        ["w2 gets the lock and pauses", "w1: token 2, write accepted", "token 1, write rejected"],
        ('FencedStore("store")', 'Unfenced("store")'),
        VIOLATED + "w2 overwrote w1",
    ),
    "phi_accrual_detection.py": Example(
        ["11.15 s: phi =   3.0, alive", "11.5 s: phi =   0.0, alive", "17 s: phi =  11.4, dead"],
        ("THRESHOLD = 8.0", "THRESHOLD = 2.0"),
        "invariant violated at 11.* for a live server",
    ),
    "swim_membership.py": Example(
        ["10 s: m1 suspects [], dead []", "m1 suspects ['m5']", "m1 suspects [], dead ['m5']"],
        ("delegates=3", "delegates=0"),
        VIOLATED + "m[12] suspects m[12], which is running",
    ),
    "crdt_convergence.py": Example(
        ["paris has likes=2", "tokyo has likes=3, cart=['cup']", "likes=5, cart=['cup', 'tea']"],
        ('CRDTStore("', 'GossipsOnce("'),
        "did not converge",
    ),
    "primary_backup_replication.py": Example(
        ["primary is n1; n1={'x': 2}, n2={'x': 1}", "primary is n2; n1={'x': 2}, n2={'x': 2}"],
        ("view, Mode.SYNC", "view, Mode.ASYNC"),
        VIOLATED + "x=2 was acknowledged, but the primary n2 lacks it",
    ),
    "chain_replication.py": Example(
        ["middle {'x': 1}", "head {'x': 2} -> tail {'x': 2}\n", "tail {'x': 2} -> middle {'x': 2}"],
        ("ChainServer(name,", "AcknowledgesAtOnce(name,"),
        VIOLATED + "was acknowledged, but tail lacks it",
    ),
    "multi_leader_replication.py": Example(
        ["east has ['apple'], west has ['bread']", "west has ['apple', 'bread']"],
        ("resolver=Siblings()", "resolver=LastWriterWins()"),
        VIOLATED + "east acknowledged apple",
    ),
}
OTHERS = {
    # These three run in test_examples_to_copy.py.
    "two_phase_commit.py": "happysim check two_phase_commit.py",
    "paxos.py": "happysim check paxos.py",
    "replicated_register.py": "happysim check replicated_register.py",
    "pycrdt_text.py": "happysim check pycrdt_text.py",
    "asyncio_race.py": "python asyncio_race.py",
    "custom_protocol": "pytest custom_protocol",
    "external": "happysim check external/check_voter.py",
    "fastapi_app.py": "happysim try fastapi_app:app",
    "grpc_stubs": "happysim check grpc_stubs/check_bank.py",  # run in test_grpc_example.py
    "job_queue": "pytest job_queue",
    "redis_lock.py": "python redis_lock.py",
    "specifications": "happysim check specifications/peterson.py",  # run in tests/oracles
    "stale_read.edn": "happysim history check stale_read.edn",
}


@pytest.fixture(scope="module")
def happysim_command() -> Iterator[Command]:
    with commands(ENVIRONMENT, 120) as run:
        yield run


def python(folder: Path, *arguments: str) -> str:
    done = subprocess.run(
        [sys.executable, *arguments],
        cwd=folder,
        env=ENVIRONMENT,
        capture_output=True,
        encoding="utf-8",
        timeout=120,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def arguments_of(name: str) -> list[str]:
    return OTHERS[name].split()[1:]


def edited(source: Path, old: str, new: str, folder: Path) -> Path:
    text = source.read_text()
    assert old in text
    (folder / source.name).write_text(text.replace(old, new))
    return folder / source.name


def assert_in_order(output: str, parts: list[str]) -> None:
    assert re.search(".*".join(map(re.escape, parts)), output, re.DOTALL), output


def test_every_example_is_tested_here_and_listed_in_the_readme() -> None:
    def names(folder: Path) -> set[str]:
        return {each.name for each in folder.iterdir() if each.name[0] not in "._"}

    advice = "add the example to this file and to examples/README.md"
    assert names(EXAMPLES / "distributed") == set(DISTRIBUTED), advice
    assert names(EXAMPLES) == {*OTHERS, "distributed", "README.md"}, advice
    readme = (EXAMPLES / "README.md").read_text()
    assert [each for each in (*DISTRIBUTED, *OTHERS.values()) if f"`{each}`" not in readme] == []


def test_examples_import_only_public_modules_and_ignore_no_check() -> None:
    public = re.compile(
        r"happysim(\.clients|\.faults|\.logs|\.networks|\.objects|\.specifications|\.protocols\.\w+)?"
    )
    for file in EXAMPLES.rglob("*.py"):
        text = file.read_text()
        for module in re.findall(
            r"^(?:from|import) ((?:happysim|properties|tests)\S*)", text, re.M
        ):
            assert public.fullmatch(module), file
        assert not re.search("type: ignore|pyright: |noqa", text), file


@pytest.mark.parametrize("name", DISTRIBUTED)
def test_a_pattern_survives_its_fault(name: str, capsys: pytest.CaptureFixture[str]) -> None:
    runpy.run_path(str(EXAMPLES / "distributed" / name), run_name="__main__")
    output = capsys.readouterr().out
    assert_in_order(output, DISTRIBUTED[name].prints)
    assert_in_order(output, ["fault: ", "\nok: "])


@pytest.mark.parametrize("name", DISTRIBUTED)
def test_the_check_of_a_pattern_catches_a_bug(name: str, tmp_path: Path) -> None:
    example = DISTRIBUTED[name]
    script = edited(EXAMPLES / "distributed" / name, *example.edit, tmp_path)
    with pytest.raises(SystemExit, match=f"(?s){example.failure}"):
        runpy.run_path(str(script), BUGS, run_name="__main__")


@pytest.mark.slow
def test_a_script_runs_from_another_folder_and_under_the_alias(tmp_path: Path) -> None:
    pytest.importorskip("happysimulator", reason="the alias exists once happysim is installed")
    source = EXAMPLES / "distributed" / "raft_leader_election.py"
    script = edited(source, "from happysim import", "from happysimulator import", tmp_path)
    assert_in_order(python(tmp_path, script.name), DISTRIBUTED[source.name].prints)


@pytest.mark.slow
def test_the_asyncio_race_is_found_and_the_lock_fixes_it(
    capsys: pytest.CaptureFixture[str],
) -> None:
    runpy.run_path(str(EXAMPLES / "asyncio_race.py"), run_name="__main__")
    output = capsys.readouterr().out
    assert_in_order(output, ["Broken", "the balance is -60", "With the lock: Holds (exhaustive"])


@pytest.mark.slow
def test_a_stalled_holder_of_a_redis_lock_loses_a_deposit_unless_it_is_fenced(
    capsys: pytest.CaptureFixture[str],
) -> None:
    pytest.importorskip("redis")
    if why := unsupported() or missing(Redis):
        pytest.skip(why)
    runpy.run_path(str(EXAMPLES / "redis_lock.py"), run_name="__main__")
    expected = ["Broken", "pause", "lock expires", "balance of 10", "token: Holds (exhaustive"]
    assert_in_order(capsys.readouterr().out, expected)


@pytest.mark.slow
def test_the_custom_protocol_passes_its_tests_and_its_saved_trace(tmp_path: Path) -> None:
    shutil.copytree(EXAMPLES / "custom_protocol", tmp_path / "custom_protocol")
    output = python(tmp_path, "-m", "pytest", "-v", *arguments_of("custom_protocol"))
    assert_in_order(output, ["test_bank.py", ".trace", "3 passed"])


@pytest.mark.slow
def test_the_job_queue_follows_its_model_and_both_directions_catch_a_bug(tmp_path: Path) -> None:
    folder = Path(shutil.copytree(EXAMPLES / "job_queue", tmp_path / "job_queue"))
    assert " passed" in python(tmp_path, "-m", "pytest", *arguments_of("job_queue"))
    edited(folder / "service.py", "AND owner = ?", "AND ? IS NOT NULL", folder)
    with pytest.raises(AssertionError, match=r"(?s)queue\.jsonl, line 5.*2 failed"):
        python(tmp_path, "-m", "pytest", *arguments_of("job_queue"))


@pytest.mark.slow
def test_the_saved_trace_fails_if_the_bug_returns(
    happysim_command: Command, tmp_path: Path
) -> None:
    edited(EXAMPLES / "custom_protocol" / "bank.py", "durable(())", "()", tmp_path)
    (trace,) = (EXAMPLES / "custom_protocol").rglob("*.trace")
    shutil.copy(trace, tmp_path)
    code, output = happysim_command(tmp_path, ["replay", trace.name])
    assert code == 1, output
    assert_in_order(output, ["as recorded", "crash", "the balance is 200"])


@pytest.mark.slow
def test_try_finds_the_seat_that_is_sold_twice(happysim_command: Command, tmp_path: Path) -> None:
    shutil.copy(EXAMPLES / "fastapi_app.py", tmp_path)  # The trace is saved beside it.
    code, output = happysim_command(tmp_path, arguments_of("fastapi_app.py"))
    assert code == 1, output
    assert_in_order(output, ["POST /seats/a", "sold = ['a', 'a']", "already sold"])


def test_the_history_has_a_stale_read(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.chdir(EXAMPLES)
    code, output = main(arguments_of("stale_read.edn")), capsys.readouterr().out
    assert code == 1, output
    assert_in_order(output, ["not linearizable", "cas 1 2", "line 10"])


@pytest.mark.slow
def test_a_published_crdt_converges_unless_clients_share_an_id(happysim_command: Command) -> None:
    pytest.importorskip("pycrdt")
    code, output = happysim_command(EXAMPLES, arguments_of("pycrdt_text.py"))
    assert code == 0, output
    assert_in_order(output, ["shared_client_id", "Broken", "converges", "Holds", "5 passed"])
