"""The hooks of Schemathesis for fuzz-main.ts. Both are needed because it reuses values from earlier responses."""

from contextlib import suppress

import schemathesis
from hypothesis.internal.conjecture.optimiser import Optimiser


@schemathesis.hook
def before_call(context, case, kwargs):
    """Keeps the fuzzer from locking itself out, by a change of its own user or by wrong passwords."""
    for fields in (case.path_parameters, case.body):
        if isinstance(fields, dict) and fields.get("user") == "fuzzer":
            fields["user"] = "another"


hill_climb = Optimiser.hill_climb


def hill_climb_until_structure_changes(optimiser):
    """
    The optimiser of Hypothesis 6.179 expects that the same choices give an input of the same structure, and can raise
    IndexError otherwise. Schemathesis has no setting that turns the optimiser off. The error cannot be a failed check,
    because Hypothesis records those instead of raising them here.
    """
    with suppress(IndexError):
        hill_climb(optimiser)


Optimiser.hill_climb = hill_climb_until_structure_changes
