"""The runtime's settings. Its paths are containerd's, so that a runbook's `ls /run/containerd` works."""

import shutil
import sys
from dataclasses import dataclass
from pathlib import Path

from kubette.component_base.installation import interpreter, replacement
from kubette.component_base.node import init_client
from kubette.runtime.image import image_catalogue
from kubette.stdx import clock

RUNTIME_NAME = "containerd"
RUNTIME_VERSION = "2.1.4+kubette"  # the containerd release whose behaviour is followed, marked as ours
API_VERSION = "v1"


@dataclass(frozen=True, slots=True)
class Settings:
    """The validated command line."""

    address: str = "/run/containerd/containerd.sock"
    root: Path = Path("/var/lib/containerd")
    state: Path = Path("/run/containerd")
    init_socket: str = init_client.SOCKET_PATH
    cni_configuration: Path = Path("/etc/cni/net.d")
    cni_state: Path = Path("/var/lib/cni/networks")
    network_namespaces: Path = Path("/run/netns")
    # The machine's own directory, and those where the host's packages put the reference plugins.
    cni_programs: tuple[Path, ...] = (Path("/opt/cni/bin"), Path("/usr/lib/cni"), Path("/usr/libexec/cni"))
    has_default_cni: bool = True

    @property
    def cri_root(self) -> Path:
        return self.root / "io.containerd.grpc.v1.cri"

    @property
    def cri_state(self) -> Path:
        return self.state / "io.containerd.grpc.v1.cri"

    @property
    def tasks(self) -> Path:
        return self.state / "io.containerd.runtime.v2.task" / "k8s.io"

    @property
    def layers(self) -> Path:
        return self.root / "io.containerd.snapshotter.v1.overlayfs" / "snapshots"

    def task(self, container_id: str) -> Path:
        """Return a container's bundle: its specification, pid and mount point."""
        return self.tasks / container_id

    def agent_socket(self, container_id: str) -> Path:
        """Return a path beside containerd's shim sockets, because the bundle's path is too long for a socket."""
        return self.state / "s" / container_id[:32]

    def layer(self, container_id: str) -> Path:
        """Return a container's writable layer."""
        return self.layers / container_id


def launcher_command() -> list[str]:
    """Return the command for the launcher. It names the script, which init can start warm."""
    script = shutil.which("kubette-runc") or str(Path(sys.executable).with_name("kubette-runc"))
    return [script] if Path(script).exists() else [sys.executable, "-m", "kubette.runtime.launcher"]


def interpreter_paths() -> list[str]:
    """Return the paths that a container needs to run our programs: Python, this package and the clock."""
    return [str(tree) for tree in (*interpreter.trees(), Path("/nix"), Path(clock.FOLDER)) if tree.exists()]


def machine_paths(image: image_catalogue.Image) -> list[str]:
    """Return the paths of the machine that a container of the catalogue sees."""
    is_replaceable = image_catalogue.is_the_clusters_own(image) and replacement.DIRECTORY.exists()
    return [*interpreter_paths(), *([str(replacement.DIRECTORY)] if is_replaceable else [])]
