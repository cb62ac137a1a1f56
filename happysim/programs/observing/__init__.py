"""Records the activity of each task and thread in a finished run.

A search records nothing for diagrams. A counterexample is repeated on new instances (`instances`)
under a profile function (`observer`), which reads stacks (`sites`) and variables (`values`)
whenever a task or thread stops.
"""
