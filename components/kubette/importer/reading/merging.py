"""Prepares the objects of all inputs, and merges them into one cluster."""

import dataclasses
from collections import Counter
from collections.abc import Sequence
from typing import cast

import orjson

from kubette.apimachinery import k8s
from kubette.apimachinery.objects import Object
from kubette.importer.reading import raw, service_addresses, workers
from kubette.importer.reading.contents import Cause, Contents, Defect, Entry, Flaw, LeftOut, Source
from kubette.importer.reading.errors import two_moments
from kubette.importer.reading.gathering import Gathered
from kubette.importer.reading.moments import Found
from kubette.importer.reading.preparation import Preparer
from kubette.importer.reading.raw import Dumped
from kubette.kube_apiserver.storage import record
from kubette.stdx.printable import printable


class Merger:
    """Fills the contents. Two files may have the same object, but only in the same state."""

    def __init__(self, contents: Contents, preparer: Preparer) -> None:
        self._contents = contents
        self._preparer = preparer
        self._origins: dict[bytes, Found] = {}
        self._left_out: dict[tuple[str, str], LeftOut] = {}  # by resource and name

    def add(self, found: Sequence[Found]) -> None:
        """Prepare and enter objects. Raises InputError if they are of two moments."""
        results = workers.mapped(self._preparer.prepare, [one.raw for one in found])
        for one, prepared in zip(found, results, strict=True):
            if isinstance(prepared, LeftOut):
                self._left_out[prepared.resource, prepared.name] = prepared
            elif prepared is not None:
                key, entry = prepared
                if key in self._origins:
                    self._check_repeated(entry, self._origins[key], one)
                self._origins[key] = one
                self._contents.entries[key] = entry

    def _check_repeated(self, entry: Entry, earlier: Found, later: Found) -> None:
        assert isinstance(earlier.raw, Dumped), earlier.file  # A database has each key once, and comes alone.
        assert isinstance(later.raw, Dumped), later.file
        # A dump of all resources lists the events twice. Of two manifests, the later one wins, as with `kubectl apply`.
        if entry.resource == "events" or not (earlier.raw.uid and later.raw.uid) or _is_same(earlier.raw, later.raw):
            return
        evidence = f"{earlier.file} has {entry.resource} {_name(entry)} in another state"
        if entry.resource != "pods" or (earlier.source, earlier.raw.uid) != (later.source, later.raw.uid):
            raise two_moments(later.file, evidence)
        # A support bundle asks for a pod several times, and a restless one changes in between.
        flaws = self._contents.flaws
        if not any(flaw.defect is Defect.CHANGED_MEANWHILE for flaw in flaws):
            flaws.append(Flaw(Defect.CHANGED_MEANWHILE, later.file, f"{evidence} than {later.file}."))

    def complete_services(self) -> None:
        """Give addresses to the Services that have none. All others must have been added."""
        entries = self._contents.entries
        services = {key: cast(k8s.Service, one.object()) for key, one in entries.items() if one.resource == "services"}
        cidrs = []
        for entry in self._contents.of("servicecidrs.networking.k8s.io"):
            cidrs += entry.object()["spec"]["cidrs"]
        allocator = service_addresses.Allocator(list(services.values()), cidrs)
        for key, service in services.items():
            if not service_addresses.is_incomplete(service):
                continue
            if problem := allocator.fill_in(service):
                name = _name(entries.pop(key))
                del self._origins[key]
                self._left_out["services", name] = LeftOut(
                    Cause.INVALID, "services", printable(name), printable(problem)
                )
            else:
                entries[key] = _with_object(entries[key], cast(Object, service))

    def write_account(self, inputs: Sequence[Gathered]) -> None:
        """Fill in the sources, and what was left out."""
        counts = Counter(one.source for one in self._origins.values())
        for position, gathered in enumerate(inputs):
            self._contents.sources.append(Source(gathered.path, gathered.description, counts[position]))
        self._contents.left_out += self._left_out.values()


def _name(entry: Entry) -> str:
    return f"{entry.namespace}/{entry.name}" if entry.namespace else entry.name


def _with_object(entry: Entry, obj: Object) -> Entry:
    return dataclasses.replace(entry, value=raw.trimmed(record.encode(obj)))


def _is_same(first: Dumped, second: Dumped) -> bool:
    """Return whether two dumps show an object in the same state, although perhaps in different forms."""
    states = []
    for dumped in (first, second):
        obj = orjson.loads(dumped.value)
        metadata = obj["metadata"]
        metadata.pop("managedFields", None)  # kubectl hides them unless it is asked.
        if first.api_version == second.api_version:
            states.append({**obj, "apiVersion": "", "kind": ""})  # The item of a typed list has neither.
        else:
            states.append({"uid": dumped.uid, "resourceVersion": metadata.get("resourceVersion")})
    return states[0] == states[1]
