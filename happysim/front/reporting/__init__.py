"""Output for people: results, counterexamples, errors, progress and coverage."""
