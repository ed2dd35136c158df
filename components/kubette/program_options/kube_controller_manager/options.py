"""The flags of kube-controller-manager, with upstream's names and defaults."""

from collections.abc import Iterable

from kubette.client.options import ElectedOptions
from kubette.component_base import version
from kubette.component_base.cli import common_options, option
from kubette.component_base.cli.flags import FlagSet
from kubette.program_options.kube_controller_manager import controllers, defaults

PORT = 10257


def _workers(default: int, what: str) -> int:
    return option.integer(default, f"How many {what} are handled at once. Raise it if their queue grows.")


def _add_grace_period(flags: FlagSet, name: str) -> None:
    _, minor = version.major_minor()
    flags.duration(
        name,
        defaults.node_monitor_grace_period_s(minor),
        "How long a kubelet may be silent before its Node's Ready condition becomes Unknown. Lower it to notice a "
        "dead node sooner.",
    )


class Options(ElectedOptions):
    """The command line of kube-controller-manager."""

    # `config.flag_set` adds the names of the controllers to the help.
    controllers: list[str] = option.strings(
        ["*"],
        "Which controllers run. '*' stands for the usual ones, NAME adds one, and -NAME leaves one out. Try "
        "'*,-replicaset-controller' to see what that one does.",
    )
    use_service_account_credentials: bool = option.boolean(
        help=(
            "Let each controller act as its own ServiceAccount in kube-system. The default RBAC roles are made for "
            "this."
        )
    )
    cluster_name: str = option.string(
        "kubernetes",
        "Changes nothing in kubette, where no cloud resources are named after the cluster. kubeadm passes it.",
    )
    root_ca_file: str = option.string(
        help="The CA with which pods verify the API server. Every namespace gets it as the ConfigMap kube-root-ca.crt. "
        "The default is the CA that the kubeconfig embeds."
    )
    service_account_private_key_file: str = option.string(
        help="The key that signs the long-lived tokens in Secrets. The API server needs its public half."
    )
    terminated_pod_gc_threshold: int = option.integer(
        12500, "When more pods than this have succeeded or failed, the surplus is deleted. 0 keeps them all."
    )
    legacy_service_account_token_clean_up_period: float = option.duration(
        8760 * 3600.0,
        "A generated token Secret that nobody uses for this long is made invalid. After the same time again, it is "
        "deleted.",
    )
    enable_garbage_collector: bool = option.boolean(
        True,
        "Delete objects whose owners are gone. Without this, a deleted Deployment leaves its ReplicaSets and pods "
        "behind.",
    )
    namespace_sync_period: float = option.duration(
        300.0,
        "The longest pause between two attempts to empty a terminating namespace. kubette keeps this limit between 5 "
        "and 15 seconds, and 0 means 15.",
    )
    resource_quota_sync_period: float = option.duration(
        300.0, "How often the usage of every ResourceQuota is counted afresh."
    )
    pvclaimbinder_sync_period: float = option.duration(
        15.0, "How often all volumes and claims are looked at again, even if none has changed."
    )
    horizontal_pod_autoscaler_sync_period: float = option.duration(
        15.0, "How often each autoscaler reads its metrics and decides. Lower it for faster reactions."
    )
    horizontal_pod_autoscaler_downscale_stabilization: float = option.duration(
        300.0, "How long the load must stay low before an autoscaler removes pods. Lower it to see a scale-down sooner."
    )
    horizontal_pod_autoscaler_cpu_initialization_period: float = option.duration(
        300.0,
        "While a pod is younger than this, its CPU usage counts only once it is ready. Raise it for programs that "
        "warm up slowly.",
    )
    horizontal_pod_autoscaler_initial_readiness_delay: float = option.duration(
        30.0,
        "An unready pod whose readiness last changed this soon after its start counts as never ready, and its CPU "
        "usage is left out.",
    )
    horizontal_pod_autoscaler_tolerance: float = option.number(
        0.1, "How far a metric may be from its target before an autoscaler acts. 0.1 is ten percent."
    )

    # Workers
    concurrent_deployment_syncs: int = _workers(5, "Deployments")
    concurrent_replicaset_syncs: int = _workers(5, "ReplicaSets")
    concurrent_rc_syncs: int = _workers(5, "ReplicationControllers")
    concurrent_daemonset_syncs: int = _workers(2, "DaemonSets")
    concurrent_disruption_syncs: int = _workers(1, "PodDisruptionBudgets")
    concurrent_statefulset_syncs: int = _workers(5, "StatefulSets")
    concurrent_job_syncs: int = _workers(5, "Jobs")
    concurrent_cron_job_syncs: int = _workers(5, "CronJobs")
    concurrent_endpoint_syncs: int = _workers(5, "Services' Endpoints")
    concurrent_service_endpoint_syncs: int = _workers(5, "Services' EndpointSlices")
    concurrent_namespace_syncs: int = _workers(10, "terminating namespaces")
    concurrent_serviceaccount_syncs: int = _workers(5, "ServiceAccounts")
    concurrent_gc_syncs: int = _workers(20, "candidates for garbage collection")
    concurrent_horizontal_pod_autoscaler_syncs: int = _workers(5, "HorizontalPodAutoscalers")
    concurrent_resource_quota_syncs: int = _workers(5, "ResourceQuotas")
    concurrent_ttl_after_finished_syncs: int = _workers(5, "finished Jobs with a TTL")
    mirroring_concurrent_service_endpoint_syncs: int = option.integer(
        5, "How many hand-made Endpoints objects are copied to EndpointSlices at once."
    )
    mirroring_max_endpoints_per_subset: int = option.integer(
        1000, "Copy at most this many addresses from each subset of a hand-made Endpoints object."
    )
    max_endpoints_per_slice: int = option.integer(
        100,
        "A Service with more endpoints than this gets another EndpointSlice. Smaller slices make each update cheaper.",
    )

    # Volumes
    disable_force_detach_on_timeout: bool = option.boolean(
        False, "Never detach a volume from an unhealthy node that has not unmounted it within six minutes."
    )

    # Nodes
    allocate_node_cidrs: bool = option.boolean(
        False,
        "Give each Node a part of --cluster-cidr as its spec.podCIDR. Many network plugins take the pods' addresses "
        "from there.",
    )
    cluster_cidr: str = option.string(
        help="The pod network that --allocate-node-cidrs divides among the nodes, or two for dual stack."
    )
    service_cluster_ip_range: str = option.string(
        help="The network of the Services, which --allocate-node-cidrs gives to no node."
    )
    node_cidr_mask_size: int = option.integer(
        0,
        "The prefix length of each node's pod range. A longer one allows more nodes with fewer pods. Unset, IPv4 gets "
        "/24 and IPv6 gets /64.",
    )
    node_cidr_mask_size_ipv4: int = option.integer(
        0, "With dual stack, the prefix length of each node's IPv4 range. Unset, it is 24."
    )
    node_cidr_mask_size_ipv6: int = option.integer(
        0, "With dual stack, the prefix length of each node's IPv6 range. Unset, it is 64."
    )
    node_monitor_period: float = option.duration(5.0, "How often to look for nodes whose kubelet has gone silent.")
    node_monitor_grace_period: float = option.added_by(_add_grace_period)
    node_startup_grace_period: float = option.duration(60.0, "How long a new Node may take to report its first status.")
    node_eviction_rate: float = option.number(
        0.1, "How many failed nodes are tainted for eviction each second. 0.1 is one in ten seconds."
    )
    secondary_node_eviction_rate: float = option.number(
        0.01,
        "Replaces --node-eviction-rate in a large zone that is unhealthy, where the network is the more likely "
        "culprit.",
    )
    large_cluster_size_threshold: int = option.integer(
        50, "An unhealthy zone with more nodes than this evicts slowly. A smaller one stops evicting."
    )
    unhealthy_zone_threshold: float = option.number(
        0.55,
        "A zone is unhealthy once this share of its nodes, and at least three, are not ready. Evictions then slow "
        "down or stop.",
    )

    # Certificates
    cluster_signing_cert_file: str = option.string(
        help=(
            "The CA that signs approved CertificateSigningRequests. Without a CA, they stay approved but get no "
            "certificate."
        )
    )
    cluster_signing_key_file: str = option.string(help="The private key that belongs to --cluster-signing-cert-file.")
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
        8760 * 3600.0,
        "How long a signed certificate lasts, unless its request asks for less. Shorten it to watch kubelets rotate "
        "theirs.",
    )

    # Upstream has removed these. `address` belonged to a port without TLS.
    address: str = option.string("0.0.0.0")
    pod_eviction_timeout: float = option.duration(300.0)  # This is the default toleration of a lost node.


def flag_set() -> FlagSet:
    """Return all flags that this program knows."""
    flags = option.flag_set(
        Options,
        "kube-controller-manager",
        "kube-controller-manager runs the controllers that turn what you ask for into what exists. For example, they "
        "create the pods of a Deployment, list the endpoints of a Service, and evict pods from a dead node. While it "
        "is down, running pods go on, but nothing replaces them.",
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
