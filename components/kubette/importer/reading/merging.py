"""Prepares the objects of all inputs, and merges them into one cluster."""

import dataclasses
from collections import Counter
from collections.abc import Sequence
from typing import cast

import orjson

from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Object
from kubette.importer.reading import raw, service_addresses, workers
from kubette.importer.reading.contents import Cause, Contents, Entry, LeftOut, Source
from kubette.importer.reading.gathering import Gathered
from kubette.importer.reading.preparation import Preparer
from kubette.importer.reading.raw import Dumped, Raw
from kubette.kube_apiserver.storage import record
from kubette.stdx.printable import printable

Found = tuple[int, Raw]  # with the position of its input


class Merger:
    """Fills the contents. A later object replaces an earlier one of the same name."""

    def __init__(self, contents: Contents, preparer: Preparer) -> None:
        self._contents = contents
        self._preparer = preparer
        self._origins: dict[bytes, int] = {}  # the position of each entry's input
        self._left_out: dict[tuple[str, str], LeftOut] = {}  # by resource and name
        self._recreated: set[str] = set()  # the objects that were given with different uids

    def add(self, found: Sequence[Found]) -> None:
        results = workers.mapped(self._preparer.prepare, [one for _, one in found])
        for (position, one), prepared in zip(found, results, strict=True):
            if isinstance(prepared, LeftOut):
                self._left_out[prepared.resource, prepared.name] = prepared
            elif prepared is not None:
                key, entry = prepared
                self._origins[key] = position
                self._enter(key, entry, is_manifest=isinstance(one, Dumped) and not one.uid)

    def _enter(self, key: bytes, entry: Entry, is_manifest: bool) -> None:
        earlier = self._contents.entries.get(key)
        if earlier is not None and is_manifest:
            entry = _as_update_of(earlier, entry)
        elif earlier is not None and meta.uid(earlier.object()) != meta.uid(entry.object()):
            self._recreated.add(f"{entry.resource} {_name(entry)}")
        self._contents.entries[key] = entry
        # A dump may supply a Secret that could not be decrypted.
        self._left_out.pop((entry.resource, _name(entry)), None)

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
        """Fill in the sources, the notes and what was left out."""
        contents = self._contents
        counts = Counter(self._origins.values())
        for position, gathered in enumerate(inputs):
            contents.sources.append(Source(gathered.path, gathered.description, counts[position]))
            contents.notes += map(printable, gathered.notes)
        has_velero = any(gathered.is_velero for gathered in inputs)
        for left_out in self._left_out.values():
            # The file beside Velero's archive describes the backup, and is not one of its objects.
            if not (has_velero and left_out.resource == "backups.velero.io"):
                contents.left_out.append(left_out)
        if self._recreated:
            first = printable(min(self._recreated))
            which = first if len(self._recreated) == 1 else f"{len(self._recreated):,} objects, such as {first},"
            contents.notes.append(f"The inputs have {which} with different uids. The later one was taken.")


def _name(entry: Entry) -> str:
    return f"{entry.namespace}/{entry.name}" if entry.namespace else entry.name


def _with_object(entry: Entry, obj: Object) -> Entry:
    return dataclasses.replace(entry, value=raw.trimmed(record.encode(obj)))


def _as_update_of(earlier: Entry, manifest: Entry) -> Entry:
    """Give a manifest the identity of the object that it replaces, or the garbage collector would delete its pods."""
    old = earlier.object()
    if not meta.uid(old):
        return manifest
    # The selector of a Job has the new uid too.
    obj = orjson.loads(manifest.value.replace(orjson.dumps(meta.uid(manifest.object())), orjson.dumps(meta.uid(old))))
    if "creationTimestamp" in old["metadata"]:
        obj["metadata"]["creationTimestamp"] = old["metadata"]["creationTimestamp"]
    return _with_object(manifest, obj)
