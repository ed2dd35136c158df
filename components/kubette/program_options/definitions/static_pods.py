"""Pure: reads a static pod from its manifest or its mirror pod. The user may have written anything there.

Every command asks for flags, and importing the parser of YAML would slow each by several percent. So a command line in
kubeadm's plain form is read from the text, and the document is parsed only when more is asked for.
"""

import functools
import posixpath
import re
from collections.abc import Mapping, Sequence
from typing import Any

from kubette.program_options.definitions.definition import Definition, Volume

MANIFESTS = "/etc/kubernetes/manifests"
_NAME = re.compile(r"^metadata:\n(?:  .*\n)*?  name: ([\w.-]+)\n", re.MULTILINE)
_PLAIN_COMMAND = re.compile(
    r"^  containers:\n  - command:\n((?:    - [\w/-][^\s$]*\n)+)    image: (\w\S*)$", re.MULTILINE
)
_MORE_THAN_PLAIN = re.compile(r"\n    (?:args|env|command):")


class StaticPod(Definition):
    """A component that the first container of a static pod runs."""

    is_pod = True

    def __init__(self, files: Sequence[str], text: str, document: object = None) -> None:
        """Take the text of the last of `files`, or else a document that has been parsed already."""
        self._source = text
        self._given = document
        text = without_comments(text)
        name = _NAME.search(text)
        plain = _PLAIN_COMMAND.search(text)
        environment = {}
        if name and plain and not _MORE_THAN_PLAIN.search(text):
            self.name = name[1]
            self._image = plain[2]
            command = plain[1].split()[1::2]
        elif self.container:
            self.name = str(_mapping(self.document.get("metadata")).get("name") or "")
            self._image = str(self.container.get("image") or "")
            environment = {str(each.get("name")): str(each.get("value", "")) for each in self.variables}
            command = _command(self.container, environment)
        else:  # A broken cluster must not look like a changed one, so whatever looks like a flag counts.
            self.name = name[1] if name else ""
            self._image = "".join(re.findall(r"image:\s*(\S+)", text)[:1])
            command = ["", *(word.rstrip(",") for word in re.findall(r"""--[\w-]+=[^\s"']+""", text))] if text else []
        super().__init__(command, environment, files, text)

    @functools.cached_property
    def _parsed(self) -> tuple[object, str]:
        from kubette.stdx import go_yaml

        try:
            return go_yaml.load(self._source) if self._given is None else self._given, ""
        except go_yaml.YamlError as error:
            return None, str(error)

    @property
    def document(self) -> dict[str, Any]:
        return _mapping(self._parsed[0])

    @property
    def error(self) -> str:
        """Return why the kubelet takes the manifest for no pod, or nothing. The fields are not checked."""
        document, error = self._parsed
        if not isinstance(document, dict):
            return error or "it is not a mapping: a Pod is expected"
        kind = document.get("kind", "")
        version = document.get("apiVersion", "")
        return "" if (kind, version) == ("Pod", "v1") else f'expected a Pod of v1, got kind "{kind}" of "{version}"'

    @property
    def container(self) -> dict[str, Any]:
        return next(iter(self._of_spec("containers")), {})

    @property
    def variables(self) -> list[dict[str, Any]]:
        return _mappings(self.container.get("env"))

    @property
    def image(self) -> str:
        return self._image

    @property
    def volumes(self) -> list[Volume]:
        sources = {str(each.get("name")): _mapping(each.get("hostPath")) for each in self._of_spec("volumes")}
        volumes = []
        for mount in _mappings(self.container.get("volumeMounts")):
            name = str(mount.get("name"))
            source = sources.get(name, {})
            below = str(mount.get("subPath") or _expanded(mount.get("subPathExpr") or "", self.environment))
            path = posixpath.normpath(posixpath.join(str(source["path"]), below)) if source.get("path") else ""
            point = posixpath.normpath(str(mount.get("mountPath") or "/"))
            path_type = "" if below else str(source.get("type") or "")
            volumes.append(Volume(name, path, point, path_type, bool(mount.get("readOnly"))))
        return volumes

    def _of_spec(self, key: str) -> list[dict[str, Any]]:
        return _mappings(_mapping(self.document.get("spec")).get(key))


def of_pod(pod: object, path: str = "") -> StaticPod:
    """Read a mirror pod, or the document of the manifest at `path`."""
    return StaticPod([path] if path else [], "", pod)


def starting(component: str, pods: Sequence[StaticPod]) -> list[StaticPod]:
    """Return the manifests of a component's pod, of which the kubelet runs the last.

    The pod's name counts, because the kubelet reads every file that is not hidden. The file's name is a last resort.
    """
    named = [pod for pod in pods if pod.name == component]
    usual = [pod for pod in pods if posixpath.basename(pod.files[-1]) == f"{component}.yaml"]
    return sorted(named or usual, key=lambda pod: pod.files)


def without_comments(text: str) -> str:
    return re.sub(r"(?m)^[ \t]*#.*\n?", "", text) if "#" in text else text


def _command(container: Mapping[str, Any], environment: Mapping[str, str]) -> list[str]:
    # Without `command`, the image's entry point is the program.
    words = [*(_list(container.get("command")) or [container.get("name", "")]), *_list(container.get("args"))]
    command = [_expanded(word, environment) for word in words]
    if len(command) < 3 or not command[0].endswith("sh") or not command[1].endswith("c"):
        return command
    import shlex

    try:
        return [word for word in shlex.split(command[2].replace("\\\n", ""), comments=True) if word != "exec"]
    except ValueError:
        return command


def _expanded(word: object, environment: Mapping[str, str]) -> str:
    return re.sub(r"\$\((\w+)\)", lambda found: environment.get(found[1], found[0]), str(word))


def _mapping(value: object) -> dict[str, Any]:
    return value if isinstance(value, dict) else {}


def _list(value: object) -> list[Any]:
    return value if isinstance(value, list) else []


def _mappings(value: object) -> list[dict[str, Any]]:
    return [item for item in _list(value) if isinstance(item, dict)]
