"""Applies the user's `kubeadm_patches` to the documents that kubeadm is given.

A patch has one of three forms:
- `{kind, ...}` is a merge patch of the document of that kind. Lists of flags are merged by the flags' names.
- `{kind, jsonPatch}` is a JSON patch of that document.
- `{target, type, patch}` is a file for kubeadm's own `--patches`, such as a patch of a static pod.
"""

import copy
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from kubette.apimachinery import patch as patching
from kubette.apimachinery.merge_patch import merge_patch
from kubette.cluster.errors import ConfigError
from kubette.kubeadm.configuration import patches as patch_files
from kubette.kubeadm.configuration import schemas
from kubette.machines import spec
from kubette.stdx import nesting

INIT_KINDS = ("InitConfiguration", "ClusterConfiguration", "KubeletConfiguration", "KubeProxyConfiguration")
JOIN_KIND = "JoinConfiguration"
DIRECTORY = "etc/kubernetes/patches"
Patch = Mapping[str, Any]
Document = dict[str, Any]

_TYPES = ("strategic", "merge", "json")
_FLAG_KEYS = ("extraArgs", "kubeletExtraArgs")


def runs_init(cluster: spec.Cluster, machine: spec.Machine) -> bool:
    """Return whether the machine gets the documents of `INIT_KINDS`."""
    return not cluster.initialized and machine == cluster.control_planes[0]


def problem(patch: Patch, kinds: Sequence[str], owner: str, minor: int) -> str:
    """Return why a patch is neither a file nor for one of `kinds`, as the kubeadm of a minor release has them."""
    if "target" in patch:
        targets = patch_files.targets(minor)
        if patch["target"] not in targets:
            return f'unknown patch target "{patch["target"]}"; it must be one of {", ".join(targets)}'
        if patch.get("type", "strategic") not in _TYPES or set(patch) - {"type"} != {"target", "patch"}:
            return f'the patch of {patch["target"]} takes a "patch", and a "type" of {", ".join(_TYPES)}'
    elif patch.get("kind") not in kinds:
        kind = patch.get("kind", "")
        return f'a kubeadm patch of {owner} has the kind "{kind}"; it must be one of {", ".join(kinds)}'
    return ""


def outdated(patch: Patch, minor: int) -> str:
    """Return an error if the kubeadm of a minor release no longer reads the patch's version."""
    group, _, version = str(patch.get("apiVersion")).partition("/")
    if group != schemas.GROUP or not schemas.last_reader(version, minor):
        return ""
    return f"a patch of {patch.get('kind')} uses the old API spec {group}/{version}; write it for {schemas.LATEST}"


def as_loaded(patches: Iterable[Patch]) -> patch_files.Patches:
    """Return the patches that kubeadm applies itself, as it reads them from `files`."""
    own = [each for each in patches if "target" in each]
    found = [patch_files.Patch(each["target"], each.get("type", "strategic"), each["patch"]) for each in own]
    return patch_files.Patches(found)


def files(patches: Iterable[Patch]) -> Iterator[tuple[str, object]]:
    """Yield the path and content of each patch that kubeadm applies itself, numbered to keep the order."""
    for number, patch in enumerate(patch for patch in patches if "target" in patch):
        yield f"{DIRECTORY}/{patch['target']}{number:03d}+{patch.get('type', 'strategic')}.yaml", patch["patch"]


def applied(document: Document, patches: Iterable[Patch]) -> Document:
    """Return the document after the patches of its kind. Its flags are mappings before and after, as in v1beta3."""
    result = copy.deepcopy(document)
    for patch in patches:
        if patch.get("kind") != document["kind"]:
            continue
        try:
            result = _applied(result, patch)
        except (patching.PatchError, KeyError, TypeError) as error:
            raise ConfigError(f"cannot apply a kubeadm patch to {document['kind']}: {error}") from None
    return result


def _applied(document: Document, patch: Patch) -> Document:
    if "jsonPatch" not in patch:
        content = {key: value for key, value in patch.items() if key != "apiVersion"}
        return dict(merge_patch(document, with_mapped_flags(content)))
    patching.check_operations(patch["jsonPatch"])
    if str(patch.get("apiVersion")).endswith("/v1beta3"):
        return _json_patched(document, patch["jsonPatch"])
    return dict(with_mapped_flags(_json_patched(with_listed_flags(document), patch["jsonPatch"])))


def _json_patched(document: Document, operations: Any) -> Document:
    """Apply a JSON patch, and check the result's depth. A series of shallow operations can build a deep document."""
    result = patching.json_patch(document, operations)
    if nesting.is_too_deep(result):
        raise patching.PatchError(f"the result is {nesting.TOO_DEEP}")
    return result


def with_mapped_flags(value: Any) -> Any:
    """Turn v1beta4's lists of flags into mappings. A flag that is repeated gets a list of values."""
    if not isinstance(value, Mapping):
        return value
    return {
        key: _mapped(item) if key in _FLAG_KEYS and isinstance(item, list) else with_mapped_flags(item)
        for key, item in value.items()
    }


def _mapped(flags: list[dict[str, str]]) -> dict[str, object]:
    values: dict[str, list[str]] = {}
    for flag in flags:
        values.setdefault(flag["name"], []).append(flag["value"])
    return {name: found[0] if len(found) == 1 else found for name, found in values.items()}


def with_listed_flags(value: Any) -> Any:
    """The inverse of `with_mapped_flags`."""
    if not isinstance(value, Mapping):
        return value
    return {
        key: list(_listed(item)) if key in _FLAG_KEYS and isinstance(item, Mapping) else with_listed_flags(item)
        for key, item in value.items()
    }


def _listed(flags: Mapping[str, object]) -> Iterator[dict[str, object]]:
    for name, values in flags.items():
        for value in values if isinstance(values, list) else [values]:
            yield {"name": name, "value": value}
