"""Draws the calls that prove a violation as text, with one lane for each client."""
