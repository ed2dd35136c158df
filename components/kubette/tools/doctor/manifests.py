"""Parses manifests and unit files as the kubelet and init do, and reports their errors."""

import dataclasses
from collections.abc import Mapping
from functools import cache
from typing import TYPE_CHECKING, cast

from kubette.apimachinery import k8s
from kubette.stdx import go_yaml
from kubette.tools.doctor.facts import CONTROL_PLANE, MANIFESTS, File, Manifest

if TYPE_CHECKING:
    from kubette.apimachinery import schema

UNIT_FOLDERS = ("/etc/systemd/system", "/usr/lib/systemd/system")
COMPONENTS = (*CONTROL_PLANE, "kubelet", "kube-proxy")


@cache
def _pod_schema() -> "schema.Schema":
    from kubette.apimachinery import schema

    found = schema.Schemas.load().for_gvk("", "v1", "Pod")
    assert found is not None
    return found


def parse(path: str, text: str) -> Manifest:
    """Parse a static pod's manifest without checking its fields."""
    try:
        document = go_yaml.load(text)
    except go_yaml.YamlError as error:
        return Manifest(path, error=str(error))
    if not isinstance(document, dict):
        return Manifest(path, error="it is not a mapping: a Pod is expected")
    problem = ""
    if document.get("kind") != "Pod" or document.get("apiVersion") != "v1":
        problem = f'expected a Pod of v1, got kind "{document.get("kind", "")}" of "{document.get("apiVersion", "")}"'
    return Manifest(path, cast(k8s.Pod, document), problem)


def read(path: str, text: str) -> Manifest:
    """Parse a static pod's manifest, and note its unknown fields."""
    from kubette.apimachinery import validation

    found = parse(path, text)
    if found.error or found.document is None:
        return found
    try:
        return dataclasses.replace(found, unknown=tuple(validation.unknown_fields(dict(found.document), _pod_schema())))
    except validation.DecodeError as error:
        return dataclasses.replace(found, error=str(error))


def commands(files: Mapping[str, File], running: Mapping[str, tuple[str, ...]]) -> dict[str, tuple[str, ...]]:
    """Return each component's command line, from its manifest or its unit file with the drop-ins' environment."""
    found = dict(running)
    for component in COMPONENTS:
        manifest = files.get(f"{MANIFESTS}/{component}.yaml")
        if manifest is not None:
            container = parse("", manifest.text).container
            words = [*(container.get("command") or []), *(container.get("args") or [])]
            found[component] = tuple(str(word) for word in words)
            continue
        paths = [f"{folder}/{component}.service" for folder in UNIT_FOLDERS]
        units = [files[path].text for path in paths if path in files]
        drop_ins = [file.text for path, file in sorted(files.items()) if f"/{component}.service.d/" in path]
        # The host does not see a package's unit, but a drop-in may replace its whole command line.
        line = _exec_start([*units[:1], *drop_ins])
        if units or line:
            found.setdefault(component, line)
    return found


def _exec_start(texts: list[str]) -> tuple[str, ...]:
    """Return the last ExecStart of a unit and its drop-ins; `$NAME` and `${NAME}` come from their Environment lines."""
    environment: dict[str, str] = {}
    line_of_start = ""
    for line in "\n".join(texts).replace("\\\n", " ").splitlines():
        key, _, value = line.strip().partition("=")
        if key == "Environment":
            name, _, content = value.strip().strip('"').partition("=")
            environment[name] = content
        elif key == "ExecStart" and value:
            line_of_start = value
    for name, content in environment.items():
        line_of_start = line_of_start.replace("${" + name + "}", content).replace("$" + name, content)
    return tuple(word.strip('"') for word in line_of_start.split())
