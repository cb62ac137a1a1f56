"""Naming a running call, for the watchdog or an error, must not run the user's code."""

import sys
from types import SimpleNamespace

import pytest

from happysim import Node
from happysim.sandbox.current_handler import running_in
from happysim.sandbox.rejecting_sandbox import _title
from happysim.search.checkpoint import Checkpointer

calls = []


class Dynamic:
    def __getattr__(self, key):
        calls.append(key)
        raise KeyError(key)


class Computed:
    @property
    def name(self):
        calls.append("name")
        return "computed"


def handle(self):
    home = sys._getframe(1)
    return running_in(sys._getframe(), home).text


@pytest.mark.parametrize("kind", [Dynamic, Computed])
def test_naming_a_call_runs_no_code_of_its_object(kind):
    assert handle(kind()).startswith("handle (test_current_handler.py")
    assert not calls


@pytest.mark.parametrize("self", [Dynamic(), Computed()], ids=["dynamic", "computed"])
def test_nor_does_naming_the_caller_of_a_rejected_function(self):
    assert " on " not in _title([sys._getframe()])
    assert not calls


def test_a_call_is_named_after_its_node():
    assert handle(Node("n1")).startswith("handle of n1 (")


def test_a_generated_method_of_the_engine_is_not_the_users_code():
    search = SimpleNamespace(as_data=sys._getframe)
    frame = Checkpointer("c", 1, search, None, None, modules={})._identity
    assert frame.f_back.f_code.co_filename == "<string>"
    assert running_in(frame, sys._getframe()) is None


def test_generated_code_of_the_user_is_named():
    frame = eval("sys._getframe()")
    assert running_in(frame, sys._getframe()).text == "<module> (<string>, line 1)"
