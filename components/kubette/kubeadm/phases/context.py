"""Holds the state that the phases of one run share."""

import contextlib
from collections.abc import Awaitable, Callable, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import TypeVar

from kubette.client.rest import FAILURES
from kubette.kubeadm import cluster_api
from kubette.kubeadm.certificates.kubeconfigs import Kubeconfig
from kubette.kubeadm.configuration import component_defaults, config, feature_gates, kubelet_config, timeouts
from kubette.kubeadm.configuration.config import Cluster, Local
from kubette.kubeadm.configuration.joining import Discovery
from kubette.kubeadm.configuration.parts import BootstrapToken
from kubette.kubeadm.configuration.patches import Patch, Patches
from kubette.stdx import files, go_yaml

T = TypeVar("T")


class PhaseError(Exception):
    """A phase has failed. `findings` are preflight's, which newer releases print before the error.

    Without `named`, the message omits the phase, because an upgrade before v1.32 had no phases. It then begins with
    `lead`.
    """

    def __init__(self, phase: str, reason: str, findings: str = "", named: bool = True, lead: str = "") -> None:
        prefix = f"error execution phase {phase}: " if named else lead
        super().__init__(f"{prefix}{findings or reason}")
        self.phase = phase
        self.reason = reason
        self.findings = findings
        self.short = f"{prefix}{reason}"


@contextlib.contextmanager
def subphase(path: str, lead: str = "") -> Iterator[None]:
    """Turn an expected error into a PhaseError with the whole path of its phase, such as `certs/apiserver`."""
    try:
        yield
    except BrokenPipeError:
        raise
    except (*FAILURES, config.ConfigError, OSError) as error:
        raise PhaseError(path, f"{lead}{error}") from error


@dataclass(slots=True)
class Context:
    """One run of kubeadm on this machine."""

    cluster: Cluster
    local: Local
    say: Callable[[str], None]
    token: str = ""
    token_ttl_s: float = config.DEFAULT_TOKEN_TTL_S
    upload_certs: bool = False
    certificate_key: str = ""
    skip_token_print: bool = False
    skip_certificate_key_print: bool = False
    control_plane: bool = True
    kubeconfig: Path | None = None  # Replaces admin.conf for writes to the cluster.
    kubeconfig_dir: Path | None = None  # where new kubeconfig files go, if not to the default directory
    ca_certificate: Path = Path(config.PKI_DIR) / "ca.crt"  # where a joining worker keeps it
    dry_run: bool = False  # show what would be written
    dry_run_directory: Path | None = None  # where a dry run of init or join puts its files
    timeouts: dict[str, float] = field(default_factory=timeouts.seconds)
    patches: Patches = field(default_factory=Patches)
    # The tokens from --config. init prints the first.
    bootstrap_tokens: list[BootstrapToken] = field(default_factory=list)
    discovery: Discovery | None = None  # for a machine that joins
    # For join, this is the cluster's configuration. For init, it has the overrides from --config.
    kubelet_configuration: dict[str, object] = field(default_factory=dict)
    proxy_configuration: dict[str, object] = field(default_factory=dict)
    # What discovery found: a kubeconfig with the rights of the bootstrap token (or of the discovery file).
    bootstrap: Kubeconfig = field(default_factory=lambda: Kubeconfig())

    def kubelet_document(self) -> dict[str, object]:
        """Return the KubeletConfiguration of the cluster's machines."""
        defaults = kubelet_config.kubelet_configuration(self.cluster)
        # Upstream cannot tell `false` from a missing field here, so only a patch can turn the rotation off.
        return component_defaults.filled(defaults, self.kubelet_configuration) | {"rotateCertificates": True}

    def machines_kubelet_document(self) -> dict[str, object]:
        """Return the KubeletConfiguration with this machine's own settings and patches."""
        found = self.patches.apply("kubeletconfiguration", self.kubelet_document(), self.say)
        if not self.has_instance_config:
            return found
        # Upstream applies the machine's own file as one more patch, so it wins over the user's patches.
        own = Patch("kubeletconfiguration", "strategic", kubelet_config.instance(self.local))
        return Patches([own]).apply(own.target, found, self.say)

    @property
    def has_instance_config(self) -> bool:
        """Return whether this release keeps the runtime's socket in a file, and not in the kubelet's flags."""
        return self.cluster.has_feature(feature_gates.LOCAL_SOCKET)

    @property
    def shown_certificate_key(self) -> str:
        return "<value withheld>" if self.skip_certificate_key_print else self.certificate_key

    @property
    def pki(self) -> Path:
        return self.dry_run_directory or Path(self.cluster.certificates_dir)

    @property
    def kubernetes_dir(self) -> Path:
        return self.dry_run_directory or Path(config.KUBERNETES_DIR)

    @property
    def manifests_dir(self) -> Path:
        return self.dry_run_directory or Path(config.MANIFESTS_DIR)

    @property
    def kubelet_dir(self) -> Path:
        return self.dry_run_directory or Path(config.KUBELET_DIR)

    @property
    def told(self) -> Callable[[str], None] | None:
        """Return the function that prints a dry run's writes, for `cluster_api.connect`."""
        return self.say if self.dry_run else None

    async def retried(self, work: Callable[[], Awaitable[T]]) -> T:
        """Retry calls to the API until `timeouts.kubernetesAPICall` is over. Raises the last error."""
        return await cluster_api.retried(work, self.timeouts["kubernetesAPICall"])

    @property
    def admin_conf(self) -> Path:
        return self.kubeconfig or self.kubernetes_dir / "admin.conf"

    @property
    def super_admin_conf(self) -> Path:
        return self.kubernetes_dir / "super-admin.conf"


def write_yaml(path: Path, document: Mapping[str, object], mode: int = 0o600) -> None:
    """Write one YAML document, whole or not at all."""
    path.parent.mkdir(parents=True, exist_ok=True)
    files.write_atomic(path, go_yaml.dump(document), mode=mode, durable=True)
