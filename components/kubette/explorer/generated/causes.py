"""Pure: guesses which symptoms come from the same lines of an operator, so that one cause gives one finding.

Each symptom has some *marks*. A finding explains the symptoms that share a mark with one of its own. A duplicate
costs less than a hidden bug, so each mark names what is wrong and where. It is not enough that two symptoms follow
the same field of the resource, or that they show in the same trial.
"""

import fnmatch
import re

from kubette.explorer.decisions.recording import Request
from kubette.explorer.decisions.reference import Difference
from kubette.explorer.generated import excuses, scenario, signs, stacks, stops, values
from kubette.explorer.generated.scenario import Version
from kubette.explorer.generated.stops import Stop

CAUSE_DEPTH = 6  # This reaches the fields of a container in a pod's template.
_KEY_OF_MAP = re.compile(r"(?i)((?<=labels)|(?<=annotations)|(?<=nodeSelector)|(?<=selector)(?!\.match))\..*")


def general(text: str) -> str:
    """Return a text without its made-up words and its numbers."""
    return signs.general(values.MADE_UP.sub("*", text))


def never_updated(label: str) -> str:
    """Return the mark of all fields of an object that the operator only creates."""
    return f"does not update {general(label)}"


def of_field(difference: Difference, expected: str | None, is_updated: bool, actual: str | None) -> str:
    """Return the likeliest cause of a wrong field. A value is None if the field is unset."""
    if expected is None and (found := excuses.METADATA_KEY.search(difference.path)):
        return f"keeps {found[1]}"  # One function usually merges them for all objects.
    if not is_updated and not difference.path.startswith(".status."):
        return never_updated(difference.subject)
    return of_manner(difference, expected, actual)


def of_manner(difference: Difference, expected: str | None, actual: str | None) -> str:
    """Return the mark of the fields in one place that are wrong in the same way."""
    if expected is None:
        return f"{of_place(difference)} stays"
    return f"{of_place(difference)} {'is missing' if actual is None else 'is outdated'}"


def of_place(difference: Difference) -> str:
    """Return the mark of a difference's place.

    The fields of one map or list share a cause, but a status can be wrong for any reason.
    """
    if difference.path.startswith(".status."):
        return general(str(difference))
    parts = values.MADE_UP.split(_KEY_OF_MAP.sub("", difference.path))[0].rstrip(".").split(".")
    return f"{general(difference.subject)} {signs.general('.'.join(parts[: CAUSE_DEPTH + 1]))}"


def of_crash(crash: str) -> str:
    """Return the mark of a crash. The numbers in its message may vary, but those of its lines may not."""
    return " ".join([signs.general(values.MADE_UP.sub("", crash)), *stacks.PLACE.findall(crash)])


def of_failure(request: Request) -> str:
    """Return the mark of all that is left undone because the API refuses a request."""
    without_values = re.sub(r'"[^"]*"|\{.*\}', "", request.message)
    return general(f"{request.verb} {request.resource} fails: {without_values}")


def of_change(difference: Difference, before: Version, after: Version) -> set[str]:
    """Return the marks that a symptom has because the change between these versions has brought it about."""
    paths = {edit.path for edit in set(before) ^ set(after)}
    if len(paths) != 1:
        return set()
    (path,) = paths
    if difference.path:  # Setting, changing and removing one field make the same place wrong in different ways.
        return {f"{of_place(difference)} follows {general(scenario.path_text(path))}"}
    # A feature's objects come and go in one place, whichever of its fields has changed.
    features = [path, *(edit.path for edit in after if edit.path == path[: len(edit.path)])]
    symptom = f"{stops.kind(difference.subject)} {general(difference.problem)}"
    return {f"{symptom} after {general(scenario.path_text(each))}" for each in features}


def of_inaction(difference: Difference, expected: str | None, stop: Stop, opposite: Stop) -> set[str]:
    """Return the marks of a field whose object the operator has left alone. `opposite` undoes the step of `stop`.

    An operator usually has one test of whether a part of an object, such as its pod template, needs an update. All
    fields that this test overlooks are one bug, even if other fields do cause an update.
    """
    label = difference.subject
    if not difference.path or difference.path.startswith(".status.") or _has_changed(stop, label):
        return set()
    part = f"{general(label)} {_part(difference.path)}"
    if not _has_changed(opposite, label):
        return {f"overlooks changes of {part}"}
    if expected is not None or excuses.METADATA_KEY.search(difference.path):  # Kept labels have their own cause.
        return set()
    # Many such tests only ask whether the wanted fields are there, as Go's DeepDerivative does.
    return {f"overlooks removals from {part}"}


def _part(path: str) -> str:
    return "template" if path.startswith(stops.POD_TEMPLATE) else path.split(".")[1]


def _has_changed(stop: Stop, label: str) -> bool:
    return any(fnmatch.fnmatchcase(each, label) and not path.startswith(".status.") for each, path in stop.touched)
