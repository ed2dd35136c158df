"""Pure: what a client asks first: /api, /apis, /apis/<group>/<version>, and all of it at once (aggregated discovery,
KEP-3352).

Documents are built and encoded once and carry an ETag. Each snapshot has its own.
"""

import base64
import hashlib
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import cached_property

import orjson

from kubette.api import changes
from kubette.api.kinds import GROUP_PRIORITY_MINIMUM, Kind, KindTable, Subresource, version_priority
from kubette.apimachinery import gvk
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.catalogue.remote import RemoteAPI

JSON = "application/json"
AGGREGATED = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"
# The priorities of the APIService that the server creates for a group-version of custom resources.
CUSTOM_GROUP_PRIORITY = 1000
CUSTOM_VERSION_PRIORITY = 100
_HIGHEST_PRIORITY = GROUP_PRIORITY_MINIMUM[""]
_NO_BETA_DISCOVERY_SINCE_MINOR = 33


@dataclass(frozen=True, slots=True)
class Document:
    """An encoded response.

    `etag` is quoted for the header. It is empty for the unaggregated documents, which upstream sends without one.
    """

    body: bytes
    content_type: str
    etag: str = ""


class Discovery:
    """The documents of one set of kinds."""

    def __init__(self, kinds: KindTable, server_address: str = "", remote: Sequence[RemoteAPI] = ()) -> None:
        self._remote = {(one.group, one.version): one for one in remote}
        self._kinds = kinds
        self._server_address = server_address
        self._documents: dict[tuple[str, str], Document] = {}

    @cached_property
    def groups(self) -> dict[str, list[str]]:
        """Each group with its versions, both by priority: the order in which clients search for a name."""
        versions: dict[str, dict[str, int]] = {}
        priorities: dict[str, int] = {}

        def add(group: str, version: str, of_group: int, of_version: int) -> None:
            priorities[group] = max(priorities.get(group, 0), of_group)
            versions.setdefault(group, {})[version] = of_version

        for kind in self._kinds.kinds:
            if kind.is_custom:
                add(kind.group, kind.version, CUSTOM_GROUP_PRIORITY, CUSTOM_VERSION_PRIORITY)
            else:
                # The group apiregistration.k8s.io has no APIService of its own, and comes first.
                add(
                    kind.group,
                    kind.version,
                    GROUP_PRIORITY_MINIMUM.get(kind.group, _HIGHEST_PRIORITY),
                    version_priority(kind.group, kind.version),
                )
        for one in self._remote.values():
            add(one.group, one.version, one.group_priority, one.version_priority)
        return {
            group: _by_priority(versions[group])
            for group in sorted(versions, key=lambda group: (-priorities[group], group))
        }

    def document(self, path: str, accept: str = "") -> Document | None:
        """Return the response to a GET of `/api`, `/apis`, `/api/v1`, `/apis/<group>`, `/apis/<group>/<version>`; None
        if there is no such group or version.
        """
        path = path.rstrip("/")
        aggregated = self._aggregated_version_for(accept) if path in ("/api", "/apis") else ""
        found = self._documents.get((path, aggregated))
        if found is None:
            content = self._aggregated(path, aggregated) if aggregated else self._plain(path)
            if content is None:
                return None
            body = orjson.dumps(content)
            etag = f'"{hashlib.sha512(body).hexdigest().upper()}"' if aggregated else ""
            content_type = AGGREGATED.replace("v=v2", f"v={aggregated}") if aggregated else JSON
            found = self._documents[(path, aggregated)] = Document(body, content_type, etag)
        return found

    def _aggregated_version_for(self, accept: str) -> str:
        """Return the version of aggregated discovery that a client gets, or "" for the plain documents."""
        if wants_aggregated(accept):
            return "v2"
        has_beta = self._kinds.minor < _NO_BETA_DISCOVERY_SINCE_MINOR
        return "v2beta1" if has_beta and wants_aggregated(accept, "v2beta1") else ""

    def _plain(self, path: str) -> Object | None:
        if path == "/api":
            addresses = [{"clientCIDR": "0.0.0.0/0", "serverAddress": self._server_address}]
            return {
                "kind": "APIVersions",
                "versions": list(self._kinds.versions("")),
                "serverAddressByClientCIDRs": addresses,
            }
        if path == "/apis":
            groups = [api_group(group, versions) for group, versions in self.groups.items() if group]
            return {"kind": "APIGroupList", "apiVersion": "v1", "groups": groups}
        parts = path.split("/")[1:]
        if parts[0] == "api" and len(parts) == 2:
            return self._resources("", parts[1])
        if parts[0] == "apis" and len(parts) == 2 and parts[1] in self.groups:
            return {"kind": "APIGroup", "apiVersion": "v1", **api_group(parts[1], self.groups[parts[1]])}
        if parts[0] == "apis" and len(parts) == 3:
            return self._resources(parts[1], parts[2])
        return None

    def _resources(self, group: str, version: str) -> Object | None:
        kinds = self._kinds.of_group_version(group, version)
        if not kinds:
            return None
        group_version = f"{group}/{version}" if group else version
        resources = [resource for kind in kinds for resource in api_resources(kind, self._kinds.subresources(kind))]
        head = {"kind": "APIResourceList", "groupVersion": group_version, "resources": resources}
        return (
            head
            if group == ""
            else {"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": group_version, "resources": resources}
        )

    def _aggregated_version(self, group: str, version: str) -> Object:
        remote = self._remote.get((group, version))
        if remote is not None:
            known = {"resources": list(remote.resources)} if remote.resources else {}
            return {"version": version, **known, "freshness": "Current" if remote.is_current else "Stale"}
        resources = [
            _aggregated_resource(kind, self._kinds.subresources(kind))
            for kind in self._kinds.of_group_version(group, version)
        ]
        return {"version": version, "resources": resources, "freshness": "Current"}

    def _aggregated(self, path: str, form: str) -> Object:
        items = []
        for group, names in self.groups.items():
            if bool(group) != (path == "/apis"):
                continue
            versions = [self._aggregated_version(group, version) for version in names]
            metadata: Object = {"name": group} if group else {}
            if not changes.DISCOVERY_OMITS_CREATION_TIMESTAMP.is_in(self._kinds.minor):
                metadata["creationTimestamp"] = None
            items.append({"metadata": metadata, "versions": versions})
        api_version = f"apidiscovery.k8s.io/{form}"
        return {"kind": "APIGroupDiscoveryList", "apiVersion": api_version, "metadata": {}, "items": items}


def _by_priority(versions: dict[str, int]) -> list[str]:
    return sorted(versions, key=lambda version: (versions[version], gvk.version_priority(version)), reverse=True)


def wants_aggregated(accept: str, version: str = "v2") -> bool:
    """Return whether the first acceptable media type is the aggregated one.

    Types are taken in the client's order, as upstream does.
    """
    for one in accept.split(","):
        media_type, *parameters = (part.strip() for part in one.split(";"))
        named = dict(part.partition("=")[::2] for part in parameters)
        if media_type not in (JSON, "application/*", "*/*"):
            continue
        if named.get("as"):
            wanted = (named["as"], named.get("g"), named.get("v"))
            if wanted == ("APIGroupDiscoveryList", "apidiscovery.k8s.io", version):
                return True
            continue
        return False
    return False


def storage_version_hash(kind: Kind) -> str:
    """Return a hash that changes with the stored version. The storage migrator uses it."""
    stored = kind.stored_gv
    digest = hashlib.sha256(f"{stored.group}/{stored.version}/{kind.kind}".encode()).digest()
    return base64.b64encode(digest[:8]).decode()


def api_group(group: str, names: Iterable[str]) -> Object:
    """Return one entry of /apis."""
    versions = [{"groupVersion": f"{group}/{version}", "version": version} for version in names]
    return {"name": group, "versions": versions, "preferredVersion": versions[0]}


def _verbs(kind: Kind) -> list[str]:
    return [verb for verb in kind.verbs if not (kind.is_terminating and verb in ("create", "patch", "update"))]


def api_resources(kind: Kind, subresources: Iterable[Subresource]) -> list[Object]:
    """Return the APIResourceList entries for a resource and its subresources."""
    main: Object = {
        "name": kind.resource,
        "singularName": kind.singular,
        "namespaced": kind.namespaced,
        "kind": kind.kind,
        "verbs": _verbs(kind),
    }
    if kind.short_names:
        main["shortNames"] = list(kind.short_names)
    if kind.categories:
        main["categories"] = list(kind.categories)
    if kind.stored:
        main["storageVersionHash"] = storage_version_hash(kind)
    resources = [main]
    for subresource in subresources:
        entry: Object = {
            "name": f"{kind.resource}/{subresource.name}",
            "singularName": "",
            "namespaced": kind.namespaced,
        }
        if subresource.version and (subresource.group, subresource.version) != (kind.group, kind.version):
            entry["group"] = subresource.group
            entry["version"] = subresource.version
        entry["kind"] = subresource.kind or kind.kind
        entry["verbs"] = list(subresource.verbs)
        resources.append(entry)
    return resources


def _aggregated_resource(kind: Kind, subresources: Iterable[Subresource]) -> Object:
    # Upstream leaves group and version of a built-in kind empty where they are those of the list it stands in.
    group, version = kind.gv if kind.is_custom else ("", "")
    resource: Object = {
        "resource": kind.resource,
        "responseKind": {"group": group, "version": version, "kind": kind.kind},
        "scope": "Namespaced" if kind.namespaced else "Cluster",
        "singularResource": kind.singular,
        "verbs": _verbs(kind),
    }
    if kind.short_names:
        resource["shortNames"] = list(kind.short_names)
    if kind.categories:
        resource["categories"] = list(kind.categories)
    entries = [
        {
            "subresource": subresource.name,
            "responseKind": {
                "group": subresource.group or group,
                "version": subresource.version or version,
                "kind": subresource.kind or kind.kind,
            },
            "verbs": list(subresource.verbs),
        }
        for subresource in subresources
    ]
    if entries:
        resource["subresources"] = entries
    return resource
