"""The runtime's settings. Its paths are containerd's, so that a runbook's `ls /run/containerd` works."""

import shutil
import sys
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from kubette.component_base.installation import accepted_settings, interpreter, replacement
from kubette.component_base.node import init_client
from kubette.runtime.image import image_catalogue
from kubette.runtime.image.registries import Registries
from kubette.runtime.launch import launch_spec
from kubette.stdx import clock

RUNTIME_NAME = "containerd"
RUNTIME_VERSION = "2.1.4+kubette"  # the containerd release whose behaviour is followed, marked as ours
API_VERSION = "v1"
HANDLERS = ("", "runc", "test-handler")
MESSAGE_BYTES_MAX = 16 << 20
# The host's packages put the reference plugins here.
CNI_PROGRAMS_OF_HOST = (Path("/usr/lib/cni"), Path("/usr/libexec/cni"))


@dataclass(frozen=True, slots=True)
class Settings:
    """Holds the checked flags and config.toml."""

    address: str = "/run/containerd/containerd.sock"
    root: Path = Path("/var/lib/containerd")
    state: Path = Path("/run/containerd")
    init_socket: str = init_client.SOCKET_PATH
    cni_configuration: Path = Path("/etc/cni/net.d")
    cni_state: Path = Path("/var/lib/cni/networks")
    network_namespaces: Path = Path("/run/netns")
    cni_programs: tuple[Path, ...] = (Path("/opt/cni/bin"), *CNI_PROGRAMS_OF_HOST)
    has_default_cni: bool = True
    serves_cri: bool = True
    socket_owner: tuple[int, int] = (0, 0)
    request_bytes_max: int = MESSAGE_BYTES_MAX
    response_bytes_max: int = MESSAGE_BYTES_MAX
    oom_score: int = 0
    streaming_port: int = 0
    # A handler's value says why its pods cannot run. Those without one all run a pod in the same way.
    handlers: Mapping[str, str] = field(default_factory=lambda: dict.fromkeys(HANDLERS, ""))
    uses_systemd_cgroups: bool = True
    sandbox_image: str = ""  # It must be available, although the pause program is always ours.
    pod_sysctls: dict[str, str] = field(default_factory=launch_spec.POD_SYSCTLS.copy)
    has_cdi: bool = True
    cdi_directories: tuple[Path, ...] | None = None
    registries: Registries = field(default_factory=Registries)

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
    return [script] if Path(script).exists() else [sys.executable, "-I", "-m", "kubette.runtime.launcher"]


def interpreter_paths() -> list[str]:
    """Return the paths that a container needs to run our programs: Python, this package and the clock."""
    return [str(tree) for tree in (*interpreter.trees(), Path("/nix"), Path(clock.FOLDER)) if tree.exists()]


def machine_paths(image: image_catalogue.Image) -> list[str]:
    """Return the paths of the machine that a container of the catalogue sees."""
    if not image_catalogue.is_the_clusters_own(image):
        return interpreter_paths()
    for_components = (replacement.DIRECTORY, accepted_settings.DIRECTORY)
    return [*interpreter_paths(), *(str(path) for path in for_components if path.exists())]
