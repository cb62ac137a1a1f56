"""The suite of Flexible Paxos, for the shipped code, with a part of its runs."""

from happysim import suites
from properties.support.samples import divide_runs
from properties.support.sizes import sized, slow

suite = divide_runs(suites.flexible_paxos(), sized(4, 2)).marked(slow, except_in="fault_free")
