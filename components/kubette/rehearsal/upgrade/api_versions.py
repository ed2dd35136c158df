"""Finds who still uses an API version that is removed: Helm's releases, clients, and stored custom resources."""

import base64
import re
import zlib
from collections.abc import Iterator

import orjson

from kubette.api import kinds, releases
from kubette.api.releases import Release
from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.importer.survey import Survey
from kubette.rehearsal.findings import Finding, Severity
from kubette.rehearsal.upgrade import wording
from kubette.stdx.mappings import get_in

_HELM_PREFIX = "sh.helm.release.v1."
_RELEASE_BYTES_MAX = 64 << 20
_GZIP = 16 + zlib.MAX_WBITS
_PRERELEASE = re.compile(rb'"apiVersion": ?"([\w.]+/v\d+(?:alpha|beta)\d+)"')
_OF_API_SERVER = "api-priority-and-fairness-config-"  # These managers change with the server.
_BUILT_IN_GROUPS = {"extensions", *(kind.group for kind in kinds.KINDS)}


def _removal(api_version: str, kind: str) -> int | None:
    """Return the first minor that does not serve a built-in kind by default, or None if it is served or custom.

    Kinds that none of our releases serves count as removed in the oldest.
    """
    group, _, version = api_version.rpartition("/")
    known = [one for one in kinds.KINDS if (one.group, one.version, one.kind) == (group, version, kind)]
    if known:
        return known[0].until if known[0].until <= releases.NEWEST_MINOR else None
    is_prerelease = "alpha" in version or "beta" in version
    return releases.OLDEST_MINOR if group in _BUILT_IN_GROUPS and is_prerelease else None


def of_helm(survey: Survey, start: Release, target: Release) -> Iterator[Finding]:
    """Check the manifest of each deployed release. Helm reads that again whenever it upgrades the release."""
    for resource in ("secrets", "configmaps"):
        stored = [entry.object() for entry in survey.entries(resource) if entry.name.startswith(_HELM_PREFIX)]
        for obj in stored:
            if meta.labels(obj).get("status") == "deployed":
                yield from _of_release(obj, start, target)
    contents = survey.contents
    is_unread = any(f"/{_HELM_PREFIX}" in one.name for one in contents.left_out)
    if is_unread or not (contents.is_whole or survey.entries("secrets") or "secrets" in contents.listed):
        removals = [releases.OLDEST_MINOR, *(kind.until for kind in kinds.KINDS)]
        could_decide = any(start.minor < minor <= target.minor for minor in removals)
        cause = "Helm's releases were not checked, because the inputs have no readable Secrets of them."
        change = "Pass the encryption configuration with another --from."
        if not is_unread:
            change = wording.add_dump("secrets -l owner=helm")
        yield Finding(Severity.UNDECIDED if could_decide else Severity.NOTE, "unseen", "helm", cause, change)


def _of_release(obj: Object, start: Release, target: Release) -> Iterator[Finding]:
    name = f"{meta.namespace(obj)}/{meta.labels(obj).get('name') or meta.name(obj)}"
    manifest = _manifest(obj)
    if manifest is None:
        cause = f"The Helm release {name} cannot be decoded, so it was not checked."
        yield Finding(Severity.NOTE, "unseen", f"helm/{name}", cause, "See whether `helm get manifest` can read it.")
        return
    for document in re.split(r"(?m)^---", manifest):
        api_version = _top_level(document, "apiVersion")
        kind = _top_level(document, "kind")
        minor = _removal(api_version, kind)
        if minor is None or minor > target.minor:
            continue
        subject = f"helm/{name}/{api_version}/{kind}"
        cause = f"The Helm release {name} has a {kind} of {api_version}, so Helm cannot upgrade it"
        if minor > start.minor:
            change = "Upgrade the release to a chart with the current version first."
            yield Finding(Severity.FAILS, "removed-api", subject, f"{cause} on 1.{minor}.", change, f"1.{minor}")
        else:
            change = "Unless --runtime-config enables that version, repair the release with the plugin mapkubeapis."
            yield Finding(Severity.NOTE, "unserved-api", subject, f"{cause} even today.", change)


def _manifest(obj: Object) -> str | None:
    """Decode a release as Helm does (pkg/storage/driver/util.go)."""
    try:
        data = base64.b64decode(get_in(obj, "data", "release") or "")
        if obj["kind"] == "Secret":
            data = base64.b64decode(data)
        if data.startswith(b"\x1f\x8b"):
            data = zlib.decompressobj(_GZIP).decompress(data, _RELEASE_BYTES_MAX)
        release = orjson.loads(data)
    except (ValueError, zlib.error):
        return None
    return str(release.get("manifest") or "") if isinstance(release, dict) else None


def _top_level(document: str, key: str) -> str:
    found = re.search(rf"""(?m)^["']?{key}["']?:\s*["']?([\w./-]{{1,300}})""", document)
    return found[1] if found else ""


def of_clients(survey: Survey, start: Release, target: Release) -> Iterator[Finding]:
    """Check `managedFields`, which has the version in which each client last wrote to an object."""
    writers: dict[tuple[str, str, str], list[str]] = {}
    has_managers = False
    for entry in survey.contents.entries.values():
        has_managers = has_managers or b'"managedFields"' in entry.value
        versions = {one.decode() for one in _PRERELEASE.findall(entry.value)}
        if not any(one.partition("/")[0] in _BUILT_IN_GROUPS for one in versions):
            continue  # Most objects need not be parsed.
        obj = entry.object()
        for one in obj["metadata"].get("managedFields") or ():
            key = (one.get("manager") or "", one.get("apiVersion") or "", obj["kind"])
            writers.setdefault(key, []).append(meta.key(obj))
    for (manager, api_version, kind), names in writers.items():
        minor = _removal(api_version, kind)
        if minor is None or not start.minor < minor <= target.minor or manager.startswith(_OF_API_SERVER):
            continue
        cause = (
            f'The client "{manager}" last wrote the {kind} {wording.listed(list(dict.fromkeys(names)))} as '
            f"{api_version}, which 1.{minor} does not serve. The inputs do not show whether it still does."
        )
        change = "Upgrade that client or its manifests, and apply the objects again."
        subject = f"client/{manager}/{api_version}/{kind}"
        yield Finding(Severity.UNDECIDED, "removed-api", subject, cause, change, f"1.{minor}")
    if not has_managers:
        cause = "The objects have no managedFields, which show the API versions that clients use."
        yield Finding(Severity.NOTE, "unseen", "managed-fields", cause, "Dump them with --show-managed-fields.")


def of_definitions(survey: Survey) -> Iterator[Finding]:
    for definition in survey.objects("customresourcedefinitions.apiextensions.k8s.io"):
        current = [one.get("name") for one in definition["spec"].get("versions") or () if one.get("storage")]
        name = meta.name(definition)
        for version in get_in(definition, "status", "storedVersions") or ():
            if version not in current:
                cause = f"Objects of {name} may still be stored as {version}, so its CRD cannot give up that version."
                change = "Before you upgrade its operator, write each object again and then trim status.storedVersions."
                yield Finding(Severity.NOTE, "old-stored-version", f"crd/{name}/{version}", cause, change)
