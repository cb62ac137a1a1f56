"""The suite of the phi accrual failure detector, for the shipped code."""

from happysim import suites
from properties.support.sizes import slow

phi_accrual = suites.phi_accrual().marked(slow, except_in=["any_arrivals"])
