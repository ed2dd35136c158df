"""Sorts the configuration files of the inputs into the archives of nodes."""

import os
import posixpath
import re
from collections.abc import Iterable, Mapping
from pathlib import Path

from kubette.importer.reading.contents import Contents
from kubette.machines.disk.outside_view import Disk
from kubette.stdx import saved_text

# grep lists the files that hold no credential. kubeadm keeps copies of etcd's data in the directory tmp.
COMMAND = (
    "sudo grep -rLsiE 'PRIVATE KEY|(key-data|password|secret|token)\"?:' --exclude-dir=tmp "
    "--include=\\*.{conf,crt,env,json,service,yaml,yml} --include={hostname,kubelet} "
    "/etc/{hostname,kubernetes,default/kubelet,sysconfig/kubelet} /var/lib/kubelet/{config.yaml,kubeadm-flags.env} "
    "/{etc,usr/lib}/systemd/system/kubelet.service{,.d} | sudo tar czf $(hostname).tar.gz -T -"
)
_ROOTS = re.compile(r"(.*?)/(?:etc/(?:kubernetes|hostname|default|sysconfig|systemd)|var/lib/kubelet)(?:/|$)")
_SAVED_DIRECTORY = re.compile(r"(.*)/(?:manifests/kube-apiserver\.yaml|pki/ca\.crt)")


class Archive(Disk):
    """Some files of one node, by their paths there. `label` is the archive's name, or that of a directory in it."""

    def __init__(self, label: str, files: Mapping[str, bytes]) -> None:
        super().__init__(Path(os.devnull))
        self.label = label
        self.files = files

    def has(self, path: str) -> bool:
        return path in self.files

    def text(self, path: str) -> str:
        return saved_text.decode_leniently(self.files.get(path, b""))

    def files_in(self, directory: str, suffix: str) -> list[str]:
        inside = [path.removeprefix(f"{directory}/") for path in self.files if path.startswith(f"{directory}/")]
        names = {path.partition("/")[0] for path in inside}
        return [f"{directory}/{name}" for name in sorted(names) if name.endswith(suffix)]


def sort(contents: Contents) -> tuple[list[Archive], dict[str, bytes]]:
    """Return the archives, and by their names the files that are in none. An input may have a directory per node."""
    archives = []
    loose: dict[str, bytes] = {}
    for position, source in enumerate(contents.sources):
        files = {
            posixpath.normpath(f"/{one.path}"): one.data for one in contents.configuration if one.source == position
        }
        for root, place in _roots(files).items():
            inside = [path for path in files if path.startswith(f"{root}/")]
            moved = {place + path.removeprefix(root): files.pop(path) for path in inside}
            archives.append(Archive(f"{posixpath.basename(source.path.rstrip('/'))}{root}", moved))
        loose |= {posixpath.basename(path): data for path, data in files.items()}
    return archives, loose


def _roots(paths: Iterable[str]) -> dict[str, str]:
    """Map each directory that stands for one of a node to that one: its root, or else its /etc/kubernetes."""
    roots = {}
    for path in paths:
        if found := _ROOTS.match(path):
            roots[found[1]] = ""
        elif found := _SAVED_DIRECTORY.fullmatch(path):
            roots[found[1]] = "/etc/kubernetes"
    return dict(sorted(roots.items(), reverse=True))  # An inner directory takes its files first.
