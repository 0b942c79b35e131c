"""
Works around a crash of Hypothesis 6.179, which generates the requests of Schemathesis.

Its optimiser expects that the same choices give an input of the same structure, and can raise IndexError otherwise.
Schemathesis reuses values from earlier responses, and has no setting that turns the optimiser off. Here the error ends
only that optimisation. It cannot be a failed check, because Hypothesis records those instead of raising them here.
"""

from contextlib import suppress

from hypothesis.internal.conjecture.optimiser import Optimiser

hill_climb = Optimiser.hill_climb


def hill_climb_until_structure_changes(optimiser):
    with suppress(IndexError):
        hill_climb(optimiser)


Optimiser.hill_climb = hill_climb_until_structure_changes
