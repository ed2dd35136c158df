"""Pure: what kubeadm was asked to build, validated once.

`Cluster` is upstream's ClusterConfiguration, `Local` the part of InitConfiguration/JoinConfiguration that is about this
machine.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from kubette.api import changes, releases
from kubette.apimachinery import k8s
from kubette.kubeadm.configuration import feature_gates, schemas, validation
from kubette.kubeadm.configuration.parts import ExternalEtcd, HostPathMount
from kubette.kubeadm.control_plane import images
from kubette.stdx import go_addresses, ip_family
from kubette.stdx.mappings import get_in

_SERVICE_SUBNET = "10.96.0.0/12"
API_PORT = 6443
KUBERNETES_DIR = "/etc/kubernetes"
PKI_DIR = "/etc/kubernetes/pki"
MANIFESTS_DIR = "/etc/kubernetes/manifests"
ETCD_DATA_DIR = "/var/lib/etcd"
KUBELET_DIR = "/var/lib/kubelet"
CRI_SOCKET = "unix:///var/run/containerd/containerd.sock"  # where upstream looks; /var/run is /run
ML_DSA_ALGORITHMS = ("ML-DSA-44", "ML-DSA-65", "ML-DSA-87")
# The first is the default.
ENCRYPTION_ALGORITHMS = ("RSA-2048", "RSA-3072", "RSA-4096", "ECDSA-P256", "ECDSA-P384", *ML_DSA_ALGORITHMS)
HAS_ML_DSA = changes.Change(38)
_MIGRATES_TO_CONFIGURED_DNS = changes.Change(38)  # Before, `dns.imageTag` only changed the Deployment.
_LATER_ALGORITHMS = {"ECDSA-P384": changes.HAS_ECDSA_P384, **dict.fromkeys(ML_DSA_ALGORITHMS, HAS_ML_DSA)}
DEFAULT_TOKEN_TTL_S = 24 * 3600.0
ADDON_SECTIONS = {"coredns": "dns", "kube-proxy": "proxy"}  # each add-on's phase, and its key in the configuration
CONTROL_PLANE_TAINT = {"effect": "NoSchedule", "key": "node-role.kubernetes.io/control-plane"}

_TOKEN = re.compile(r"([a-z0-9]{6})\.([a-z0-9]{16})")
_CA_HASH = re.compile(r"sha256:[0-9a-fA-F]{64}")


class ConfigError(Exception):
    """The request cannot be carried out; the text is what kubeadm prints."""


Arguments = tuple[tuple[str, str], ...]
"""Flags by name and value; one that is given several times is passed on as often."""


def arguments(listed: Iterable[Mapping[str, str]] | None) -> Arguments:
    """Return a list of `extraArgs` as pairs of name and value."""
    return tuple((each["name"], each["value"]) for each in listed or ())


def command_flags(defaults: Mapping[str, str], extra: Arguments = (), keeps_order: bool = False) -> list[str]:
    """Return the sorted flags of a command line. An extra flag replaces the default of its name.

    With `keeps_order`, the extra flags come last and are not sorted.
    """
    named = {name for name, _ in extra}
    flags = sorted((name, value) for name, value in defaults.items() if name not in named)
    flags += extra
    return [f"--{name}={value}" for name, value in (flags if keeps_order else sorted(flags))]


def encryption_algorithms(minor: int) -> list[str]:
    lacking = [name for name, change in _LATER_ALGORITHMS.items() if not change.is_in(minor)]
    return [name for name in ENCRYPTION_ALGORITHMS if name not in lacking]


def refuse(problems: Iterable[str]) -> None:
    """Raise one ConfigError that lists all the problems, if there are any."""
    found = list(dict.fromkeys(problems))
    if found:
        raise ConfigError(found[0] if len(found) == 1 else f"[{', '.join(found)}]")


@dataclass(frozen=True, slots=True)
class Cluster:
    """The settings that all machines share. They are stored in the ConfigMap `kubeadm-config`."""

    kubernetes_version: str
    cluster_name: str = "kubernetes"
    control_plane_endpoint: str = ""
    pod_subnet: str = ""
    service_subnet: str = _SERVICE_SUBNET
    dns_domain: str = "cluster.local"
    image_repository: str = images.REPOSITORY
    api_server_cert_sans: tuple[str, ...] = ()
    certificates_dir: str = PKI_DIR
    ca_validity: str = "87600h0m0s"
    certificate_validity: str = "8760h0m0s"
    encryption_algorithm: str = ENCRYPTION_ALGORITHMS[0]
    feature_gates: Mapping[str, bool] = field(default_factory=dict)
    # The settings of an external etcd (`etcd.external`): endpoints, caFile, certFile and keyFile.
    etcd_external: ExternalEtcd = field(default_factory=lambda: ExternalEtcd())
    # The components' sections of --config, in v1beta4's form: apiServer, controllerManager, scheduler, etcd (the local
    # one), dns, proxy.
    components: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    # The kubeadm that has read these settings, if it may be of another release. This is not stored.
    kubeadm_version: str = field(default="", compare=False)

    @property
    def kubeadm(self) -> releases.Release:
        """Return kubeadm's own release. It decides what is valid and what is written, also for an older cluster."""
        return releases.parse(self.kubeadm_version or self.kubernetes_version)

    def has_feature(self, gate: str) -> bool:
        return feature_gates.is_on(gate, self.feature_gates, self.kubeadm.minor)

    def command_flags(self, defaults: Mapping[str, str], extra: Arguments) -> list[str]:
        """Return the flags of a command line in the order of this kubeadm."""
        return command_flags(defaults, extra, changes.ORDERED_EXTRA_ARGS.is_in(self.kubeadm))

    def extra_args(self, component: str) -> Arguments:
        """Return the user's flags for a component, which override ours."""
        return arguments(self.components.get(component, {}).get("extraArgs"))

    def extra_volumes(self, component: str) -> list[HostPathMount]:
        return list(self.components.get(component, {}).get("extraVolumes") or ())

    def extra_envs(self, component: str) -> list[k8s.EnvVar]:
        return sorted(self.components.get(component, {}).get("extraEnvs") or (), key=lambda one: str(one["name"]))

    @property
    def key_algorithm(self) -> str:
        return "ECDSA-P256" if self.feature_gates.get(feature_gates.ECDSA) else self.encryption_algorithm

    @property
    def has_local_kubelets(self) -> bool:
        """Return whether a control plane's kubelet uses its own API server. The balancer may lead to an older one."""
        return self.has_feature(feature_gates.LOCAL_KUBELET)

    @property
    def is_rootless(self) -> bool:
        """Return whether the static Pods of the control plane run as users of their own."""
        return bool(self.feature_gates.get(feature_gates.ROOTLESS))

    @property
    def etcd_data_dir(self) -> str:
        return str(self.components.get("etcd", {}).get("dataDir") or ETCD_DATA_DIR)

    def image_of(self, component: str) -> tuple[str, str]:
        """Return the configured repository and tag of `etcd` or `dns`. Each is empty if it is not set."""
        wanted = self.components.get(component, {})
        return str(wanted.get("imageRepository") or ""), str(wanted.get("imageTag") or "")

    @property
    def etcd_image(self) -> str:
        release = images.etcd_release(self.kubernetes_version, str(self.kubeadm))
        return images.etcd(release, self.image_repository, *self.image_of("etcd"))

    @property
    def dns_image(self) -> str:
        return images.coredns(str(self.kubeadm), self.image_repository, *self.image_of("dns"))

    @property
    def migrated_dns_tag(self) -> str:
        """Return the CoreDNS that an upgrade plans for, and checks the Corefile against."""
        is_configured = _MIGRATES_TO_CONFIGURED_DNS.is_in(self.kubeadm.minor)
        return images.tag_of(self.dns_image if is_configured else images.coredns(str(self.kubeadm)))

    @property
    def pause_image(self) -> str:
        return images.pause(str(self.kubeadm), self.image_repository)

    def required_images(self) -> list[str]:
        """Return what `kubeadm config images list` prints, in its order."""
        version = self.kubernetes_version
        repository = self.image_repository
        own = [*images.CONTROL_PLANE, *([] if self.disabled("proxy") else ["kube-proxy"])]
        return [
            *(images.component(name, version, repository) for name in own),
            *([] if self.disabled("dns") else [self.dns_image]),
            self.pause_image,
            *([] if self.etcd_external else [self.etcd_image]),
        ]

    def external_etcd_files(self) -> list[str]:
        """Return the paths of an external etcd's CA, client certificate and key, as far as they are set."""
        etcd = self.etcd_external
        return [path for path in (etcd.get("caFile"), etcd.get("certFile"), etcd.get("keyFile")) if path]

    def disabled(self, addon: str) -> bool:
        return bool(self.components.get(addon, {}).get("disabled"))

    def without_skipped_addons(self, skipped_phases: Collection[str]) -> "Cluster":
        """Disable the add-ons whose phases init skips, so that no upgrade installs them."""
        components = dict(self.components)
        for phase, section in ADDON_SECTIONS.items():
            if "addon" in skipped_phases or f"addon/{phase}" in skipped_phases:
                components[section] = {**components.get(section, {}), "disabled": True}
        return replace(self, components=components)

    def settled(self, bind_port: int = API_PORT) -> "Cluster":
        """Return the configuration normalised and validated. Raises ConfigError with upstream's message."""
        endpoint = self.control_plane_endpoint
        if against := self._against_version() or validation.endpoint(endpoint):
            raise ConfigError(against)
        found = replace(
            self,
            control_plane_endpoint=ip_family.with_port(endpoint, bind_port or API_PORT),
            service_subnet=_without_leading_zeros(self.service_subnet or _SERVICE_SUBNET),
            pod_subnet=_without_leading_zeros(self.pod_subnet),
            # The names of cloud load balancers contain capital letters.
            api_server_cert_sans=tuple(name.lower() for name in self.api_server_cert_sans),
        )
        refuse(found._problems())  # noqa: SLF001
        return found

    def _against_version(self) -> str:
        found = re.fullmatch(r"v1\.(\d+)\.\d+(-[\w.]+)?", self.kubernetes_version)
        known = images.supported_minors()
        if found is None:
            wrong = self.kubernetes_version.removeprefix("v")
            return (
                f'version "{wrong}" doesn\'t match patterns for neither semantic version nor labels '
                "(stable, latest, ...)"
            )
        if int(found[1]) < known[0]:
            return (
                "this version of kubeadm only supports deploying clusters with the control plane version >= "
                f"1.{known[0]}.0. Current version: {self.kubernetes_version}"
            )
        if int(found[1]) > known[-1]:
            return (
                "Kubernetes version is greater than kubeadm version. Please consider to upgrade kubeadm. "
                f"Kubernetes version: {self.kubernetes_version[1:]}. Kubeadm version: 1.{known[-1]}.x"
            )
        return ""

    def _problems(self) -> Iterator[str]:
        yield from validation.subdomain("networking.dnsDomain", self.dns_domain)
        yield from validation.service_subnet("networking.serviceSubnet", self.service_subnet)
        manager = dict(self.extra_args("controllerManager"))
        if self.pod_subnet and manager.get("allocate-node-cidrs") != "false":
            masks = []
            for family, default in (("ipv4", 24), ("ipv6", 64)):
                mask = manager.get(f"node-cidr-mask-size-{family}") or manager.get("node-cidr-mask-size") or ""
                masks.append(int(mask) if mask.isdigit() else default)
            yield from validation.pod_subnet("networking.podSubnet", self.pod_subnet, *masks)
        yield from validation.alternative_names("apiServer.certSANs", self.api_server_cert_sans)
        yield from validation.absolute("certificatesDir", self.certificates_dir)
        yield from feature_gates.problems(self.feature_gates, self.kubeadm.minor)
        yield from validation.repository("imageRepository", self.image_repository)
        if self.etcd_external:
            yield from validation.external_etcd(self.etcd_external)
        else:
            yield from validation.absolute("etcd.local.dataDir", self.etcd_data_dir)
            for name in ("serverCertSANs", "peerCertSANs"):
                yield from validation.alternative_names(
                    f"etcd.local.{name}", tuple(self.components.get("etcd", {}).get(name) or ())
                )
        algorithms = encryption_algorithms(self.kubeadm.minor)
        if self.encryption_algorithm not in algorithms:
            wrong = self.encryption_algorithm
            known = " ".join(sorted(algorithms))
            yield validation.invalid(
                "encryptionAlgorithm", wrong, f'Invalid encryption algorithm "{wrong}". Must be one of [{known}]'
            )
        yield from validation.positive("caCertificateValidityPeriod", self.ca_validity)
        yield from validation.positive("certificateValidityPeriod", self.certificate_validity)

    @property
    def _first_service_network(self) -> go_addresses.Network:
        return go_addresses.parse_sloppy_cidr(self.service_subnet.partition(",")[0])[1]

    @property
    def service_ip(self) -> str:
        """Return the ClusterIP of the service `kubernetes`."""
        return str(self._first_service_network[1])

    @property
    def dns_ip(self) -> str:
        return str(self._first_service_network[10])

    def to_dict(self) -> dict[str, Any]:
        """Return the ClusterConfiguration document, kubeadm.k8s.io/v1beta4."""
        parts = {name: dict(part) for name, part in self.components.items()}
        sans = {"certSANs": list(self.api_server_cert_sans)} if self.api_server_cert_sans else {}
        document: dict[str, Any] = {
            "apiServer": parts.get("apiServer", {}) | sans,
            "apiVersion": "kubeadm.k8s.io/v1beta4",
            "caCertificateValidityPeriod": self.ca_validity,
            "certificateValidityPeriod": self.certificate_validity,
            "certificatesDir": self.certificates_dir,
            "clusterName": self.cluster_name,
            "controllerManager": parts.get("controllerManager", {}),
            "dns": parts.get("dns", {}),
            "encryptionAlgorithm": self.encryption_algorithm,
            "etcd": {"external": dict(self.etcd_external)}
            if self.etcd_external
            else {"local": parts.get("etcd", {}) | {"dataDir": self.etcd_data_dir}},
            "imageRepository": self.image_repository,
            "kind": "ClusterConfiguration",
            "kubernetesVersion": self.kubernetes_version,
            "networking": {"dnsDomain": self.dns_domain, "serviceSubnet": self.service_subnet},
            "proxy": parts.get("proxy", {}),
            "scheduler": parts.get("scheduler", {}),
        }
        if self.feature_gates:
            document["featureGates"] = dict(self.feature_gates)
        if self.control_plane_endpoint:
            document["controlPlaneEndpoint"] = self.control_plane_endpoint
        if self.pod_subnet:
            document["networking"]["podSubnet"] = self.pod_subnet
        return document

    @classmethod
    def from_dict(cls, document: dict[str, Any]) -> "Cluster":
        """Read a stored ClusterConfiguration, or one from a checked `--config` file."""
        if document.get("apiVersion") == "kubeadm.k8s.io/v1beta3":
            document = schemas.to_latest(document, "v1beta3")
        networking = document.get("networking") or {}
        api_server = dict(document.get("apiServer") or {})
        sans = tuple(api_server.pop("certSANs", None) or ())
        parts = {name: document.get(name) for name in ("controllerManager", "scheduler", "dns", "proxy")}
        parts |= {"apiServer": api_server, "etcd": get_in(document, "etcd", "local")}
        return cls(
            kubernetes_version=document["kubernetesVersion"],
            cluster_name=document.get("clusterName") or "kubernetes",
            control_plane_endpoint=document.get("controlPlaneEndpoint") or "",
            pod_subnet=networking.get("podSubnet") or "",
            service_subnet=networking.get("serviceSubnet") or _SERVICE_SUBNET,
            dns_domain=networking.get("dnsDomain") or "cluster.local",
            image_repository=document.get("imageRepository") or images.REPOSITORY,
            api_server_cert_sans=sans,
            certificates_dir=document.get("certificatesDir") or PKI_DIR,
            ca_validity=document.get("caCertificateValidityPeriod") or "87600h0m0s",
            certificate_validity=document.get("certificateValidityPeriod") or "8760h0m0s",
            encryption_algorithm=document.get("encryptionAlgorithm") or ENCRYPTION_ALGORITHMS[0],
            feature_gates=document.get("featureGates") or {},
            etcd_external=get_in(document, "etcd", "external") or {},
            components={name: part for name, part in parts.items() if part},
        )


@dataclass(frozen=True, slots=True)
class Local:
    """This machine: its name, address and how its kubelet is started."""

    node_name: str
    advertise_address: str
    bind_port: int = API_PORT
    cri_socket: str = CRI_SOCKET
    ignore_preflight_errors: frozenset[str] = field(default_factory=frozenset)
    # None: a control plane gets its usual taint, a worker none.
    taints: tuple[Mapping[str, str], ...] | None = None
    kubelet_extra_args: Arguments = ()
    image_pull_policy: str = "IfNotPresent"
    image_pull_serial: bool = True

    def registered_taints(self, *, control_plane: bool) -> list[dict[str, str]]:
        """Return the taints of this machine's Node."""
        if self.taints is not None:
            return [dict(taint) for taint in self.taints]
        return [dict(CONTROL_PLANE_TAINT)] if control_plane else []

    def endpoint(self, cluster: Cluster) -> str:
        """Return the `host:port` for clients, which is the shared endpoint if there is one."""
        endpoint = cluster.control_plane_endpoint
        if not endpoint:
            return ip_family.host_port(self.advertise_address, self.bind_port)
        return ip_family.with_port(endpoint, self.bind_port)

    def local_endpoint(self) -> str:
        """Return the API server of this machine itself."""
        return ip_family.host_port(self.advertise_address, self.bind_port)


def parse_token(token: str) -> tuple[str, str]:
    """Return a token's ID and its secret. Raises ConfigError."""
    match = _TOKEN.fullmatch(token)
    if match is None:
        raise ConfigError(
            f'the bootstrap token "{token}" was not of the form "\\\\A([a-z0-9]{{6}})\\\\.([a-z0-9]{{16}})\\\\z"'
        )
    return match[1], match[2]


def check_ca_hashes(hashes: list[str]) -> None:
    """Raise ConfigError for a pin that is not `sha256:<hex>`."""
    for text in hashes:
        if not _CA_HASH.fullmatch(text):
            raise ConfigError(
                f'discovery.bootstrapToken.caCertHashes: Invalid value: "{text}": invalid public key hash, expected '
                '"format:hex-value"'
            )


def _without_leading_zeros(subnets: str) -> str:
    """Kubernetes reads `010` in an IPv4 address as 10, and Python's `ipaddress` would refuse it later."""
    return ",".join(part if ":" in part else re.sub(r"\b0+(?=[0-9])", "", part) for part in subnets.split(","))
