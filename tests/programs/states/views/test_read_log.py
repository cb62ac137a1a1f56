"""The names under which a diagram shows what a property has read from a program."""

from types import SimpleNamespace

from happysim.programs.states.views.read_log import call_text

pool = SimpleNamespace(in_use=0)
stats = {"uptime": 0}


def test_a_lambda_is_named_by_each_global_with_its_attributes():
    assert call_text(lambda: pool.in_use) == "read(pool.in_use)"
    assert call_text(lambda: stats["uptime"] or pool.in_use) == "read(stats, pool.in_use)"
    assert call_text(lambda: pool.in_use < pool.size) == "read(pool.in_use, pool.size)"
