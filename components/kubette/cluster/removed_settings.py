"""Finds the settings on a cluster's machines that their release lacks, records them once, and gives their caveat.

`component_base/installation/accepted_settings.py` explains the record, and reads it for the components.
"""

import asyncio
import contextlib
import re
from collections.abc import Iterator, Sequence

from kubette.api import caveats
from kubette.client import events, rest
from kubette.cluster.progress import Progress
from kubette.component_base import version
from kubette.component_base.installation import accepted_settings, foreign_program
from kubette.component_base.installation.accepted_settings import Setting
from kubette.component_base.upstream import known_flags
from kubette.kubeadm import cluster_api
from kubette.machines import layout
from kubette.machines.disk.outside_view import Disk
from kubette.program_options.etcd import release_choice
from kubette.stdx import files

_EVENTS_TIMEOUT_S = 10.0
_KUBELET_CONFIG = "/var/lib/kubelet/config.yaml"
_IMAGE_TAG = re.compile(r"image:\s*[^\s@]*:(v?\d+\.\d+\.\d+)")

_Caveat = tuple[dict[str, str], str]  # An object's reference, and a message about it.


def review(cluster_dir: layout.Layout, progress: Progress, has_api: bool = True) -> None:
    """Give each machine its record if it has none, and warn of the recorded settings that are still in use."""
    cluster = cluster_dir.load()
    messages = {}
    for machine in cluster.machines:
        in_use = _accepted_in_use(Disk(cluster_dir.machine_root(machine.name)))
        if ours := sorted(each for each in in_use if each.program not in cluster.foreign_programs):
            messages[machine] = _message(ours)
    nodes = [({"kind": "Node", "name": each.node_name, "uid": each.node_name}, text) for each, text in messages.items()]
    give_caveats(cluster_dir, progress, nodes, has_api)


def give_caveats(
    cluster_dir: layout.Layout, progress: Progress, found: Sequence[_Caveat], has_api: bool = True
) -> None:
    """Warn of each message once, and record it as an event of its object."""
    for message in dict.fromkeys(message for _, message in found):
        progress.warn(message)
    if found and has_api:
        with contextlib.suppress(*rest.FAILURES, TimeoutError):  # The user has had the warning.
            asyncio.run(_record_caveats(cluster_dir, found))


def _accepted_in_use(disk: Disk) -> set[Setting]:
    record = accepted_settings.from_text(disk.text(str(accepted_settings.RECORD)))
    if record is not None:
        return record and record.intersection(_found(disk))
    found = set(_found(disk))
    with contextlib.suppress(OSError):  # Without its record the machine refuses nothing, and the next boot tries again.
        files.write_atomic(disk.path(str(accepted_settings.RECORD)), accepted_settings.to_text(found), 0o644)
    return found


def _found(disk: Disk) -> Iterator[Setting]:
    for program in foreign_program.COMPONENTS:
        text = _definition(disk, program)
        if not text:
            continue
        release = _release(disk, program, text)
        lacking = accepted_settings.lacking(program, release)
        if program != "etcd" and not _IMAGE_TAG.search(text):
            lacking -= known_flags.long_gone(program)  # A unit may always have these.
        for name in lacking:
            if _is_set(name, text):
                yield Setting(program, release, name)


def _definition(disk: Disk, program: str) -> str:
    """Return the text that starts a program, together with that of the files from which it takes settings."""
    definition = disk.definition(program)
    paths = [definition.flag("config-file")]
    if program == "kubelet":
        paths += [definition.flag("config") or _KUBELET_CONFIG, *disk.files_in(definition.flag("config-dir"), ".conf")]
    return f"{definition.text}\n{disk.settings(*paths)}".strip()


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
    if name[0].isupper():
        return name in text and re.search(rf"""\b{name}["']?[=:]\s*{value}""", text) is not None
    if name not in text.lower().replace("_", "-"):  # This spares most settings the compilation of a pattern.
        return False
    word = name.replace("-", "[-_]")
    forms = rf"""(?<![^\s"'=,\[])--?{word}|\bETCD_{word.upper()}|^{word}(?=:)"""
    end = rf"""[\s"':=]+(?:value:[\s"']*)?{value}""" if value else ""
    return re.search(rf"(?:{forms}){end}(?![\w-])", text, re.MULTILINE) is not None


def _message(settings: list[Setting]) -> str:
    names: dict[str, list[str]] = {}
    for program, release, name in settings:
        shown = f"feature gate {name}" if name[0].isupper() else f"--{name}"
        names.setdefault(f"{program} {release}", []).append(shown)
    facts = [f"{program} has no {' and no '.join(lacking)}" for program, lacking in names.items()]
    return f"the real {'; '.join(facts)}. kubette accepts that until the component is upgraded"


async def _record_caveats(cluster_dir: layout.Layout, found: Sequence[_Caveat]) -> None:
    async with asyncio.timeout(_EVENTS_TIMEOUT_S), cluster_api.connect(cluster_dir.kubeconfig) as api:
        recorder = events.CaveatRecorder(api, "kubette")
        for about, message in found:
            recorder.caveat(about, caveats.Reason.REMOVED_SETTING, message)
        await recorder.flush()
