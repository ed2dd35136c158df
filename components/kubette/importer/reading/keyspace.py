"""Pure: picks the API's objects from the live keys of a database, whichever program has stored them."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

from kubette.apimachinery import protobuf
from kubette.importer.reading.contents import Defect, Flaw
from kubette.importer.reading.errors import unreadable
from kubette.importer.reading.raw import Stored
from kubette.kube_apiserver.storage.keys import DEFAULT_PREFIX

_PREFIX = DEFAULT_PREFIX.encode()
_USUAL_PREFIXES = (_PREFIX, b"/kubernetes.io")  # The second is OpenShift's.
_LANDMARKS = (b"/namespaces/kube-system", b"/namespaces/default")
# The API server's own records, and what upgraded clusters keep of kinds that no API server can read any more.
_INTERNAL = (b"/masterleases/", b"/peerserverleases/", b"/ranges/", b"/podsecuritypolicy/", b"/podpresets/")
_INTERNAL_KEYS = (b"compact_rev_key", b"compact_rev_key_apiserver", b"health", b"/health")
_OBJECT_STARTS = (protobuf.MAGIC, b"k8s:enc:", b'{"kind":', b'{"apiVersion":')


@dataclass(slots=True)
class Database:
    """The objects of a database, as it stores them."""

    name: str
    description: str  # such as `an etcd snapshot`
    values: list[Stored] = field(default_factory=list, repr=False)
    notes: list[str] = field(default_factory=list)
    flaws: list[Flaw] = field(default_factory=list)


def database(name: str, description: str, live: Mapping[bytes, bytes]) -> Database:
    """Return the database that has these keys. Raises InputError if it is not a cluster's."""
    found = Database(name, description)
    prefix = _prefix(live)
    foreign = []
    for key, value in sorted(live.items()):
        relative = key.removeprefix(prefix)
        if relative in _INTERNAL_KEYS or relative.startswith(_INTERNAL):
            continue
        if key.startswith(prefix + b"/"):
            found.values.append(Stored(_PREFIX + relative, key, value))
        else:
            foreign.append(value)
    if not found.values:
        raise unreadable(name, f"it is {description}, but holds no Kubernetes objects")
    outside = f"outside {prefix.decode(errors='replace')}"
    if objects := sum(value.startswith(_OBJECT_STARTS) for value in foreign):
        cause = f"{name} has objects {outside} ({objects:,}), which belong to another API server and are missing."
        found.flaws.append(Flaw(Defect.FOREIGN_OBJECTS, name, cause))
    elif foreign:
        what = "key" if len(foreign) == 1 else "keys"
        found.notes.append(f"Skipped {len(foreign):,} {what} {outside} in {name}.")
    return found


def _prefix(keys: Collection[bytes]) -> bytes:
    """Return the API server's --etcd-prefix. Every cluster has the two namespaces that show an unusual one."""
    for prefix in _USUAL_PREFIXES:
        if any(prefix + landmark in keys for landmark in _LANDMARKS):
            return prefix
    found = [key.rpartition(b"/namespaces/")[0] for key in keys if key.endswith(_LANDMARKS)]
    if found:
        return min(found, key=len)
    return max(_USUAL_PREFIXES, key=lambda prefix: sum(key.startswith(prefix + b"/") for key in keys))
