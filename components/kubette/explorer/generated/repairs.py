"""Pure: decides which symptoms of a finding a repair has left.

A search gives an operator the benefit of the doubt. If its status says that it does not make a change, nothing is
compared. That is not enough to close a finding, because the symptoms may have different causes. Suppose that the API
refuses an update of a Deployment, and that a removed label also stays on a ConfigMap. A status that tells of the
refusal settles the Deployment, but the ConfigMap is as wrong as before.

A report keeps its symptoms as sentences, so those are what `listed` holds.
"""

from collections.abc import Sequence

from kubette.explorer.decisions.reference import Difference
from kubette.explorer.generated import checks, refusals, stops
from kubette.explorer.generated.checks import Symptom


def remaining(listed: Sequence[str], present: Sequence[Symptom], is_declined: bool) -> list[Symptom]:
    """Return the `present` symptoms that are in a listed place, unless the operator's refusal accounts for them."""
    found = []
    for symptom in present:
        difference = symptom.difference
        if difference.path.startswith(".status."):  # A repair may well give the status something new to say.
            continue
        is_listed = any(text.startswith(f"{difference.place} ") for text in listed)
        if is_listed and not (is_declined and _is_declined(difference, listed)):
            found.append(symptom)
    return found


def _is_declined(difference: Difference, listed: Sequence[str]) -> bool:
    """Return whether the operator's refusal must be about this object."""
    if difference.subject == checks.OPERATOR:
        return False
    if writes := list(filter(None, map(refusals.named_write, listed))):
        return any(stops.is_about(write, difference.subject) for write in writes)
    # Without a refused write, nothing tells which of several objects the operator means.
    about_objects = [text for text in listed if not _is_about_status(text) and not text.startswith(checks.OPERATOR)]
    return all(text.startswith(f"{difference.subject} ") for text in about_objects)


def _is_about_status(text: str) -> bool:
    # A symptom's text begins with an object's kind and name. The path of a field comes next.
    return text.split(" ", 2)[-1].startswith(".status.")
