"""Each protocol module's docstring gives its source, its assumptions and its deviations."""

from __future__ import annotations

import ast
from pathlib import Path

import pytest

PROTOCOLS = Path(__file__).resolve().parents[2] / "happysim" / "protocols"
HEADINGS = ["**Source**", "**Assumes**", "**Deviates**"]
# Modules that follow no paper: option checks, value encoding, and a key-value state machine.
OTHERS = {"cluster.py", "crdt/codec.py", "raft/machine.py"}
FILES = {
    name: path
    for path in sorted(PROTOCOLS.rglob("*.py"))
    if (name := path.relative_to(PROTOCOLS).as_posix()) not in OTHERS and path.stem != "__init__"
}


@pytest.mark.parametrize("name", FILES)
def test_a_module_states_its_source_assumptions_and_deviations(name: str) -> None:
    header = ast.get_docstring(ast.parse(FILES[name].read_text(encoding="utf-8"))) or ""
    places = [header.find(heading) for heading in HEADINGS]
    assert 0 < places[0] < places[1] < places[2], (
        f"happysim/protocols/{name}: after its first sentence say {', '.join(HEADINGS)}, in this "
        'order; or "**Source**, **Assumes**, **Deviates**: see `server.py`." where that has them'
    )
