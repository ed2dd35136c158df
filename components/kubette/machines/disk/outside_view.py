"""Reads a machine's files from the host, whether the machine runs or not. The user may have done anything to them."""

import os
import re
import stat
from pathlib import Path

from kubette.machines import spec
from kubette.oci import layers
from kubette.stdx import saved_text

FILE_BYTES_MAX = 1 << 20
MANIFESTS = "/etc/kubernetes/manifests"
_UNITS = "/etc/systemd/system"
_COMMENT = re.compile(r"^\s*#.*$", re.MULTILINE)


class Disk:
    """All paths are absolute paths on the machine, and symbolic links are resolved within it."""

    def __init__(self, root: Path) -> None:
        self._root = str(root).rstrip("/")

    def path(self, path: str) -> Path:
        """Return a path as the host sees it. Raises OSError for a loop of links."""
        return Path(layers.inside(self._root, path))

    def has(self, path: str) -> bool:
        try:
            return self.path(path).exists()
        except OSError:
            return False

    def text(self, path: str) -> str:
        """Return a file's text, or nothing if it cannot be read. A named pipe in its place must not block us."""
        try:
            with open(os.open(self.path(path), os.O_RDONLY | os.O_NONBLOCK), "rb") as file:
                is_file = stat.S_ISREG(os.fstat(file.fileno()).st_mode)
                return saved_text.decode_leniently(file.read(FILE_BYTES_MAX)) if is_file else ""
        except OSError:
            return ""

    def settings(self, *paths: str) -> str:
        """Return the text of these files without their comments."""
        return _COMMENT.sub("", "\n".join(map(self.text, paths))).strip()

    def definition(self, component: str) -> str:
        """Return the text that starts a component: its static pod's manifest, or its unit with the drop-ins."""
        for directory in (MANIFESTS, spec.MANIFESTS_ASIDE):
            if manifest := self.settings(f"{directory}/{component}.yaml"):
                return manifest
        unit = f"{_UNITS}/{component}.service"
        return self.settings(unit, *self.drop_ins(component)) if self.has(unit) else ""

    def drop_ins(self, component: str) -> list[str]:
        directory = f"{_UNITS}/{component}.service.d"
        try:
            names = os.listdir(self.path(directory))
        except OSError:
            return []
        return [f"{directory}/{name}" for name in sorted(names) if name.endswith(".conf")]

    def kubelet_flags(self) -> str:
        """Return the text of the files from which the kubelet gets its flags. Later ones override earlier ones."""
        units = (f"{_UNITS}/kubelet.service", *self.drop_ins("kubelet"))
        return self.settings(*units, "/var/lib/kubelet/kubeadm-flags.env", "/etc/default/kubelet")


def flag(text: str, name: str) -> str:
    """Return a flag's last value in a manifest, a unit or an environment file, or nothing.

    The text is searched and not parsed. That is quick enough for every command, and it works for a broken file too.
    """
    values = re.findall(rf"""--{re.escape(name)}(?:=| +)["']?([^\s"'\]]+(?:\][^\s"'\]]+)*)""", text)
    return values[-1].rstrip(",") if values else ""
