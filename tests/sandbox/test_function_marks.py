"""A mark stays with its function through a user's decorator, and on the way to a worker."""

from __future__ import annotations

import pickle
from functools import wraps

import pytest

from happysim.sandbox.function_marks import FunctionMark

SIZE: FunctionMark[int] = FunctionMark("happysim_test_size", default=0)


def marked(size):
    def function():
        return None

    SIZE.put(function, size)
    return function


def test_a_function_without_the_mark_has_the_default():
    assert (SIZE.of(len), SIZE.is_on(len)) == (0, False)


def test_a_value_that_equals_the_default_is_still_on_its_function():
    assert SIZE.is_on(marked(0))


def test_a_wrapper_gets_a_copy_of_the_mark():
    function = marked(3)
    wrapper = wraps(function)(lambda: None)
    assert SIZE.of(wrapper) == 3
    SIZE.put(wrapper, 4)
    assert (SIZE.of(function), SIZE.of(wrapper)) == (3, 4)


def test_a_function_that_is_sent_by_value_keeps_the_mark():
    cloudpickle = pytest.importorskip("cloudpickle")
    assert SIZE.of(pickle.loads(cloudpickle.dumps(marked(3)))) == 3
