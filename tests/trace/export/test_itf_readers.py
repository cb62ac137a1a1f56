"""Exported runs load in the two libraries that read ITF: itf-py and the Rust crate `itf`."""

import json
import shutil
import subprocess

import pytest

from happysim import Faults, Node, World, action, always, bfs, message, on, simulated
from happysim.trace.export.itf import itf
from tests.support.awkward import nothing_is_heard
from tests.support.saved_programs import never_done
from tests.trace.export.test_formats import dials, gets_to_three, run_for

MANIFEST = """
[package]
name = "reader"
version = "0.0.0"
edition = "2021"
[dependencies]
itf = "=0.4.0"
serde = { version = "1", features = ["derive"] }
"""
# Prints the number of states, and the litres of each step that has them.
READER = """
#[derive(serde::Deserialize)]
struct Picks {
    #[serde(default, with = "itf::de::As::<itf::de::Option<_>>")]
    litres: Option<i64>,
}
#[derive(serde::Deserialize)]
struct State {
    #[serde(rename = "mbt::nondetPicks")]
    picks: Picks,
}
fn main() {
    for path in std::env::args().skip(1) {
        let text = std::fs::read_to_string(path).unwrap();
        let states = itf::trace_from_str::<State>(&text).unwrap().states;
        let litres: Vec<_> = states.iter().filter_map(|each| each.value.picks.litres).collect();
        println!("[{}, {:?}]", states.len(), litres);
    }
}
"""


@message
class Filled:
    by: frozenset[int]


Filled.__name__ = "Filled[int]"  # As Pydantic names a generic class.


class Tank(Node):
    level: int = 0

    @action(over=[2])
    def fill(self, host, litres):
        host.send("tank", Filled(frozenset([litres])))

    @on(Filled)
    def filled(self, host, sender, filled):
        self.level += 1


class Tap(Node):
    is_open: bool = False

    @action(over=[1])
    def open(self, host, _turns):
        self.is_open = True


@always(lambda: World.of(Tank("tank"), faults=Faults(cuts=1)))
def is_empty(world):
    return world["tank"].level == 0


@pytest.fixture(scope="module")
def some_runs():
    jammed = always(dials, jams=True)(lambda world: True)
    searches = (is_empty,), (is_empty, simulated()), (nothing_is_heard,), (gets_to_three, bfs())
    return [run_for(*each) for each in (*searches, (jammed,), (never_done, simulated()))]


def test_itf_py_reads_every_kind_of_run(some_runs):
    reader = pytest.importorskip("itf_py", reason="needs itf-py, of the extra dev")
    traces = [reader.trace_from_json(json.loads(itf(run))) for run in some_runs]
    assert [len(each.states) for each in traces] == [len(run.worlds) for run in some_runs]
    picks = [each.values["mbt::nondetPicks"] for each in traces[0].states]
    assert [each.litres.tag for each in picks] == ["None", "Some", "None"]
    assert picks[1].litres.value == 2
    odd = run_for(always(lambda: World.of(Tap("tap")))(lambda world: not world["tap"].is_open))
    last = reader.trace_from_json(json.loads(itf(odd))).states[-1]
    assert last.values["mbt::nondetPicks"]["_turns"].value == 1


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("cargo"), reason="needs cargo")
def test_the_rust_crate_reads_every_kind_of_run(some_runs, tmp_path):
    (tmp_path / "src").mkdir()
    (tmp_path / "src/main.rs").write_text(READER)
    (tmp_path / "Cargo.toml").write_text(MANIFEST)
    if subprocess.run(["cargo", "fetch", "--quiet"], cwd=tmp_path, check=False).returncode:
        pytest.skip("needs the crate itf, which could not be downloaded")
    paths, expected = [], []
    for run in some_runs:
        for quint in False, True:
            paths.append(tmp_path / f"{len(paths)}.itf.json")
            paths[-1].write_text(itf(run, quint=quint), encoding="utf-8")
            litres = [each.arguments["litres"] for each in run.steps if each.name == "fill"]
            expected.append([len(run.worlds), litres])
    command = ["cargo", "run", "--quiet", "--jobs=1", "--config=profile.dev.debug=0", "--", *paths]
    done = subprocess.run(command, cwd=tmp_path, stdout=subprocess.PIPE, text=True, check=True)
    assert [*map(json.loads, done.stdout.splitlines())] == expected
