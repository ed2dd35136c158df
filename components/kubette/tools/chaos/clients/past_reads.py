"""Pure: builds the response to any read from a list, because only a list can ask the API for an earlier revision."""

import dataclasses
import re

from kubette.apimachinery import request_info, watch
from kubette.apimachinery.objects import Object
from kubette.tools.chaos.clients import calls, watch_formats
from kubette.tools.chaos.clients.calls import Call

_KEPT_PARAMETERS = ("labelSelector", "fieldSelector", "includeObject")
_REPLACED_HEADERS = ("accept", "connection", "upgrade", "sec-websocket-")
_METADATA = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,application/json"


def list_at(read: Call, revision: int) -> Call:
    """Return the list of a read's objects at a revision, in the form that the read accepts."""
    accept = read.header("accept") or "application/json"
    if read.info.verb != "list":
        accept = re.sub(r"\bas=PartialObjectMetadata\b", "as=PartialObjectMetadataList", accept)
        accept = re.sub(r";\s*stream=watch", "", accept).replace("application/yaml", "application/json")
    return _list(read, revision, accept)


def metadata_at(read: Call, revision: int) -> Call:
    """Return the list of the metadata of a read's objects. Revision 0 stands for the API server's own cache."""
    return _list(read, revision, _METADATA)


def _list(read: Call, revision: int, accept: str) -> Call:
    query = {name: value for name, value in read.query.items() if name in _KEPT_PARAMETERS}
    query["resourceVersion"] = str(revision)
    if revision:
        query["resourceVersionMatch"] = "Exact"
    path = re.sub(r"^(/api/[^/]+|/apis/[^/]+/[^/]+)/watch/", r"\1/", read.path).rstrip("/")
    if read.info.name:
        path = path.rpartition("/")[0]
        query["fieldSelector"] = f"metadata.name={read.name}"
    headers = [each for each in read.headers if not each[0].lower().startswith(_REPLACED_HEADERS)]
    headers.append(("Accept", accept))
    protocols = ",".join(value for name, value in read.headers if name.lower() == "sec-websocket-protocol")
    if not read.header("authorization") and (token := calls.token_among(protocols)):
        headers.append(("Authorization", f"Bearer {token}"))
    return dataclasses.replace(read.redirected(path, query), headers=headers)


def differ(one: Object, other: Object) -> bool:
    """Return whether two lists have different objects, or different versions of them."""
    return set(map(calls.revision_of, one.get("items") or ())) != set(map(calls.revision_of, other.get("items") or ()))


def watch_from(read: Call, revision: int) -> Call:
    """Return the watch that continues after the initial events."""
    query = {**read.query, "resourceVersion": str(revision)}
    query.pop("resourceVersionMatch", None)
    query.pop("sendInitialEvents", None)
    return read.redirected(read.path, query)


def items(listed: Object) -> list[Object]:
    """Return a list's objects as single reads show them. Of a Table's rows, only the first comes with the columns."""
    if listed["kind"] != "Table":
        kind = {"apiVersion": listed["apiVersion"], "kind": listed["kind"].removesuffix("List")}
        return [{**kind, **item} for item in listed.get("items") or ()]
    tables = [_table(listed, row) for row in listed.get("rows") or ()]
    if tables:
        tables[0]["columnDefinitions"] = listed["columnDefinitions"]
    return tables


def _table(listed: Object, row: Object) -> Object:
    metadata = {"resourceVersion": str(calls.revision_of(row.get("object") or listed))}
    return {**listed, "metadata": metadata, "columnDefinitions": None, "rows": [row]}


def initial_events(read: Call, listed: Object, revision: int) -> bytes:
    """Return the framed events with which a watch begins."""
    events = [(watch.ADDED, item) for item in items(listed)]
    if all(request_info.is_true(read.query.get(name)) for name in ("sendInitialEvents", "allowWatchBookmarks")):
        events.append((watch.BOOKMARK, _bookmark(listed, revision)))
    form = watch_formats.of(read)
    return b"".join(form.framed(form.encode(kind, obj)) for kind, obj in events)


def _bookmark(listed: Object, revision: int) -> Object:
    is_table = listed["kind"] == "Table"
    kind = "PartialObjectMetadata" if is_table else listed["kind"].removesuffix("List")
    bookmark = watch.bookmark(listed["apiVersion"], kind, str(revision), initial_events_end=True)
    if is_table:
        return _table(listed, {"cells": [""] * len(listed["columnDefinitions"]), "object": bookmark})
    return bookmark
