"""Makes `go_structs.json` and `zero_values.json` of upstream's kube-apiserver. The modules of the same names in
`apimachinery/` say what they hold.

Upstream has each struct twice: as a version of the API, and as the server's own. Fields of the same name in Go are the
same field.
"""

import json
import re
from collections.abc import Mapping
from pathlib import Path

from judging.go_types import BOOL, MAP, POINTER, SLICE, STRING, STRUCT, Program, Type
from kubette.api.kinds import KINDS
from kubette.apimachinery.go_structs import TABLE_MINOR

# Structs that JSON encodes as a single value, and their zero values.
_SCALARS = {
    "Quantity": "0",
    "IntOrString": 0,
    "Time": None,
    "MicroTime": None,
    "RawExtension": None,
    "FieldsV1": None,
    "Duration": "0s",
}
_ZEROS = {BOOL: False, STRING: "", **dict.fromkeys(range(2, 15), 0)}
_SERVED_PACKAGE = re.compile(
    r"k8s\.io/(api|(apimachinery|apiextensions-apiserver|kube-aggregator)/pkg/apis)/(\w+/v\d+|flowcontrol/v1beta3)"
)
_PLAIN = re.compile(r"(\[\]|map\[string\])*(string|bool|u?int\d+|float64)")


def write(program: Path, minor: int, folder: Path) -> None:
    """Write the tables of their base release, or else what that newer release changes. Take releases in order."""
    if minor == TABLE_MINOR:
        (folder / "go_structs.json").write_text(made_of(program))
        (folder / "zero_values.json").write_text(zero_values_of(program))
        return
    if minor < TABLE_MINOR:
        raise ValueError(f"the tables begin with v1.{TABLE_MINOR}")
    path = folder / "newer_go_structs.json"
    newer = json.loads(path.read_text())
    newer = {key: rows for key, rows in newer.items() if int(key.split()[0]) != minor}
    known = json.loads((folder / "go_structs.json").read_text())
    known |= {key.split()[1]: rows for key, rows in newer.items() if int(key.split()[0]) < minor}
    found = json.loads(made_of(program))
    newer |= {f"{minor} {name}": rows for name, rows in found.items() if rows != known.get(name)}
    path.write_text(_one_row_a_line(newer))


def made_of(program: Path) -> str:
    structs = {(found.package, found.name): found for found in Program(program).structs()}
    table: dict[str, list[list[object]]] = {}
    for kind in KINDS:
        group = kind.group.partition(".")[0] or "core"
        served, own = (
            structs.get((f"k8s.io/api/{group}/{kind.version}", kind.kind)),
            structs.get((f"k8s.io/kubernetes/pkg/apis/{group}", kind.kind)),
        )
        if served and own and kind.gv == kind.stored_gv:
            _add(table, served, own)
    return _one_row_a_line(table)


def zero_values_of(program: Path) -> str:
    table = {}
    for found in Program(program).structs():
        if _SERVED_PACKAGE.fullmatch(found.package) and found.name[0].isupper() and found.name not in _SCALARS:
            group, version = found.package.split("/")[-2:]
            table[f"{group}.{version}.{found.name}"] = _always_written(found)
    return _one_row_a_line(table)


def _always_written(struct: Type) -> dict[str, object]:
    """Return the fields that encoding/json writes for a struct in which nothing is set.

    It does not honour `omitempty` on a struct.
    """
    written: dict[str, object] = {}
    for field in struct.fields():
        if not field.json:
            written |= _always_written(field.type) if field.type.kind == STRUCT else {}
        elif field.json == "-" or field.omits_zero:
            continue
        elif field.type.kind == STRUCT:
            written[field.json] = _SCALARS.get(field.type.name, {})
        elif not field.omits_empty:
            written[field.json] = _ZEROS.get(field.type.kind)
    return written


def _one_row_a_line(table: Mapping[str, object]) -> str:
    rows = [f'"{name}":{json.dumps(table[name], separators=(",", ":"))}' for name in sorted(table)]
    return "{\n" + ",\n".join(rows) + "\n}\n"


def _add(table: dict[str, list[list[object]]], served: Type, own: Type) -> str:
    name = f"{served.package.split('/')[-2]}.{served.name}"
    if name in table:
        return name
    rows = table[name] = []
    twins = {field.name: field for field in served.fields()}
    for field in own.fields():
        twin, inner = twins.get(field.name), field.type.innermost
        has_fields = twin and inner.kind == twin.type.innermost.kind == STRUCT and inner.name not in _SCALARS
        below = _add(table, twin.type.innermost, inner) if has_fields else ""
        zero = _SCALARS.get(inner.name, {}) if field.type.kind == STRUCT else _ZEROS.get(field.type.kind)
        source = twin.json if twin else field.name[0].lower() + field.name[1:]
        shape = {MAP: "map", SLICE: "list"}.get(field.type.kind, "")
        rows.append([field.json, source, zero, below, shape, field.omits_empty, _named_type(twin.type) if twin else ""])
        while len(rows[-1]) > 3 and not rows[-1][-1]:
            rows[-1].pop()
    return name


def _named_type(found: Type) -> str:
    """Return the name of a Go type that cannot be derived from the schema, or else an empty string."""
    found = found.element if found.kind == POINTER else found
    is_of_structs = found.kind == STRUCT or (found.innermost.kind == STRUCT and str(found).startswith("[]"))
    return "" if is_of_structs or _PLAIN.fullmatch(str(found)) else str(found)
