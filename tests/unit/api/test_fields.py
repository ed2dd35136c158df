"""The page of fields (api/FIELDS.md) says of every field of upstream's stable API where it is read, or why it has no
effect.
"""

import re
from collections import Counter
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Any

import pytest

import kubette
from kubette.api import kinds, releases
from kubette.apimachinery import schema
from kubette.apimachinery.objects import Object

pytestmark = pytest.mark.slow  # it reads the schema of a release and the source

SOURCE = Path(kubette.__file__).parent
PAGE = SOURCE / "api" / "FIELDS.md"
WITHOUT_EFFECT, NOT_SERVED, READ = "Without effect", "Kinds that are not served", "Where fields are read"
REFUSED = "Refused"
OF_EVERY_KIND = {"apiVersion", "kind", "metadata"}


@cache
def definitions() -> Object:
    return schema.load_definitions(f"v1.{releases.NEWEST_MINOR}")


def short(name: str) -> str:
    """`io.k8s.api.core.v1.Pod` is `core.v1.Pod`."""
    return ".".join(name.split(".")[-3:])


def references(value: Any) -> Iterator[str]:
    if isinstance(value, dict):
        if isinstance(value.get("$ref"), str):
            yield value["$ref"].rpartition("/")[2]
        for inner in value.values():
            yield from references(inner)
    elif isinstance(value, list):
        for inner in value:
            yield from references(inner)


def stable_kinds() -> dict[tuple[str, str], str]:
    """(group/version, kind) → its type, without lists and what is only sent."""
    found = {}
    for name, definition in definitions().items():
        for gvk in definition.get("x-kubernetes-group-version-kind") or ():
            if (
                re.fullmatch(r"v\d+", gvk["version"])
                and not gvk["kind"].endswith("List")
                and ".apimachinery." not in name
            ):
                found[f"{gvk['group']}/{gvk['version']}", gvk["kind"]] = name
    return found


def served_kinds() -> set[tuple[str, str]]:
    return {(f"{kind.group}/{kind.version}", kind.kind) for kind in kinds.KINDS}


@cache
def fields() -> frozenset[tuple[str, str]]:
    """(type, field) of everything that the served kinds consist of."""
    served = served_kinds()
    roots = [name for kind, name in stable_kinds().items() if kind in served]
    found: dict[str, set[str]] = {}
    waiting = list(roots)
    while waiting:
        name = waiting.pop()
        if name not in found:
            properties = definitions()[name].get("properties") or {}
            found[name] = set(properties) - OF_EVERY_KIND - ({"spec", "status"} if name in roots else set())
            waiting += references(properties)
    return frozenset((short(name), field) for name, names in found.items() for field in names)


@cache
def rows(section: str) -> tuple[tuple[str, str, str], ...]:
    """The cells of a section's table."""
    text = PAGE.read_text().split(f"\n## {section}\n")[1].split("\n## ")[0]
    lines = [line.strip("| ").split(" | ") for line in text.splitlines() if line.startswith("| ")][1:]
    assert all(len(line) == 3 for line in lines), [line for line in lines if len(line) != 3]
    return tuple((first, second, third) for first, second, third in lines)


@cache
def claims(section: str) -> tuple[tuple[str, str, str], ...]:
    """(type, field, place or reason), one for each field; `*` is all of a type."""
    of_type: dict[str, list[str]] = {}
    for kind, field in sorted(fields()):
        of_type.setdefault(kind, []).append(field)
    return tuple(
        (kind, field, third)
        for first, second, third in rows(section)
        for kind in first.split(", ")
        for field in (of_type.get(kind, ["*"]) if second == "*" else second.split(", "))
    )


def test_every_field_stands_on_the_page_once() -> None:
    claimed = Counter(
        (kind, field) for section in (REFUSED, WITHOUT_EFFECT, READ) for kind, field, _ in claims(section)
    )
    unclaimed = sorted(fields() - claimed.keys())
    assert unclaimed == [], f"say in {PAGE.name} which module reads them, or why they have no effect"
    assert sorted(claimed.keys() - fields()) == [], "the schema has no such fields"
    assert [claim for claim, count in claimed.items() if count > 1] == [], "either a field is read, or it has no effect"


def test_refusals_stand_only_where_a_test_tries_them() -> None:
    """tests/e2e/apiserver/test_refused_fields.py goes through the section "Refused"."""
    assert [
        row
        for row in rows(WITHOUT_EFFECT)
        if re.search(r"refuse|reject|waits|not scheduled", row[2].replace("(#refused)", ""))
    ] == []


def test_the_places_know_the_fields() -> None:
    @cache
    def text(place: str) -> str:
        folder = SOURCE / place
        files = sorted(folder.rglob("*.py")) if folder.is_dir() else [folder.with_suffix(".py")]
        return "\n".join(file.read_text() for file in files if file.is_file())

    # The first letter may be a capital: of a union the field is the type's name (`ContainerResource`,
    # `containerResource`). It is checked last, because a pattern that begins with plain text is found much faster.
    strangers = [
        f"{place}: {kind}.{field}"
        for kind, field, place in claims(READ)
        if not re.search(rf"{field[1:]}\b(?<=(?<!\w)[{field[0]}{field[0].upper()}]{field[1:]})", text(place))
    ]
    assert strangers == [], (
        "these modules do not read these fields, so move the rows in components/kubette/api/FIELDS.md"
    )


def test_every_stable_kind_is_served_or_named() -> None:
    served = served_kinds()
    reachable = {kind for kind, _ in fields()}
    named = {(group, kind) for group, names, _ in rows(NOT_SERVED) for kind in names.split(", ")}
    assert named == {
        kind for kind, name in stable_kinds().items() if kind not in served and short(name) not in reachable
    }, (
        "either serve the kind, with a row in components/kubette/api/kinds.py and rows for its fields in FIELDS.md, "
        "or list it there as not served"
    )
