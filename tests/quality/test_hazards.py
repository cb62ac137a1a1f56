"""For each catalogued hazard, the library is safe, a variant is caught, and a trace is saved."""

from __future__ import annotations

import io
from pathlib import Path

import pytest
from rich.console import Console

from happysim import Hazard, Property, PropertyError
from happysim.front.commands.hazards import hazards_in, show_hazards
from happysim.front.discovery.property_files import Target, collect_properties
from happysim.trace.file.record import home_of
from happysim.trace.file.storage import saved
from properties.raft.safety import single_leader_per_term
from properties.support.sizes import sized
from tests.quality import hazards

ROOT = Path(__file__).resolve().parents[2]


def properties() -> list[Property]:
    targets = [Target(ROOT / folder, None) for folder in ("properties", "tests/models")]
    return [prop for _, prop in collect_properties(targets, ROOT)]


@pytest.mark.slow
def test_the_catalogue_is_complete_and_every_trace_replays_as_recorded() -> None:
    listed = hazards_in([hazards])
    assert [each.number for each in listed] == list(range(1, 46))
    out = io.StringIO()
    console = Console(file=out, width=240)
    # pytest replays every trace anyway. The last hazard has its traces in tests/models.
    assert show_hazards(console, [*listed][:: sized(4, 1)], properties(), ROOT), out.getvalue()
    for prop in (prop for each in listed for prop in each.caught_by):
        assert any(saved(home_of(prop), ROOT / each) for each in ("traces", "tests/models/traces"))
    # Each hazard has a matching property of the correct protocol.
    assert " - " not in out.getvalue()


def test_a_hazard_without_a_saved_trace_is_reported_as_missing(tmp_path: Path) -> None:
    out = io.StringIO()
    assert not show_hazards(Console(file=out, width=240), hazards.HAZARDS[:1], [], tmp_path)
    assert "missing" in out.getvalue()


@pytest.mark.parametrize("caught_by", [(), (single_leader_per_term,)])
def test_a_hazard_names_properties_that_must_break(caught_by: tuple[Property, ...]) -> None:
    with pytest.raises(PropertyError, match="hazard 7"):
        Hazard(7, "Raft", "a bug", *caught_by)
