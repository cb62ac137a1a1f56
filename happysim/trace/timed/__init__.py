"""Traces of simulated runs: strict and guided replay in virtual time, and shrinking."""
