"""Runs and state graphs in formats that other tools read: JSON, ITF, Mermaid and DOT."""
