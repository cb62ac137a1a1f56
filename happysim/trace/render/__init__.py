"""Pictures of a run: a space-time diagram in text, a timeline plot, and the diff of two runs."""
