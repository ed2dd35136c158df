"""The flags of kube-controller-manager, with upstream's names, defaults and help."""

from collections.abc import Iterable

from kubette.client.options import ElectedOptions
from kubette.component_base import version
from kubette.component_base.cli import common_options, option
from kubette.component_base.cli.flags import FlagSet
from kubette.program_options.kube_controller_manager import controllers

PORT = 10257


def _workers(default: int, what: str) -> int:
    return option.integer(default, f"The number of {what} that are allowed to sync concurrently.")


def _add_grace_period(flags: FlagSet, name: str) -> None:
    # 40 s until v1.31, 50 s from v1.32 on (kubernetes/kubernetes#126287): five missed kubelet status updates.
    default_s = 50.0 if version.major_minor() >= (1, 32) else 40.0
    flags.duration(
        name, default_s, "Amount of time which we allow running Node to be unresponsive before marking it unhealthy."
    )


class Options(ElectedOptions):
    """The command line of kube-controller-manager."""

    # `config.flag_set` adds the names of the controllers to the help.
    controllers: list[str] = option.strings(
        ["*"],
        "A list of controllers to enable. '*' enables all on-by-default controllers, 'foo' enables the controller "
        "named 'foo', '-foo' disables the controller named 'foo'.",
    )
    use_service_account_credentials: bool = option.boolean(
        help="If true, use individual service account credentials for each controller."
    )
    cluster_name: str = option.string("kubernetes", "The instance prefix for the cluster.")
    root_ca_file: str = option.string(
        help=(
            "If set, this root certificate authority is published as kube-root-ca.crt and put into service "
            "account's token secrets."
        )
    )
    service_account_private_key_file: str = option.string(
        help="Filename containing a PEM-encoded private RSA or ECDSA key used to sign service account tokens."
    )
    terminated_pod_gc_threshold: int = option.integer(
        12500,
        "Number of terminated pods that can exist before the garbage collector starts deleting them. <= 0 disables it.",
    )
    legacy_service_account_token_clean_up_period: float = option.duration(
        8760 * 3600.0,
        "The period of time since the last usage of an legacy service account token before it can be deleted.",
    )
    enable_garbage_collector: bool = option.boolean(
        True, "Enables the generic garbage collector. MUST be synced with the kube-apiserver's flag."
    )
    namespace_sync_period: float = option.duration(300.0, "The period for syncing namespace life-cycle updates")
    resource_quota_sync_period: float = option.duration(
        300.0, "The period for syncing quota usage status in the system"
    )
    pvclaimbinder_sync_period: float = option.duration(
        15.0, "The period for syncing persistent volumes and persistent volume claims"
    )
    horizontal_pod_autoscaler_sync_period: float = option.duration(
        15.0, "The period for syncing the number of pods in horizontal pod autoscaler."
    )
    horizontal_pod_autoscaler_downscale_stabilization: float = option.duration(
        300.0,
        (
            "The period for which autoscaler will look backwards and not scale down below any recommendation it made "
            "during that period."
        ),
    )
    horizontal_pod_autoscaler_cpu_initialization_period: float = option.duration(
        300.0, "The period after pod start when CPU samples might be skipped."
    )
    horizontal_pod_autoscaler_initial_readiness_delay: float = option.duration(
        30.0, "The period after pod start during which readiness changes will be treated as initial readiness."
    )
    horizontal_pod_autoscaler_tolerance: float = option.number(
        0.1,
        (
            "The minimum change (from 1.0) in the desired-to-actual metrics ratio for the horizontal pod autoscaler to "
            "consider scaling."
        ),
    )

    # Workers
    concurrent_deployment_syncs: int = _workers(5, "deployment objects")
    concurrent_replicaset_syncs: int = _workers(5, "replica sets")
    concurrent_rc_syncs: int = _workers(5, "replication controllers")
    concurrent_daemonset_syncs: int = _workers(2, "daemonset objects")
    concurrent_disruption_syncs: int = _workers(1, "pod disruption budgets")
    concurrent_statefulset_syncs: int = _workers(5, "statefulset objects")
    concurrent_job_syncs: int = _workers(5, "job objects")
    concurrent_cron_job_syncs: int = _workers(5, "cron job objects")
    concurrent_endpoint_syncs: int = _workers(5, "endpoint syncing operations")
    concurrent_service_endpoint_syncs: int = _workers(5, "service endpoint syncing operations")
    concurrent_namespace_syncs: int = _workers(10, "namespace objects")
    concurrent_serviceaccount_syncs: int = _workers(5, "service accounts")
    concurrent_gc_syncs: int = _workers(20, "garbage collector workers")
    concurrent_horizontal_pod_autoscaler_syncs: int = _workers(5, "horizontal pod autoscaler objects")
    concurrent_resource_quota_syncs: int = _workers(5, "resource quotas")
    concurrent_ttl_after_finished_syncs: int = _workers(5, "ttl-after-finished-controller workers")
    mirroring_concurrent_service_endpoint_syncs: int = option.integer(
        5,
        (
            "The number of service endpoint syncing operations that will be done concurrently by the "
            "endpointslice-mirroring-controller."
        ),
    )
    mirroring_max_endpoints_per_subset: int = option.integer(
        1000, "The maximum number of endpoints that will be mirrored from one subset of an Endpoints object."
    )
    max_endpoints_per_slice: int = option.integer(
        100, "The maximum number of endpoints that will be added to an EndpointSlice."
    )

    # Volumes
    disable_force_detach_on_timeout: bool = option.boolean(
        False, "Never detach a volume from an unhealthy node that has not unmounted it within six minutes."
    )

    # Nodes
    allocate_node_cidrs: bool = option.boolean(False, "Should CIDRs for Pods be allocated.")
    cluster_cidr: str = option.string(help="CIDR Range for Pods in cluster. Requires --allocate-node-cidrs to be true")
    service_cluster_ip_range: str = option.string(
        help="CIDR Range for Services in cluster. Requires --allocate-node-cidrs to be true"
    )
    node_cidr_mask_size: int = option.integer(
        0, "Mask size for node cidr in cluster. Default is 24 for IPv4 and 64 for IPv6."
    )
    node_cidr_mask_size_ipv4: int = option.integer(
        0, "Mask size for IPv4 node cidr in dual-stack cluster. Default is 24."
    )
    node_cidr_mask_size_ipv6: int = option.integer(
        0, "Mask size for IPv6 node cidr in dual-stack cluster. Default is 64."
    )
    node_monitor_period: float = option.duration(5.0, "The period for syncing NodeStatus.")
    node_monitor_grace_period: float = option.added_by(_add_grace_period)
    node_startup_grace_period: float = option.duration(
        60.0, "Amount of time which we allow starting Node to be unresponsive before marking it unhealthy."
    )
    node_eviction_rate: float = option.number(
        0.1, "Number of nodes per second on which pods are deleted in case of node failure when a zone is healthy."
    )
    secondary_node_eviction_rate: float = option.number(
        0.01, "Number of nodes per second on which pods are deleted when a zone is unhealthy."
    )
    large_cluster_size_threshold: int = option.integer(
        50, "Number of nodes from which the cluster is treated as large for the eviction logic."
    )
    unhealthy_zone_threshold: float = option.number(
        0.55, "Fraction of Nodes in a zone which needs to be not Ready (minimum 3) for zone to be treated as unhealthy."
    )

    # Certificates
    cluster_signing_cert_file: str = option.string(
        help="Filename containing a PEM-encoded X509 CA certificate used to issue cluster-scoped certificates."
    )
    cluster_signing_key_file: str = option.string(
        help="Filename containing a PEM-encoded private key used to sign cluster-scoped certificates."
    )
    cluster_signing_kube_apiserver_client_cert_file: str = option.string(
        help="The CA certificate of the signer kubernetes.io/kube-apiserver-client."
    )
    cluster_signing_kube_apiserver_client_key_file: str = option.string(
        help="The CA key of the signer kubernetes.io/kube-apiserver-client."
    )
    cluster_signing_kubelet_client_cert_file: str = option.string(
        help="The CA certificate of the signer kubernetes.io/kube-apiserver-client-kubelet."
    )
    cluster_signing_kubelet_client_key_file: str = option.string(
        help="The CA key of the signer kubernetes.io/kube-apiserver-client-kubelet."
    )
    cluster_signing_kubelet_serving_cert_file: str = option.string(
        help="The CA certificate of the signer kubernetes.io/kubelet-serving."
    )
    cluster_signing_kubelet_serving_key_file: str = option.string(
        help="The CA key of the signer kubernetes.io/kubelet-serving."
    )
    cluster_signing_legacy_unknown_cert_file: str = option.string(
        help="The CA certificate of the signer kubernetes.io/legacy-unknown."
    )
    cluster_signing_legacy_unknown_key_file: str = option.string(
        help="The CA key of the signer kubernetes.io/legacy-unknown."
    )
    cluster_signing_duration: float = option.duration(
        8760 * 3600.0, "The max length of duration signed certificates will be given."
    )

    # Upstream has removed these. `address` belonged to a port without TLS.
    address: str = option.string("0.0.0.0")
    pod_eviction_timeout: float = option.duration(300.0)  # This is the default toleration of a lost node.


def flag_set() -> FlagSet:
    """Return all flags that this program knows."""
    flags = option.flag_set(
        Options,
        "kube-controller-manager",
        "The Kubernetes controller manager is a daemon that embeds the core control loops shipped with Kubernetes: "
        "each watches the shared state of the cluster through the apiserver and makes changes attempting to move the "
        "current state towards the desired state.",
    )
    flags.set_default("secure-port", PORT)
    flags.set_default("leader-elect-resource-name", "kube-controller-manager")
    disabled = [one for one in controllers.CONTROLLERS if not one.by_default]
    flags.flags["controllers"].help += f"\nAll controllers: {_names(controllers.CONTROLLERS)}"
    flags.flags["controllers"].help += f"\nDisabled-by-default controllers: {_names(disabled)}"
    _removed(flags)
    return common_options.know_upstream_flags(flags)


def _names(entries: Iterable[controllers.Entry]) -> str:
    return ", ".join(sorted(one.name for one in entries))


def _removed(flags: FlagSet) -> None:
    """Declare the removed flags that the systemd units of older clusters still pass."""
    flags.remove("address", "This flag has no effect now and will be removed in v1.24.")
    flags.remove("pod-eviction-timeout", "this flag will be removed together with enable-taint-manager in v1.27.")
