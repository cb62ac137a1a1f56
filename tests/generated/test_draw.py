"""The generator draws each network, fault option and kind of property that happysim has."""

import dataclasses
import inspect
import re

import pytest

import happysim
from happysim import Faults, Timing, invariants, networks, specifications
from tests.generated.draw import draw
from tests.generated.model import Model
from tests.generated.protocols import PROTOCOLS
from tests.generated.reduce import reduce
from tests.generated.write import source

# The public names that no generated file uses, each with the reason.
NOT_DRAWN: dict[str, str] = {}


def functions_that_return(pattern, *modules):
    names = set()
    for module in modules:
        for name in module.__all__:
            value = getattr(module, name)
            if inspect.isfunction(value) and re.search(pattern, value.__annotations__["return"]):
                names.add(name)
    return names


def test_each_network_fault_option_and_kind_of_property_is_drawn_or_has_a_reason():
    missing = functions_that_return(r"^Delivery$", networks)
    missing |= functions_that_return(r"\bProperty\]?$", happysim, invariants, specifications)
    missing |= {field.name for kind in (Faults, Timing) for field in dataclasses.fields(kind)}
    missing |= PROTOCOLS.keys()
    assert missing >= {"tcp", "always", "converges", "refines", "resets", *NOT_DRAWN}
    for seed in range(5000):
        missing -= set(re.findall(r"(\w+)[=()]", source(draw(seed))))
        if missing <= NOT_DRAWN.keys():
            break
    assert missing == NOT_DRAWN.keys()


def test_each_option_that_narrows_a_fault_is_drawn():
    missing = {"unordered(loses=False)", "outlives_sender=False", "start_crashes=False", "in order"}
    for text in map(source, map(draw, range(200))):
        missing = {option for option in missing if option not in text}
    assert not missing


def test_each_way_to_wait_is_drawn_and_compiles():
    ways = ["call", "call_all", "gather", "lock", "sleep", "until", "start", "cancel"]
    missing = {*(f"host.{name}(" for name in ways), "timeout=", "resend=", "quorum=", "@remote"}
    for model in map(draw, range(200)):
        if model.has("waits"):
            text = source(model)
            compile(text, "model.py", "exec")
            missing = {code for code in missing if code not in text}
    assert not missing


@pytest.mark.slow
def test_many_files_are_timed_and_half_run_on_each_kernel():
    models = [draw(seed) for seed in range(2000)]
    assert sum(bool(model.timing) for model in models) >= 800
    assert sum(model.kernel == "reference" for model in models) == 1000


def test_a_saved_model_is_loaded_unchanged():
    for model in map(draw, range(10)):
        assert Model.from_json(model.to_json()) == model


def test_the_reducer_keeps_only_what_the_failure_needs():
    def fails(model):
        return "crashes" in model.faults and model.mentions("Ping(")

    reduced = reduce(next(filter(fails, map(draw, range(100)))), fails)
    statements = [statement for body in reduced.handlers.values() for statement in body]
    assert statements == ["host.broadcast(Ping(self.value))"]
    assert list(reduced.faults) == ["crashes"]
    assert "ping" in reduced.handlers  # Without it, the file would have a bug of its own.
