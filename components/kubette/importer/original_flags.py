"""Pure: finds out how the original's components were started, wherever its distribution shows that."""

import itertools
import posixpath
from collections.abc import Iterator
from typing import Any

from kubette.apimachinery import codec, meta
from kubette.importer.reading.contents import ConfigurationFile
from kubette.importer.survey import Survey
from kubette.program_options.definitions import static_pods
from kubette.program_options.definitions.definition import Definition
from kubette.stdx.mappings import get_dotted

_MIRROR = "kubernetes.io/config.mirror"
_K3S_ARGUMENTS = "k3s.io/node-args"
_K0S_SECTIONS = {"kube-apiserver": "api", "kube-controller-manager": "controllerManager", "kube-scheduler": "scheduler"}


def of(survey: Survey, component: str) -> Definition:
    """Return a component's definition, which is false if the input does not show it. What has really run counts."""
    for source in (_of_mirror_pods, _of_k3s, _of_manifests, _of_k0s):
        for definition in source(survey, component):
            return definition
    return Definition()


def document_at(survey: Survey, path: str) -> object:
    """Return the document that the original's machine has at a path, or None if the input lacks it.

    An archive may begin at any directory, so the file with the longest common end counts.
    """
    wanted = posixpath.normpath(path).split("/")[::-1]

    def likeness(file: ConfigurationFile) -> int:
        pairs = zip(wanted, file.path.split("/")[::-1], strict=False)
        return [*(ours == theirs for ours, theirs in pairs), False].index(False)

    best = max(map(likeness, survey.contents.configuration), default=0)
    texts = {file.data for file in survey.contents.configuration if likeness(file) == best}
    return _parsed(texts.pop()) if best and len(texts) == 1 else None


def _of_mirror_pods(survey: Survey, component: str) -> Iterator[Definition]:
    for entry in survey.entries("pods"):
        if entry.namespace == "kube-system" and entry.name.startswith(f"{component}-"):
            pod = entry.object()
            if _MIRROR in meta.annotations(pod):
                yield static_pods.of_pod(pod)


def _of_manifests(survey: Survey, component: str) -> Iterator[Definition]:
    for file in survey.contents.configuration:
        if posixpath.basename(file.path) == f"{component}.yaml":
            pod = static_pods.of_pod(_parsed(file.data))
            if pod and not pod.error:
                yield pod


def _of_k3s(survey: Survey, component: str) -> Iterator[Definition]:
    """Read a server's Node, where k3s notes its arguments together with those of its configuration file."""
    for entry in survey.entries("nodes"):
        if _K3S_ARGUMENTS.encode() not in entry.value:
            continue
        noted = meta.annotations(entry.object()).get(_K3S_ARGUMENTS, "")
        words = [str(word) for word in _list(_parsed(noted.encode()))]
        if "server" in words[:1]:
            given = [value for flag, value in itertools.pairwise(words) if flag == f"--{component}-arg"]
            yield Definition([component, *(f"--{flag.lstrip('-')}" for flag in given)])


def _of_k0s(survey: Survey, component: str) -> Iterator[Definition]:
    document = document_at(survey, "k0s.yaml")
    if get_dotted(document, "kind") != "ClusterConfig":
        return
    extra = get_dotted(document, f"spec.{_K0S_SECTIONS[component]}.extraArgs")
    words = [f"--{name}={value}" for name, value in extra.items()] if isinstance(extra, dict) else []
    for gate in _list(get_dotted(document, "spec.featureGates")):
        if component in (_list(get_dotted(gate, "components")) or [component]):
            words.append(f"--feature-gates={get_dotted(gate, 'name')}={get_dotted(gate, 'enabled') is True}")
    yield Definition([component, *words])


def _parsed(text: bytes) -> object:
    try:
        return codec.decode_yaml(text)
    except codec.CodecError:
        return None


def _list(value: object) -> list[Any]:
    return value if isinstance(value, list) else []
