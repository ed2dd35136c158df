"""Pure: the kubelet's configuration in a kubeadm cluster (upstream: cmd/kubeadm/app/componentconfigs/kubelet.go)."""

from kubette.api import changes
from kubette.kubeadm.configuration import config, feature_gates
from kubette.kubeadm.configuration.config import Cluster, Local

# Two kubelet flags were removed. With NodeLocalCRISocket the runtime's socket is in a file, and since v1.35 the
# kubelet leaves the pause image to the runtime.
ENDPOINT = "container-runtime-endpoint"
PAUSE_IMAGE = "pod-infra-container-image"
PAUSE_IMAGE_UNTIL_MINOR = 35


def kubelet_configuration(cluster: Cluster) -> dict[str, object]:
    """Return the shared KubeletConfiguration. Zero values mean the kubelet's defaults, and show what can be edited."""
    return {
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "authentication": {
            "anonymous": {"enabled": False},
            "webhook": {"cacheTTL": "0s", "enabled": True},
            "x509": {"clientCAFile": f"{cluster.certificates_dir}/ca.crt"},
        },
        "authorization": {"mode": "Webhook", "webhook": {"cacheAuthorizedTTL": "0s", "cacheUnauthorizedTTL": "0s"}},
        "cgroupDriver": "cgroupfs",
        "clusterDNS": [cluster.dns_ip],
        "clusterDomain": cluster.dns_domain,
        "containerRuntimeEndpoint": "",
        "cpuManagerReconcilePeriod": "0s",
        **({"crashLoopBackOff": {}} if changes.WRITES_CRASH_LOOP_BACK_OFF.is_in(cluster.kubeadm.minor) else {}),
        "evictionPressureTransitionPeriod": "0s",
        "fileCheckFrequency": "0s",
        "healthzBindAddress": "127.0.0.1",
        "healthzPort": 10248,
        "httpCheckFrequency": "0s",
        "imageMaximumGCAge": "0s",
        "imageMinimumGCAge": "0s",
        "kind": "KubeletConfiguration",
        "logging": {
            "flushFrequency": 0,
            "options": {"json": {"infoBufferSize": "0"}, "text": {"infoBufferSize": "0"}},
            "verbosity": 0,
        },
        "memorySwap": {},
        "nodeStatusReportFrequency": "0s",
        "nodeStatusUpdateFrequency": "0s",
        "rotateCertificates": True,
        "runtimeRequestTimeout": "0s",
        "shutdownGracePeriod": "0s",
        "shutdownGracePeriodCriticalPods": "0s",
        "staticPodPath": config.MANIFESTS_DIR,
        "streamingConnectionIdleTimeout": "0s",
        "syncFrequency": "0s",
        "volumeStatsAggPeriod": "0s",
    }


def instance(local: Local) -> dict[str, str]:
    """Return this machine's own part of the configuration, which is `instance-config.yaml` since v1.34."""
    return {"containerRuntimeEndpoint": local.cri_socket}


def kubeadm_flags_env(cluster: Cluster, local: Local, minor: int, *, hostname: str, control_plane: bool) -> str:
    """Return `kubeadm-flags.env`, the kubelet's flags for this machine, as the kubeadm of `minor` writes it."""
    flags = {"hostname-override": local.node_name} if local.node_name != hostname else {}
    if not feature_gates.is_on(feature_gates.LOCAL_SOCKET, cluster.feature_gates, minor):
        flags[ENDPOINT] = local.cri_socket
    if minor < PAUSE_IMAGE_UNTIL_MINOR:
        flags[PAUSE_IMAGE] = cluster.pause_image
    # A control plane gets its taints from the phase mark-control-plane, so it loses them with its Node.
    taints = [] if control_plane else local.registered_taints(control_plane=False)
    if taints:
        flags["register-with-taints"] = ",".join(
            f"{taint['key']}={taint.get('value', '')}:{taint['effect']}" for taint in taints
        )
    return f'KUBELET_KUBEADM_ARGS="{" ".join(cluster.command_flags(flags, local.kubelet_extra_args))}"\n'


def without_flag(environment: str, name: str) -> tuple[str, str]:
    """Return the content of kubeadm-flags.env without a flag, and the value that the flag had."""
    variable, _, value = environment.strip().partition("=")
    words = value.strip('"').split()
    gone = [word for word in words if word.startswith(f"--{name}=")]
    kept = " ".join(word for word in words if word not in gone)
    return (f'{variable}="{kept}"\n', gone[-1].partition("=")[2]) if gone else (environment, "")
