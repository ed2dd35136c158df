"""Pure: what may be recorded of a machine's file or an API object, and how two records differ.

Only files of known kinds keep their lines, and those lose every value that may be a credential. Of all other files the
record has only a digest.
"""

import difflib
import hashlib
import json
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import NamedTuple

from kubette.apimachinery.objects import Object
from kubette.tools import redaction
from kubette.tools.doctor.commands import ref

PACKAGES = "packages"  # in place of a path
API = ""  # in place of a machine
_HIDDEN = redaction.MARK.decode()
_READABLE = re.compile(
    r"\.(ya?ml|json|toml|conf|conflist|cfg|env|service)$|^/etc/(default/|(hosts|hostname|fstab|environment)$)"
    r"|/kubeconfig$|^(Corefile|ClusterConfiguration|kubelet)$"
)
_CONFIDENTIAL = re.compile(r"""kind["']?: *["']?(Secret|Encryption)|aescbc|aesgcm|secretbox|PRIVATE KEY""")
_CREDENTIAL = r"(?i:pass(?:word|wd|phrase)?|pwd|secret|token|credentials?|\bauth|[a-z_-]key(?:-data)?)"
_HARMLESS = r"""["' ]*(?:/(?:etc|var|opt|usr|run)/|(?:true|false)\b)"""
_VALUE = re.compile(rf"""((?:{_CREDENTIAL}|Bearer|Basic)["']?[ :=]+)(?!{_HARMLESS})[^ :=].*""")
_ANNOUNCEMENT = re.compile(rf"""(name:.*{_CREDENTIAL}.*|{_CREDENTIAL}["']?[ :=|>,\\-]*)$""")
_SUSPECT = re.compile(r"pass|pwd|secret|token|credential|auth|key|bearer|basic|@|\d[a-z]|[a-z]\d")
_LOGIN = re.compile(r"(?<=://)[^/\s]+(?=@)")
_RANDOM = re.compile(r"(?<![\w+/])(?=[\w+/]*\d)(?:(?=[\w+/]*[A-Z])[A-Za-z0-9+/]{24,}|[0-9a-f]{32,})")


class Recorded(NamedTuple):
    digest: str
    permissions: str
    lines: list[str]


Files = Mapping[str, Mapping[str, Recorded]]  # by machine and path


@dataclass(frozen=True, slots=True)
class Change:
    """A change that is the same on these machines. Each line begins with `-` or `+`."""

    machines: tuple[str, ...]
    path: str
    what: str
    lines: tuple[str, ...] = ()


def recorded(path: str, text: str, permissions: str) -> Recorded:
    is_readable = _READABLE.search(path) and not _CONFIDENTIAL.search(text)
    digest = hashlib.sha256(text.encode(errors="replace")).hexdigest()
    return Recorded(digest, permissions, _without_credentials(text) if is_readable else [])


def of_object(kind: str, obj: Object) -> Iterator[tuple[str, Recorded]]:
    """Yield the records of an object. Each key of a ConfigMap counts as a file."""
    for key, text in (obj.get("data") or {}).items():
        yield f"{key} in {ref(kind, obj)}", recorded(key, text, "")
    if kind.endswith(("role", "binding")):  # These name Secrets and tokens, but hold none.
        parts = [*(obj.get("rules") or ()), *(obj.get("subjects") or ()), obj.get("roleRef")]
        yield str(ref(kind, obj)), of_lines([json.dumps(part, sort_keys=True) for part in parts if part])
    elif kind != "configmap":
        lines = _fields("", obj.get("spec") or obj.get("webhooks"))
        yield str(ref(kind, obj)), recorded(".yaml", "\n".join(lines), "")


def of_lines(lines: list[str]) -> Recorded:
    return recorded("", "\n".join(lines), "")._replace(lines=lines)


def _fields(path: str, value: object) -> Iterator[str]:
    """Yield a line for each value. It has the end of its path, because a difference is shown without its context."""
    if isinstance(value, dict):
        for key, item in sorted(value.items()):
            yield from _fields(f"{path.rpartition('.')[2]}.{key}", item)
    elif isinstance(value, list):
        for item in value:
            yield from _fields(path, item)
    else:
        yield f"{path.lstrip('.')}: {json.dumps(value)}"


def _without_credentials(text: str) -> list[str]:
    lines: list[str] = []
    hidden_depth: int | None = None  # A value may follow its name, as in a pod's `env` or a block of YAML.
    for line in text.splitlines():
        depth = len(line) - len(line.lstrip())
        if hidden_depth is not None and (depth > hidden_depth or lines[-1] != _HIDDEN):
            lines.append(_HIDDEN)
            continue
        is_suspect = _SUSPECT.search(line.lower())  # The other patterns are slow, and `kubette up` waits for them.
        hidden_depth = depth if is_suspect and _ANNOUNCEMENT.search(line) else None
        lines.append(_masked(line) if is_suspect else line)
    return lines


def _masked(line: str) -> str:
    line = _RANDOM.sub(_HIDDEN, _LOGIN.sub(_HIDDEN, _VALUE.sub(rf"\1{_HIDDEN}", line)))
    return b"".join(redaction.redacted([line.encode(errors="replace")])).decode()


def between(old: Files, new: Files) -> list[Change]:
    """Return the changes on the machines that both records have. What is new comes last, because it is often much."""
    found: dict[tuple[str, str, tuple[str, ...]], list[str]] = {}
    for machine in sorted(old.keys() & new.keys()):
        for path in sorted(old[machine].keys() | new[machine].keys()):
            before = old[machine].get(path)
            after = new[machine].get(path)
            if machine == API and after and not before:
                after = after._replace(lines=[])  # One add-on brings hundreds of lines.
            if not (before and after and before[:2] == after[:2]):  # Another release may hide other lines.
                found.setdefault((path, *_difference(before, after)), []).append(machine)
    changes = [Change(tuple(filter(None, machines)), *change) for change, machines in found.items()]
    return sorted(changes, key=lambda change: (change.what == "new", change.machines == (), not change.lines))


def _difference(before: Recorded | None, after: Recorded | None) -> tuple[str, tuple[str, ...]]:
    if after is None:
        return "removed", ()
    if before and before.digest == after.digest:
        return f"{after.permissions}, was {before.permissions}", ()
    if before and not before.lines:
        return "changed", ()
    _, _, *lines = [*difflib.unified_diff(before.lines if before else [], after.lines, n=0)] or ["", ""]
    edits = tuple(f"{line[0]} {line[1:].strip()}" for line in lines if line[0] != "@" and line[1:].strip())
    return "changed" if before else "new", edits if after.lines else ()
