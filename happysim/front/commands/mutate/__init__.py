"""`happysim mutate`: mutation testing, which finds changes that no property detects."""
