"""Pure: small questions to objects and texts that several conditions ask."""

import base64
import difflib
import math
import re
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from kubette.apimachinery.objects import Object
from kubette.stdx.mappings import get_in

_ERR = re.compile(r'\berr="((?:[^"\\]|\\.)*)"')
_RECENT_S = 30
_KLOG = re.compile(r'^[IWEF]\d{4} \S+ +\d+ \S+\] "?')


def name(obj: Object) -> str:
    """`namespace/name`, or the name alone."""
    metadata = obj.get("metadata") or {}
    return f"{metadata['namespace']}/{metadata['name']}" if metadata.get("namespace") else str(metadata.get("name", ""))


def in_namespace(obj: Object) -> str:
    """` -n NAMESPACE`, as it is typed; nothing for `default`."""
    namespace = get_in(obj, "metadata", "namespace", default="")
    return f" -n {namespace}" if namespace not in ("", "default") else ""


def condition(obj: Object, kind: str) -> Object:
    """A condition of its status; empty when it has none of that type."""
    return next((c for c in get_in(obj, "status", "conditions") or [] if c.get("type") == kind), {})


def moment(text: Any) -> float:
    """RFC 3339 to Unix time; 0 when there is none."""
    try:
        return datetime.fromisoformat(str(text)).timestamp()
    except ValueError:
        return 0.0


def age_s(obj: Object, now: float) -> float:
    return now - moment(get_in(obj, "metadata", "creationTimestamp"))


@dataclass(frozen=True, slots=True)
class BootstrapToken:
    id: str
    expires: float  # infinite when never


def bootstrap_tokens(secrets: Iterable[Object]) -> list[BootstrapToken]:
    """Those among `secrets`."""
    found = []
    for data in (
        secret.get("data") or {} for secret in secrets if secret.get("type") == "bootstrap.kubernetes.io/token"
    ):
        identity = base64.b64decode(data.get("token-id") or "").decode(errors="replace")
        expiration = base64.b64decode(data.get("expiration") or "").decode(errors="replace")
        found.append(BootstrapToken(identity, moment(expiration) if expiration else math.inf))
    return found


def near(wrong: str, known: Iterable[str]) -> str:
    """`; did you mean "nginx"?` when something known is close, else nothing."""
    close = difflib.get_close_matches(wrong, sorted(set(known)), 1, 0.75)
    return f'; did you mean "{close[0]}"?' if close else ""


def matches(labels: dict[str, str] | None, selector: dict[str, str]) -> bool:
    """A Service's selector: equality of each."""
    return all((labels or {}).get(key) == value for key, value in selector.items())


def is_recent(line: str, now: float) -> bool:
    """Whether a klog line was written in the last half minute. Its time is compared within the quarter of an hour,
    because the line names no time zone.
    """
    stamp = re.match(r"[IWEF]\d{4} \d\d:(\d\d):(\d\d)", line)
    return stamp is not None and (now + _RECENT_S - int(stamp[1]) * 60 - int(stamp[2])) % 900 < 2 * _RECENT_S


def last_error(lines: Iterable[str]) -> str:
    """The last line that tells of a failure: of a klog line its `err`, unquoted, where it has one."""
    told = ""
    for line in lines:
        if (
            re.match(r"^[EF]\d{4} ", line)
            or re.match(r"(?i)(error|fatal|panic)\b", line)
            or '"level":"fatal"' in line
            or '"level":"error"' in line
        ):
            told = line
    quoted = _ERR.search(told)
    if quoted and told[0] in "EF":
        return quoted[1].replace('\\"', '"')
    return _KLOG.sub("", told).removeprefix("Error: ").strip()
