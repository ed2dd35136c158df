"""Surveys one machine from inside, where owners, symlinks and processes appear as its programs see them.

This module judges nothing, and no key leaves it.
"""

import base64
import contextlib
import grp
import hashlib
import io
import json
import os
import pwd
import re
import stat
from collections.abc import Iterable, Iterator
from dataclasses import asdict
from pathlib import Path
from typing import Any

from kubette.apimachinery.objects import Object
from kubette.cluster.access.calls import Programs
from kubette.component_base.configuration import config_file
from kubette.component_base.crypto.go_x509 import certificates
from kubette.machines.disk.outside_view import Disk
from kubette.program_options.definitions import command_lines
from kubette.stdx import mappings
from kubette.tools.audit import settings
from kubette.tools.audit.facts import API_SERVER, COMPONENTS, ETCD, KUBELET, File, Machine, Process

PKI_FOLDERS = ("/etc/kubernetes/pki", "/var/lib/kubernetes", "/etc/etcd")
ADMIN_KUBECONFIGS = ("/etc/kubernetes/admin.conf", "/etc/kubernetes/super-admin.conf", "/root/.kube/config")
_AUTHORITY_FLAGS = {ETCD: "trusted-ca-file", API_SERVER: "client-ca-file"}
_KEY_FLAGS = re.compile(r"(?!service-account-key-file).*(key-?file|-key)|encryption-provider-config")


def tell(name: str) -> int:
    """Print the facts that `read` parses. This runs on the machine itself."""
    print(json.dumps(asdict(_machine(name)), default=sorted))
    return 0


def read(output: str) -> Machine:
    """Read what a survey has printed. Raises ValueError."""
    told = json.loads(output.strip().rpartition("\n")[2])
    files_by_purpose = {}
    for purpose, files in told["files"].items():
        files_by_purpose[purpose] = tuple(File(**one) for one in files)
    return Machine(
        told["name"],
        {
            name: Process(**one | {"flags": frozenset(one["flags"]), "started_by": tuple(one["started_by"])})
            for name, one in told["processes"].items()
        },
        files_by_purpose,
        {name: frozenset(prints) for name, prints in told["authorities"].items()},
        {path: tuple(groups) for path, groups in told["admin_groups"].items()},
        told["secrets_provider"],
    )


def _machine(name: str) -> Machine:
    processes = {process.component: process for process in _processes()}
    pki = [str(path) for folder in PKI_FOLDERS for path in (Path(folder), *sorted(Path(folder).rglob("*")))]
    paths = {
        "cni": [str(path) for path in sorted(Path("/etc/cni/net.d").glob("*"))],
        "admin": list(ADMIN_KUBECONFIGS),
        "pki": pki,
        "keys": [path for path in pki if path.endswith(".key")],
    }
    for component, process in processes.items():
        paths["keys"] += [
            _outside(process, value) for flag, value in process.settings.items() if _KEY_FLAGS.fullmatch(flag)
        ]
        paths[f"{component} start"] = list(process.started_by)
        if process.started_by:  # A DaemonSet's pod does not read its files from the machine.
            paths[f"{component} config"] = [_outside(process, process.config_file)]
            paths[f"{component} kubeconfig"] = [_path(process, "kubeconfig")]
    if ETCD in processes:
        paths["etcd data"] = [_path(processes[ETCD], flag) for flag in ("data-dir", "wal-dir")]
    if KUBELET in processes:
        paths["kubelet authority"] = [_path(processes[KUBELET], "client-ca-file")]
    files = {purpose: tuple(_files(each)) for purpose, each in paths.items()}
    return Machine(
        name,
        processes,
        files,
        {
            component: _fingerprints(_path(processes[component], flag))
            for component, flag in _AUTHORITY_FLAGS.items()
            if component in processes
        },
        {file.path: _groups(file.path) for file in files["admin"]},
        _secrets_provider(_path(processes[API_SERVER], "encryption-provider-config"))
        if API_SERVER in processes
        else "",
    )


def _processes() -> Iterator[Process]:
    """Yield the components' processes, oldest last. Only the machine's network counts, not an etcd in a user's pod."""
    network = os.readlink("/proc/1/ns/net")
    for folder in sorted(Path("/proc").glob("[0-9]*"), key=lambda path: -int(path.name)):
        with contextlib.suppress(OSError):  # it has ended meanwhile
            words = _words(folder / "cmdline")
            # A process title that has overwritten the arguments is a single string.
            command = words[0].split() if len(words) == 1 else words
            if command and os.path.basename(command[0]) in COMPONENTS and os.readlink(folder / "ns/net") == network:
                yield _process(folder, command)


def _words(path: Path) -> list[str]:
    return [word for word in path.read_text(errors="replace").split("\0") if word]


def _process(folder: Path, command: list[str]) -> Process:
    component = os.path.basename(command[0])
    flags = command_lines.flags(command)
    environment = dict(word.partition("=")[::2] for word in _words(folder / "environ"))
    config = flags.get(
        settings.CONFIG_FLAGS.get(component, ""), environment.get("ETCD_CONFIG_FILE", "") if component == ETCD else ""
    )
    document = _document(f"{folder}/root/{config}") if config else None
    if component == KUBELET and flags.get("config-dir"):
        for drop_in in sorted(Path(flags["config-dir"]).rglob("*.conf")):
            document = mappings.merged(document or {}, _document(str(drop_in)))
    uid = re.findall(r"^Uid:\s+\d+\s+(\d+)", (folder / "status").read_text(), re.MULTILINE)[0]
    said = settings.effective(component, flags, environment, document)
    if component == API_SERVER:
        paths = [flags.get("authentication-config"), flags.get("authorization-config")]
        said |= settings.of_auth_files(*(_document(f"{folder}/root/{path}") if path else {} for path in paths))
    return Process(component, said, frozenset(flags), _user(int(uid)), _started_by(component), config)


def _started_by(component: str) -> tuple[str, ...]:
    if (definition := Disk(Path("/")).definition(component)).is_pod:
        return definition.files
    with contextlib.redirect_stdout(io.StringIO()) as shown:
        Programs().call(["systemctl", "show", f"{component}.service", "-p", "FragmentPath,DropInPaths"], silent=True)
    properties = dict(line.partition("=")[::2] for line in shown.getvalue().splitlines())
    paths = f"{properties.get('FragmentPath', '')} {properties.get('DropInPaths', '')}".split()
    return tuple(path for path in paths if os.path.isfile(path))  # a masked drop-in is /dev/null


def _path(process: Process, flag: str) -> str:
    return _outside(process, process.settings.get(flag, ""))


def _outside(process: Process, path: str) -> str:
    """Translate a path of a static pod into a path of its machine."""
    return Disk(Path("/")).definition(process.component).host_path(path) if process.is_static_pod else path


def _files(paths: Iterable[str]) -> Iterator[File]:
    for path in dict.fromkeys(os.path.realpath(one) for one in paths if one):
        with contextlib.suppress(OSError):
            found = os.stat(path)
            yield File(path, stat.S_IMODE(found.st_mode), _user(found.st_uid), _group(found.st_gid))


def _user(uid: int) -> str:
    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        return str(uid)


def _group(gid: int) -> str:
    try:
        return grp.getgrgid(gid).gr_name
    except KeyError:
        return str(gid)


def _document(path: str) -> Object:
    """Read a configuration file. An unreadable file gives an empty document, in which nothing is set."""
    try:
        document = config_file.read_document(path)
    except config_file.ConfigFileError:
        return {}
    return document if isinstance(document, dict) else {}


def _fingerprints(bundle: str) -> frozenset[str]:
    try:
        text = config_file.read_text(bundle)
    except config_file.ConfigFileError:
        return frozenset()
    return frozenset(hashlib.sha256(encoded).hexdigest() for encoded in certificates.encodings_in(text.encode()))


def _groups(kubeconfig: str) -> tuple[str, ...]:
    """Return the groups of the client certificates in a kubeconfig."""
    groups: list[str] = []
    for user in _entries(_document(kubeconfig), "users"):
        with contextlib.suppress(LookupError, TypeError, ValueError):
            certificate = certificates.parse_pem(base64.b64decode(user["user"]["client-certificate-data"]))[0]
            groups += certificate.subject.organizations
    return tuple(groups)


def _secrets_provider(path: str) -> str:
    for entry in _entries(_document(path), "resources"):
        if any(name in ("secrets", "*.", "*.*") for name in entry.get("resources") or ()):
            return next((name for provider in _entries(entry, "providers") for name in provider), "")
    return ""


def _entries(document: Object, key: str) -> list[dict[str, Any]]:
    entries = document.get(key)
    return [entry for entry in entries if isinstance(entry, dict)] if isinstance(entries, list) else []
