"""The suite of the phi accrual failure detector, for the shipped code."""

import pytest

from happysim import suites

phi_accrual = suites.phi_accrual().marked(pytest.mark.slow, except_in=["any_arrivals"])
