"""`--patches DIRECTORY`: what a user changes in the static Pods, the kubelet's configuration and the add-ons
(upstream: app/util/patches).

A file is named `target[suffix][+type].extension`: kube-apiserver+merge.yaml, kubeletconfiguration0+strategic.json.
Files apply in the order of their names.
"""

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from kubette.apimachinery import patch
from kubette.apimachinery.merge_patch import merge_patch
from kubette.apimachinery.schema import Schema, Schemas
from kubette.component_base import version
from kubette.kubeadm.configuration.config import ConfigError
from kubette.stdx import go_yaml, nesting

TARGETS = (
    "etcd",
    "kube-apiserver",
    "kube-controller-manager",
    "kube-scheduler",
    "kubeletconfiguration",
    "corednsdeployment",
    "kubeproxydaemonset",
)
_FIRST_MINORS = {"corednsdeployment": 31, "kubeproxydaemonset": 37}
_NAME = re.compile(rf"({'|'.join(TARGETS)})[^.+]*(\+)?(strategic|merge|json)?")
_EXTENSIONS = (".json", ".yaml")
_CONTENT_TYPES = {
    "strategic": "application/strategic-merge-patch+json",
    "merge": "application/merge-patch+json",
    "json": "application/json-patch+json",
}
# What a strategic patch needs to know of a target's lists. The kubelet's configuration is not an API object, so its
# lists are replaced.
_KINDS = {
    "corednsdeployment": ("apps", "v1", "Deployment"),
    "kubeproxydaemonset": ("apps", "v1", "DaemonSet"),
    "kubeletconfiguration": None,
}


def targets(minor: int) -> list[str]:
    """Return the targets that the kubeadm of a minor knows. It skips the files of all others."""
    return [target for target in TARGETS if minor >= _FIRST_MINORS.get(target, 0)]


@dataclass(frozen=True, slots=True)
class Patch:
    """One document of a file."""

    target: str
    kind: str  # strategic, merge or json
    content: Any


@dataclass(slots=True)
class Patches:
    """The patches of one directory."""

    found: list[Patch] = field(default_factory=list)

    def apply(self, target: str, document: dict[str, Any], say: Callable[[str], None]) -> dict[str, Any]:
        """Return the document after its target's patches. Raises ConfigError if one does not apply."""
        for each in self.found:
            if each.target != target:
                continue
            try:
                document = _applied(document, each)
            except (patch.PatchError, KeyError, TypeError) as error:
                raise ConfigError(
                    f'could not apply the patch of type "{_CONTENT_TYPES[each.kind]}" to target "{target}": {error}'
                ) from error
            say(f'[patches] Applied patch of type "{_CONTENT_TYPES[each.kind]}" to target "{target}"')
        return document


def _applied(document: dict[str, Any], each: Patch) -> dict[str, Any]:
    match each.kind:
        case "json":
            result: dict[str, Any] = patch.json_patch(document, each.content)
        case "merge":
            result = merge_patch(document, each.content)
        case _:
            result = patch.strategic_merge_patch(document, each.content, _schema(each.target))
    return result


def _schema(target: str) -> Schema | None:
    kind = _KINDS.get(target, ("", "v1", "Pod"))
    return Schemas.load().for_gvk(*kind) if kind else None


def load(directory: str, say: Callable[[str], None]) -> Patches:
    """Read the patches in a directory and below it. Other files are named and skipped, as upstream does.

    Raises ConfigError for a patch that cannot be read.
    """
    if not directory:
        return Patches()
    say(f'[patches] Reading patches from path "{directory}"')
    found = []
    used = []
    ignored = []
    try:
        for path in _files(Path(directory)):
            if reason := _reason_to_ignore(path.name, targets(version.minor())):
                say(f'[patches] Ignoring file "{path.name}": {reason}')
                ignored.append(path.name)
            elif not (text := path.read_bytes()):
                say(f'[patches] Ignoring empty file: "{path.name}"')
                ignored.append(path.name)
            else:
                found += _read(path.name, text)
                used.append(path.name)
    except OSError as error:
        raise ConfigError(f"could not read patches from path {directory!r}: {error.strerror}") from error
    if used:
        say(f"[patches] Found the following patch files: [{' '.join(used)}]")
    if ignored:
        say(f"[patches] Ignored the following files: [{' '.join(ignored)}]")
    return Patches(found)


def _files(directory: Path) -> Iterator[Path]:
    for path in sorted(directory.iterdir()):
        if not path.is_dir():
            yield path
        elif not path.is_symlink():
            yield from _files(path)


def _reason_to_ignore(name: str, known: list[str]) -> str:
    if not name.endswith(_EXTENSIONS):
        return "the file extension must be one of [json yaml]"
    if not name.startswith(tuple(known)):
        return f"unknown target, must be one of [{' '.join(known)}]"
    return ""


def _read(name: str, text: bytes) -> list[Patch]:
    matched = _NAME.match(name)
    assert matched is not None, name
    target, plus, kind = matched.groups()
    if plus and not kind:
        known = " ".join(sorted(_CONTENT_TYPES))
        raise ConfigError(f"""unknown or missing patch type after '+' in "{name}", must be one of [{known}]""")
    try:
        documents = go_yaml.load_all(text)
    except go_yaml.YamlError as error:
        raise ConfigError(f'could not parse patch file "{name}": {error}') from error
    if any(map(nesting.is_too_deep, documents)):
        raise ConfigError(f'could not parse patch file "{name}": it is {nesting.TOO_DEEP}')
    return [Patch(target, kind or "strategic", content) for content in documents]
