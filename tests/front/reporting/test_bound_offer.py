"""The hint of a sample gives a proof when it is pasted, and changes no other property."""

from __future__ import annotations

import importlib
import re
import sys

import pytest

from happysim import check, explore
from happysim.front.discovery.property_cases import with_arguments
from happysim.front.reporting.state_growth import proved_bound_in
from happysim.proofs import bounded_proof_of, state_sets
from happysim.spec.declarations.discovery import stated_in
from tests.search.state_sets.test_widening import report_after_bounds

OFFICE = """
from happysim import Node, World, action, always

class Issuer(Node):
    issued: int = 0

    @action
    def issue(self, host):
        self.issued += 1

class NewIssuer(Issuer):
    pass

def office(kind=Issuer, size=1):
    return World.of(*(kind(f"n{number}") for number in range(size)))
"""
PROPERTIES = """
@always(office, kind=NewIssuer)
def counted(world):
    return world["n0"].issued >= 0

is_up = always(office, kind=NewIssuer)(lambda world: world["n0"].is_up)
large = counted.over(office, size=30)
"""


@pytest.fixture
def load(tmp_path, monkeypatch):
    """Return a function that writes a module and imports it."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    names = []

    def load(name, source):
        (tmp_path / f"{name}.py").write_text(source)
        importlib.invalidate_caches()
        names.append(name)
        return importlib.import_module(name)

    yield load
    for name in names:
        del sys.modules[name]


def hint_for(*properties):
    report = explore(properties[0].scenario, *properties, by=state_sets(), max_worlds=25)
    return proved_bound_in(report)


def pasted(hint):
    """Return the lines that `hint` asks for."""
    imports = [
        f"from {home} import {name}" for name, home in re.findall(r"`(\w+)` from (\w+)", hint)
    ]
    statement = re.search(r"write (.*) at the end of", hint)[1]
    return "\n".join([*imports, statement])


def test_a_pasted_hint_bounds_its_property_and_no_other(load):
    hint = hint_for(load("office", OFFICE + PROPERTIES).counted)
    assert "world.nodes(Issuer)))(counted) at the end of office.py" in hint
    after = load("pasted_office", OFFICE + PROPERTIES + pasted(hint))
    assert check(after.counted).holds
    is_bounded = {name: bool(prop.scenario.bounds.within) for name, prop in stated_in(after)}
    assert is_bounded == {"counted": True, "is_up": False, "large": False}


def test_a_property_in_another_file_is_told_what_to_import(load):
    load("office", OFFICE)
    source = "from happysim import always\nfrom office import NewIssuer, office\n" + PROPERTIES
    hint = hint_for(load("rules", source).counted)
    assert "of rules.py, and import `Issuer` from office and `bounded` from happysim" in hint
    assert check(load("pasted_rules", source + pasted(hint)).counted).holds


def test_properties_that_share_a_search_are_all_named(load):
    office = load("office", OFFICE + PROPERTIES)
    assert ", and the same for `is_up`" in hint_for(office.counted, office.is_up)


def test_a_property_without_a_variable_is_told_to_be_wrapped(load):
    office = load("office", OFFICE + PROPERTIES)
    assert "(prop) in place of the property" in hint_for(office.counted.over(office.office))


def test_one_case_of_parametrize_is_offered_no_bound(load):
    assert not hint_for(with_arguments(load("office", OFFICE + PROPERTIES).counted, {"size": 2}))


def test_a_bound_is_offered_only_with_a_second_attempt(load):
    prop = load("office", OFFICE + PROPERTIES).counted
    first = report_after_bounds(prop, 1)
    assert bounded_proof_of(first[prop]).text.endswith(
        "`issued` cannot grow twice within that bound"
    )
    assert not proved_bound_in(first)
    assert "each.issued <= 2" in proved_bound_in(report_after_bounds(prop, 2))
