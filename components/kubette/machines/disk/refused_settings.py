"""Finds the settings on a machine's disk that upstream's programs refuse and earlier kubettes accepted.

`component_base/installation/accepted_settings.py` explains their record, and reads it for the components.
"""

import re
from collections.abc import Iterator
from typing import Any

from kubette.component_base import version
from kubette.component_base.installation import foreign_program
from kubette.component_base.installation.accepted_settings import TOLERABLE_PROBLEMS, Setting
from kubette.component_base.upstream import known_flags
from kubette.machines.disk.outside_view import Disk
from kubette.program_options import refusals
from kubette.program_options.definitions.definition import Definition
from kubette.program_options.etcd import release_choice
from kubette.stdx import control_groups, go_yaml, mappings

_KUBELET_CONFIG = "/var/lib/kubelet/config.yaml"
_PODS = "/var/lib/kubelet/pods"
_PROXY_CONFIG_OF_POD = "volumes/kubernetes.io~configmap/kube-proxy/config.conf"
_IMAGE_TAG = re.compile(r"image:\s*[^\s@]*:(v?\d+\.\d+\.\d+)")


def find(disk: Disk, cluster_release: str) -> dict[Setting, list[str]]:
    """Return what the machine's record would need, each with the errors of upstream's program."""
    found: dict[Setting, list[str]] = {}
    for program in foreign_program.COMPONENTS:
        definition = disk.definition(program)
        paths = _configuration_files(disk, program, definition)
        text = f"{definition.text}\n{disk.settings(*paths)}".strip()
        if not text:
            continue
        # kubeadm's kube-proxy is a DaemonSet, so the disk does not have its image's tag.
        release = _release(disk, program, text) if definition or program == "kubelet" else cluster_release
        if not foreign_program.release_of(release):
            continue
        for name in _removed_flags(program, release, text, definition.is_pod):
            found[Setting(program, release, name)] = [f"unknown flag: --{name}"]
        if problems := _tolerable_problems(disk, program, release, definition, paths):
            found[Setting(program, release, TOLERABLE_PROBLEMS)] = problems
    return found


def _configuration_files(disk: Disk, program: str, definition: Definition) -> list[str]:
    """Return the files from which a program takes settings. Later ones override earlier ones."""
    match program:
        case "etcd":
            return [definition.flag("config-file")]
        case "kubelet":
            drop_ins = disk.files_in(definition.flag("config-dir"), ".conf")
            return [definition.flag("config") or _KUBELET_CONFIG, *drop_ins]
        case "kube-proxy":
            return [definition.flag("config"), *(f"{pod}/{_PROXY_CONFIG_OF_POD}" for pod in disk.files_in(_PODS, ""))]
    return []


def _removed_flags(program: str, release: str, text: str, is_pod: bool) -> Iterator[str]:
    lacking = known_flags.lacking(program, foreign_program.release_of(release))
    if program != "etcd" and not is_pod:
        lacking -= known_flags.long_gone(program)  # A unit may always have these.
    return (name for name in lacking if _is_set(name, text))


def _tolerable_problems(disk: Disk, program: str, release: str, definition: Definition, paths: list[str]) -> list[str]:
    document: dict[str, Any] = {}
    for path in paths:
        document = mappings.merged(document, _document_in(disk.text(path)))
    start = refusals.Start(
        program,
        release,
        definition.command[1:],
        document,
        read=lambda path: disk.text(definition.host_path(path)).encode(),
        is_unit=not definition.is_pod,
        has_cgroup_v1=control_groups.is_v1(),
    )
    return refusals.of(start).tolerable_problems


def _document_in(text: str) -> dict[str, Any]:
    try:
        document = go_yaml.load(text)
    except go_yaml.YamlError:
        return {}
    return document if isinstance(document, dict) else {}


def _release(disk: Disk, program: str, definition: str) -> str:
    if program != "kubelet" and (tag := _IMAGE_TAG.search(definition)):
        return tag[1]
    if program != "etcd":
        installed = [disk.text(f"{version.RELEASES_DIRECTORY}/{name}").strip() for name in (program, "default")]
        return installed[0] or installed[1]
    variables = dict(re.findall(r"(\w+)=([\w.-]+)", definition.replace("Environment=", "")))
    return release_choice.server_version(variables, disk.text(version.ETCD_RELEASE_FILE))


def _is_set(setting: str, text: str) -> bool:
    """Return whether the text has a setting as a flag, as etcd's variable, or as a field of a file."""
    name, _, value = setting.partition("=")
    if name[0].isupper():  # This is one of etcd's gates.
        return f"{name}=" in text
    if name not in text.lower().replace("_", "-"):  # This spares most settings the compilation of a pattern.
        return False
    word = name.replace("-", "[-_]")
    forms = rf"""(?<![^\s"'=,\[])--?{word}|\bETCD_{word.upper()}|^{word}(?=:)"""
    end = rf"""[\s"':=]+(?:value:[\s"']*)?{value}""" if value else ""
    return re.search(rf"(?:{forms}){end}(?![\w-])", text, re.MULTILINE) is not None
