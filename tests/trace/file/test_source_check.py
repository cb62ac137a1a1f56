"""The static check that a module defines properties knows every way to define one."""

import inspect

import pytest

import happysim
from happysim.trace.file.source_check import SourceCheck

MAKERS = [
    name
    for name in happysim.__all__
    if inspect.isfunction(each := getattr(happysim, name))
    and "Property" in str(each.__annotations__.get("return"))
]


def test_the_list_of_makers_is_not_vacuous() -> None:
    assert {"always", "no_deadlock", "linearizable", "consistent", "isolated"} <= {*MAKERS}


@pytest.mark.parametrize("maker", MAKERS)
def test_a_module_with_only_this_kind_of_property_may_be_imported(maker, tmp_path) -> None:
    (tmp_path / "model.py").write_text(f"import happysim\nsafe = happysim.{maker}(scenario)\n")
    assert SourceCheck(tmp_path).may_define("model", "safe")
