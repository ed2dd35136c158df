"""Reads a machine's files from the host, whether the machine runs or not. The user may have done anything to them."""

import functools
import os
import re
from collections.abc import Iterable
from pathlib import Path

from kubette.component_base.installation import shipped_files
from kubette.machines import attachments, spec
from kubette.oci import layers
from kubette.program_options.definitions import command_lines, static_pods
from kubette.program_options.definitions.definition import Definition
from kubette.program_options.definitions.static_pods import MANIFESTS, StaticPod
from kubette.stdx import saved_text

FILE_BYTES_MAX = 1 << 20
_UNITS = ("/usr/lib/systemd/system", "/etc/systemd/system")  # The later one overrides.
_ENVIRONMENT_FILE = re.compile(r"EnvironmentFile *= *-?(/.*\S)")


class Disk:
    """A machine's disk. All paths are absolute paths on the machine, and symbolic links are resolved within it.

    It remembers links and manifests, because every command reads many files. So make a new one for each look.
    """

    def __init__(self, root: Path, mounts: Iterable[attachments.Mount] = ()) -> None:
        self._root = str(root).rstrip("/")
        self._points = {mount.machine_path.rstrip("/"): mount.host_path for mount in mounts}
        self._mounts = sorted(self._points.items(), reverse=True)  # An inner mount hides the outer one.
        self._link_at = functools.cache(self._read_link)
        self._pods_in = functools.cache(self._read_pods)
        self._units_in = functools.cache(functools.partial(self.files_in, suffix=""))

    @classmethod
    def of_saved(cls, directory: Path) -> "Disk":
        """Return a disk that has only a saved `/etc/kubernetes`."""
        return cls(Path(os.devnull), [attachments.Mount(str(directory), "/etc/kubernetes")])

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

    def real_path(self, path: str) -> str:
        """Return a path of the machine without links. Raises OSError for a loop of them."""
        return layers.resolve(path, self._link_at) or "/"

    def _resolved(self, path: str) -> str:
        return self._on_host(self.real_path(path))

    def _on_host(self, path: str) -> str:
        for point, source in self._mounts:
            if f"{path}/".startswith(f"{point}/"):
                return source + path.removeprefix(point)
        return self._root + path

    def _read_link(self, path: str) -> str | None:
        if path in self._points:  # The machine sees what a link of the host leads to.
            return None
        try:
            return os.readlink(self._on_host(path))
        except (OSError, ValueError):
            return None

    def settings(self, *paths: str) -> str:
        """Return the text of these files without their comments."""
        return static_pods.without_comments("\n".join(map(self.text, paths))).strip()

    def definition(self, component: str) -> Definition:
        """Return what starts a component: its static pod, even if a restore has put that aside, or else its unit."""
        for directory in (MANIFESTS, spec.MANIFESTS_ASIDE):
            if pods := static_pods.starting(component, self._pods_in(directory)):
                files = [pod.files[0] for pod in pods]
                return StaticPod(files, self.text(files[-1])) if len(pods) > 1 else pods[0]
        if not (texts := self._unit_texts(component)):
            return Definition()
        from kubette.program_options.definitions import units

        return units.read(texts, self.text)

    def kubelet_flag(self, name: str) -> str:
        """Return a flag that few kubelets have. Every command asks, so the unit is parsed only if a file names it."""
        text = "\n".join(self._unit_texts("kubelet").values())
        text += self.settings(*_ENVIRONMENT_FILE.findall(text))
        return self.definition("kubelet").flag(name) if name in text.replace("_", "-") else ""

    def etcd_settings(self) -> dict[str, str]:
        """Return etcd's settings by the names of its flags, wherever they are given."""
        etcd = self.definition("etcd")
        settings = command_lines.of_etcd_variables(etcd.environment) | etcd.flags
        if not settings.get("config-file"):
            return settings
        from kubette.stdx import go_yaml

        try:
            return command_lines.of_etcd_file(go_yaml.load(self.text(etcd.host_path(settings["config-file"]))))
        except go_yaml.YamlError:
            return {}

    def etcd_directories(self) -> tuple[str, str]:
        """Return where the machine has etcd's database and its log. Either is empty if the machine does not have it."""
        settings = self.etcd_settings()
        member = f"{settings['data-dir']}/member" if settings.get("data-dir") else "."
        inside = (f"{member}/snap", settings.get("wal-dir") or f"{member}/wal")
        etcd = self.definition("etcd")
        database, log = ((etcd.on_machine(path) or "") if path.startswith("/") else "" for path in inside)
        return database, log

    def _read_pods(self, directory: str) -> list[StaticPod]:
        texts = {path: self.text(path) for path in self.files_in(directory, "") if "/." not in path}
        return [StaticPod([path], text) for path, text in texts.items() if text.strip()]

    def _unit_texts(self, component: str) -> dict[str, str]:
        """Return the texts of a component's unit and its drop-ins by their paths, in the order in which they apply."""
        name = f"{component}.service"
        texts = {}
        drop_ins: dict[str, str] = {}
        if component == "kubelet":  # Only the running machine has the files of its package.
            texts = {"": _packaged_kubelet()}
        for directory in _UNITS:
            if f"{directory}/{name}" in self._units_in(directory):
                texts = {f"{directory}/{name}": self.text(f"{directory}/{name}")}
            if f"{directory}/{name}.d" in self._units_in(directory):
                drop_ins |= {os.path.basename(path): path for path in self.files_in(f"{directory}/{name}.d", ".conf")}
        return texts | {path: self.text(path) for _, path in sorted(drop_ins.items())}

    def files_in(self, directory: str, suffix: str) -> list[str]:
        try:
            names = os.listdir(self._resolved(directory))
        except (OSError, ValueError):
            return []
        return [f"{directory}/{name}" for name in sorted(names) if name.endswith(suffix)]


@functools.cache
def _packaged_kubelet() -> str:
    return (shipped_files.UNITS / "kubelet.service.d/10-kubeadm.conf").read_text()
