"""Reads a machine's files from the host, whether the machine runs or not. The user may have done anything to them."""

import functools
import os
import re
from pathlib import Path

from kubette.machines import spec
from kubette.oci import layers
from kubette.stdx import saved_text

FILE_BYTES_MAX = 1 << 20
MANIFESTS = "/etc/kubernetes/manifests"
_UNITS = "/etc/systemd/system"
_COMMENT = re.compile(r"^[ \t]*#.*$", re.MULTILINE)


class Disk:
    """A machine's disk. All paths are absolute paths on the machine, and symbolic links are resolved within it.

    It remembers which paths are links, because every command reads many files. So make a new one for each look.
    """

    def __init__(self, root: Path) -> None:
        self._root = str(root).rstrip("/")
        self._link_at = functools.cache(functools.partial(_link_at, self._root))

    def path(self, path: str) -> Path:
        """Return a path as the host sees it. Raises OSError for a loop of links."""
        return Path(self._resolved(path))

    def has(self, path: str) -> bool:
        try:
            return os.access(self._resolved(path), os.F_OK)
        except OSError:
            return False

    def text(self, path: str) -> str:
        """Return a file's text, or nothing if it cannot be read. A named pipe in its place must not block us."""
        try:
            fd = os.open(self._resolved(path), os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
        except OSError:
            return ""
        try:
            size = os.fstat(fd).st_size  # Pipes and devices have none.
            return saved_text.decode_leniently(os.read(fd, min(size, FILE_BYTES_MAX)))
        except OSError:
            return ""
        finally:
            os.close(fd)

    def _resolved(self, path: str) -> str:
        return self._root + layers.resolve(path, self._link_at)

    def settings(self, *paths: str) -> str:
        """Return the text of these files without their comments."""
        text = "\n".join(map(self.text, paths))
        return (_COMMENT.sub("", text) if "#" in text else text).strip()

    def definition(self, component: str) -> str:
        """Return the text that starts a component: its static pod's manifest, or its unit with the drop-ins."""
        for directory in (MANIFESTS, spec.MANIFESTS_ASIDE):
            if manifest := self.settings(f"{directory}/{component}.yaml"):
                return manifest
        unit = f"{_UNITS}/{component}.service"
        return self.settings(unit, *self.drop_ins(component)) if self.has(unit) else ""

    def drop_ins(self, component: str) -> list[str]:
        return self.files_in(f"{_UNITS}/{component}.service.d", ".conf")

    def files_in(self, directory: str, suffix: str) -> list[str]:
        try:
            names = os.listdir(self._resolved(directory))
        except OSError:
            return []
        return [f"{directory}/{name}" for name in sorted(names) if name.endswith(suffix)]

    def kubelet_flags(self) -> str:
        """Return the text of the files from which the kubelet gets its flags. Later ones override earlier ones."""
        units = (f"{_UNITS}/kubelet.service", *self.drop_ins("kubelet"))
        return self.settings(*units, "/var/lib/kubelet/kubeadm-flags.env", "/etc/default/kubelet")


def _link_at(root: str, path: str) -> str | None:
    try:
        return os.readlink(root + path)
    except (OSError, ValueError):
        return None


def flag(text: str, name: str) -> str:
    """Return a flag's last value in a manifest, a unit or an environment file, or nothing.

    The text is searched and not parsed. That is quick enough for every command, and it works for a broken file too.
    """
    values = re.findall(rf"""--{re.escape(name)}(?:=| +)["']?([^\s"'\]]+(?:\][^\s"'\]]+)*)""", text)
    return values[-1].rstrip(",") if values else ""
