"""Makes `protobuf_fields.json`, the facts that reading and writing Protobuf need, from the struct tags of upstream's Go
types.

Not used while a program runs. To follow a new release, run `python -m kubette.apimachinery.protobuf_table DIR` with its
`staging/src/k8s.io`. Upstream never reuses a field number, so one table serves all releases, and keeps the fields that
the new one lacks.

A message is a list of fields `[number, json name ("" when inlined), code, reference, flags]`. Codes: s string, y bytes,
i integer, b boolean, d double, m message, M map (reference is `code:reference` of the values). Flags: r repeated, z its
zero value is not written in JSON, w the only field of a message that stands for a list.
"""

import json
import re
import sys
from collections.abc import Iterator
from pathlib import Path

from kubette.apimachinery.protobuf import OWN_FORMS

_FIELD = re.compile(r'^\s+(?:(\w+)\s+)?([\w.*\[\]]+)\s+`(?=.*json:"([^"]*)").*?protobuf:"(\w+),(\d+)')
_STRUCT = re.compile(r"^type (\w+) struct ?\{")
_NAMED = re.compile(r"^type (\w+) =? ?([\w.*\[\]]+)\s*(?://.*)?$")
_WRAPPED = re.compile(r"\+protobuf\.nullable=true\n(?://.*\n)*type (\w+) \[\]")
_IMPORT = re.compile(r'^(?:import)?\s+(?:(\w+) )?"(k8s\.io/[^"]+)"')
# The alpha and beta versions that a release serves, stores objects in, or takes fields from.
_UNSTABLE = (
    *("admissionregistration/v1alpha1", "admissionregistration/v1beta1", "certificates/v1beta1", "flowcontrol/v1beta3"),
    *("networking/v1beta1", "resource/v1beta2", "scheduling/v1alpha3", "storage/v1beta1", "storagemigration/v1beta1"),
)

Field = tuple[int, str, str, str, str]


def package_of(path: str) -> str:
    """Shorten a Go import path: `k8s.io/api/core/v1` to `core/v1`, `k8s.io/apimachinery/pkg/apis/meta/v1` to `meta/v1`,
    and `…/pkg/util/intstr` to `intstr`.
    """
    parts = path.split("/")
    return "/".join(parts[-2:]) if re.fullmatch(r"v\d\w*", parts[-1]) else parts[-1]


class Source:
    """One package's types."""

    def __init__(self, package: str, texts: list[str]) -> None:
        self.package = package
        self.imports: dict[str, str] = {}
        self.structs: dict[str, list[str]] = {}
        self.named: dict[str, str] = {}
        self.wrapped = {name for text in texts for name in _WRAPPED.findall(text)}
        for text in texts:
            self._read(text)

    def _read(self, text: str) -> None:
        current: list[str] | None = None
        for line in text.splitlines():
            if current is not None:
                if line.startswith("}"):
                    current = None
                else:
                    current.append(line)
            elif matched := _STRUCT.match(line):
                current = self.structs.setdefault(matched[1], [])
                if line.rstrip().endswith("}"):
                    current = None
            elif matched := _NAMED.match(line):
                self.named[matched[1]] = matched[2]
            elif matched := _IMPORT.match(line):
                self.imports[matched[1] or matched[2].rsplit("/", 1)[-1]] = package_of(matched[2])


class Table:
    def __init__(self, sources: dict[str, Source]) -> None:
        self._sources = sources
        self.messages: dict[str, list[Field]] = {}

    def build(self) -> dict[str, list[Field]]:
        for package, source in sorted(self._sources.items()):
            for name, lines in sorted(source.structs.items()):
                fields = list(self._fields(source, lines))
                if fields and f"{package}.{name}" not in OWN_FORMS:
                    self.messages[f"{package}.{name}"] = fields
        return self.messages

    def _fields(self, source: Source, lines: list[str]) -> Iterator[Field]:
        for line in lines:
            matched = _FIELD.match(line)
            if matched is None:
                continue
            go_name, go_type, tag, wire, number = matched.groups()
            if go_type.endswith("TypeMeta"):
                continue
            name, _, rest = tag.partition(",")
            inline = "inline" in rest or (not name and go_name is None)
            code, reference, repeated = self._type(source, go_type.lstrip("*"), wire)
            zero = "z" if "omit" in rest and not go_type.startswith("*") else ""
            yield int(number), "" if inline else name, code, reference, ("r" if repeated else "") + zero

    def _resolve(self, source: Source, go_type: str) -> tuple[Source | None, str]:
        alias, dot, name = go_type.rpartition(".")
        package = source.imports.get(alias, alias) if dot else source.package
        return self._sources.get(package), f"{package}.{name}"

    def _type(self, source: Source, go_type: str, wire: str) -> tuple[str, str, bool]:
        """Return a Go type's code, its reference, and whether it is repeated."""
        if go_type == "[]byte":
            return "y", "", False
        if go_type.startswith("[]"):
            code, reference, _ = self._type(source, go_type[2:].lstrip("*"), wire)
            return code, reference, True
        if go_type.startswith("map["):
            value = go_type[go_type.index("]") + 1 :]
            code, reference, _ = self._type(
                source, value.lstrip("*"), "varint" if value in ("bool", "int32", "int64") else "bytes"
            )
            return "M", f"{code}:{reference}", False
        owner, qualified = self._resolve(source, go_type)
        name = qualified.rpartition(".")[2]
        if qualified in OWN_FORMS or (owner is not None and name in owner.structs):
            return "m", qualified, False
        if owner is not None and name in owner.named:
            below = owner.named[name]
            if below.startswith("[]") and name in owner.wrapped:
                # A named slice in a single-valued field is wrapped in a message with the field `items`.
                code, reference, _ = self._type(owner, below[2:].lstrip("*"), "bytes")
                self.messages[qualified] = [(1, "", code, reference, "rw")]
                return "m", qualified, False
            return self._type(owner, below.lstrip("*"), wire)
        # The Go type decides: some tags name a wire type that the generated code does not use.
        scalars = {
            "bool": "b",
            "int32": "i",
            "int64": "i",
            "int": "i",
            "uint32": "i",
            "uint8": "i",
            "float64": "d",
            "string": "s",
        }
        return scalars.get(go_type, "i" if wire == "varint" else "s"), "", False


def read_release(root: Path) -> dict[str, Source]:
    """Read a release's API packages, and the apimachinery packages that they use."""
    folders = [
        *root.glob("api/*/v[0-9]"),
        *(root / "api" / package for package in _UNSTABLE),
        *root.glob("apimachinery/pkg/apis/meta/v1*"),
        root / "apiextensions-apiserver/pkg/apis/apiextensions/v1",
        root / "kube-aggregator/pkg/apis/apiregistration/v1",
    ]
    sources = {}
    for folder in folders:
        files = [
            one
            for pattern in ("*types.go", "types_jsonschema.go", "group_version.go")
            for one in sorted(folder.glob(pattern))
        ]
        package = package_of(str(folder))
        sources[package] = Source(package, [one.read_text() for one in files])
    return sources


def merged(tables: list[dict[str, list[Field]]]) -> dict[str, list[Field]]:
    """Return the first table, extended by the messages and fields that only the others have."""
    messages: dict[str, list[Field]] = {}
    for table in tables:
        for name, fields in table.items():
            known = messages.setdefault(name, [])
            numbers = {other[0] for other in known}
            known += [field for field in fields if field[0] not in numbers]
    return messages


if __name__ == "__main__":
    (root,) = sys.argv[1:]
    table = Path(__file__).with_name("protobuf_fields.json")
    built = merged([Table(read_release(Path(root))).build(), json.loads(table.read_text())])
    lines = [f"{json.dumps(name)}:{json.dumps(built[name], separators=(',', ':'))}" for name in sorted(built)]
    table.write_text("{\n" + ",\n".join(lines) + "\n}\n")
