"""Pure: recognises a structure of the resource that the operator passes on whole, such as a pod template.

Suppose that setting `spec.pod.priority` sets `.spec.template.spec.priority` in a Deployment, and that three other
fields of `spec.pod` are copied like that too. The operator then probably has one assignment for all of `spec.pod`, and
forty more trials would only run that assignment again. It is a guess, so those changes come last and are not dropped.
"""

import collections
import re
from collections.abc import Collection, Iterable, Sequence
from typing import NamedTuple

from kubette.explorer.generated.scenario import Path
from kubette.explorer.generated.stops import Stop

FIELDS_TO_TRY = 4
FIELDS_MIN = 10  # An operator may well copy a smaller structure field by field, and it takes few trials anyway.
_DEPTH_MIN = 2  # The spec itself is no such structure.
_CONTAINERS = "containers"


class Sighting(NamedTuple):
    """What the operator has made of one change that has had an effect.

    It has copied the field as a part of the `structure`, or has done something else if that is None.
    The `marks` are those of the change's symptoms.
    """

    path: Path
    structure: Path | None
    marks: frozenset[str] = frozenset()


def sighting(path: Path, before: Stop, after: Stop, subject: str) -> Sighting | None:
    """Compare the creations of a change's two versions. Return None if the change has no effect."""
    asked = {value for _, value in _changed_fields(before, after, subject)}
    changed = []
    for label in (before.labels & after.labels) - {subject}:
        changed += _changed_fields(before, after, label)
    # The operator's own fields, such as a hash, and Kubernetes' fields, such as an address, change as well.
    copies = [field for field, value in changed if value in asked]
    for start in range(1, len(path)):
        ending = "".join(r"\.[^.]+" if isinstance(key, int) else re.escape(f".{key}") for key in path[start:])
        if any(re.search(rf"{ending}(\.|$)", field) for field in copies):
            return Sighting(path, _structure(path, start))
    has_effect = before.labels != after.labels or any(_is_chosen_by_operator(field) for field, _ in changed)
    return Sighting(path, None) if has_effect else None


def _changed_fields(before: Stop, after: Stop, label: str) -> list[tuple[str, str]]:
    """Return the path and the value of each field outside the status that only one of the stops has like that."""
    differing = before.fields(label).items() ^ after.fields(label).items()
    return [(path, value) for path, value in differing if not path.startswith(".status.")]


def _is_chosen_by_operator(field: str) -> bool:
    """Return whether a change of a field is surely the operator's reaction. Addresses and passwords vary anyway."""
    return field.startswith(".spec.template.spec.")


def _structure(path: Path, start: int) -> Path:
    """Return the structure of a field whose path was copied from the index `start` on."""
    if _CONTAINERS in path[:-1]:  # Many operators pass a template on, but merge its containers with their own.
        return path[: path.index(_CONTAINERS) + 1]
    return path[: max(_DEPTH_MIN, min(start + 1, len(path) - 1))]


def passed_on_whole(sightings: Sequence[Sighting], planned: Collection[Path]) -> list[Path]:
    """Return the large structures whose fields the operator has treated alike. `planned` has all fields to change."""
    found = []
    for structure in dict.fromkeys(each.structure for each in sightings if each.structure):
        inside = [each for each in sightings if contains(structure, each.path)]
        is_large = sum(contains(structure, path) for path in planned) >= FIELDS_MIN
        if is_large and _are_alike(inside):
            found.append(structure)
    return found


def _are_alike(sightings: Sequence[Sighting]) -> bool:
    """Return whether enough fields were copied, and have either all passed or shown one bug."""
    if any(each.structure is None for each in sightings):
        return False
    suspects = [each for each in sightings if each.marks]
    if not suspects:
        return _field_count(sightings) >= FIELDS_TO_TRY
    # Some changes pass despite a bug of the whole structure, as when the operator overlooks only removals.
    counts = collections.Counter[str]()
    for each in suspects:
        counts.update(each.marks)
    return _field_count(suspects) >= FIELDS_TO_TRY and len(suspects) in counts.values()


def _field_count(sightings: Iterable[Sighting]) -> int:
    return len({each.path for each in sightings})


def contains(structure: Path, path: Path) -> bool:
    """Return whether a field is inside a structure. Its containers are a structure of their own."""
    inner = path[len(structure) :]
    return bool(inner) and path[: len(structure)] == structure and _CONTAINERS not in inner[:-1]
