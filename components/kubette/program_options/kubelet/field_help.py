"""Pure: the help of the kubelet's flags that stand for a field of its configuration file."""

from kubette.program_options.kubelet.config_fields import Field

_BY_FLAG = {
    "address": "The local address on which the kubelet's own API accepts connections.",
    "allowed-unsafe-sysctls": (
        "More sysctls that pods may set, such as net.core.*. A pod that asks for others is refused."
    ),
    "anonymous-auth": "Treat a request without credentials as system:anonymous. Hardening guides turn this off.",
    "authentication-token-webhook": "Accept bearer tokens, by asking the API server whose they are.",
    "authentication-token-webhook-cache-ttl": "How long to remember whose a token is.",
    "authorization-mode": (
        "With Webhook, the API server decides what a caller may do. AlwaysAllow lets every caller run commands in pods."
    ),
    "authorization-webhook-cache-authorized-ttl": "How long to remember that a caller was allowed.",
    "authorization-webhook-cache-unauthorized-ttl": "How long to remember that a caller was refused.",
    "cgroup-driver": "How the pods' cgroups are named: cgroupfs or systemd. It must agree with the runtime.",
    "cgroup-root": "The cgroup below which those of the pods are made.",
    "cgroups-per-qos": "Give each pod a cgroup, below one for its QoS class.",
    "client-ca-file": "The CAs whose client certificates are accepted, such as the API server's for 'kubectl logs'.",
    "cluster-dns": "The name servers in the pods' resolv.conf, usually the cluster IP of the Service kube-dns.",
    "cluster-domain": "The ending of the pods' DNS search domains. It must be the one that CoreDNS serves.",
    "container-log-max-files": "How many log files a container keeps before the oldest is deleted.",
    "container-log-max-size": "The size at which a container's log moves on to a new file, such as 10Mi.",
    "container-runtime-endpoint": "The runtime's socket. If it is wrong, the kubelet cannot start.",
    "cpu-cfs-quota": "Throttle a container at its CPU limit. Without this, such limits do nothing.",
    "cpu-cfs-quota-period": "The time over which a CPU limit is enforced. A shorter one makes each pause shorter.",
    "cpu-manager-policy": (
        "With 'static', Guaranteed pods that ask for whole CPUs get their own. With 'none', all share."
    ),
    "cpu-manager-policy-options": "Adjust how the static policy picks CPUs, as in full-pcpus-only=true.",
    "cpu-manager-reconcile-period": "How often running containers are moved to the CPUs that they should have.",
    "enable-debugging-handlers": "Serve what kubectl needs for logs, exec, attach and port-forward.",
    "enable-server": "Open the HTTPS port. Without it, pods run, but their logs and metrics are out of reach.",
    "enforce-node-allocatable": "Whose share of the node is enforced by a cgroup limit, usually just 'pods'.",
    "eviction-hard": "Evict pods at once when a resource is this scarce, as in memory.available<100Mi.",
    "eviction-max-pod-grace-period": "The most seconds that a pod gets to shut down in a soft eviction.",
    "eviction-minimum-reclaim": "How much to free beyond a threshold, so that it is not crossed again at once.",
    "eviction-pressure-transition-period": "How long a condition such as MemoryPressure outlasts the shortage.",
    "eviction-soft": "Like --eviction-hard, but the shortage must last for --eviction-soft-grace-period.",
    "eviction-soft-grace-period": "How long each soft threshold may be crossed, as in memory.available=1m.",
    "fail-cgroupv1": "Refuse to start on a host that has cgroup v1.",
    "fail-swap-on": "Refuse to start while the machine has swap turned on. The host's swap does not count.",
    "file-check-frequency": "How often the static pods' files are read again, even if no change was noticed.",
    "healthz-bind-address": "The local address of the health check, which needs no credentials.",
    "healthz-port": "The plain HTTP port of the health check, or 0 for none. kubeadm waits for it.",
    "http-check-frequency": "How often --manifest-url is fetched again.",
    "image-gc-high-threshold": "Begin to delete unused images when their disk is this many percent full.",
    "image-gc-low-threshold": "Stop deleting unused images when their disk is only this many percent full.",
    "kube-reserved": "What to keep from pods for the kubelet and the runtime, as in cpu=100m,memory=256Mi.",
    "kube-reserved-cgroup": "The cgroup that is held to --kube-reserved, if that is enforced.",
    "local-storage-capacity-isolation": "Evict a pod that writes more than its ephemeral-storage limit allows.",
    "logging-format": "Write the log as 'text' for people, or as 'json' for programs.",
    "make-iptables-util-chains": "Create the kubelet's own iptables chains, such as KUBE-FIREWALL.",
    "manifest-url": "Also fetch static pods from this URL.",
    "manifest-url-header": "The headers to send to --manifest-url, as NAME:VALUE, for example to log in.",
    "max-pods": "How many pods fit on this node. Its pod range needs an address for each.",
    "memory-manager-policy": (
        "With 'Static', the memory of Guaranteed pods is tied to NUMA nodes. 'None' leaves it free."
    ),
    "minimum-image-ttl-duration": "Spare an image that is newer on this node than this, even if it is unused.",
    "node-status-max-images": "How many images the Node's status lists, or -1 for all.",
    "node-status-update-frequency": "How often the kubelet checks whether the Node's status has changed.",
    "pod-cidr": "The range of the pods' addresses, for a kubelet that has no Node to take it from.",
    "pod-manifest-path": (
        "The directory of static pods, which run without an API server. kubeadm uses /etc/kubernetes/manifests."
    ),
    "pod-max-pids": "How many processes and threads one pod may have, so that it cannot use up the node's.",
    "pods-per-core": "Lower --max-pods to this many for each CPU. 0 leaves it as it is.",
    "port": "The HTTPS port at which the API server and metrics scrapers call the kubelet.",
    "protect-kernel-defaults": "Forbid the kubelet to change the kernel's sysctls, which this one never does.",
    "provider-id": "The Node's spec.providerID, by which a cloud's controllers find its machine.",
    "read-only-port": (
        "A plain HTTP port on which anyone can read the pods and the metrics. Hardening guides ask for 0."
    ),
    "register-node": "Create the Node object. Turn it off if you create that yourself.",
    "register-with-taints": "The taints that a new Node starts with, as in gpu=true:NoSchedule.",
    "registry-burst": "How many image pulls may start at once before --registry-qps applies.",
    "registry-qps": "How many image pulls may start in a second. 0 sets no limit.",
    "reserved-cpus": "The CPUs that no container gets for itself, such as 0-1.",
    "reserved-memory": "How the reserved memory is spread over the NUMA nodes, as in 0:memory=1Gi.",
    "resolv-conf": "The file with the name servers for pods whose dnsPolicy is Default, such as CoreDNS.",
    "rotate-certificates": "Ask for a new client certificate in good time, so that the node is never locked out.",
    "rotate-server-certificates": "Have the cluster sign the serving certificate. You must approve each request.",
    "runonce": "Must be false, because this mode is gone.",
    "runtime-request-timeout": "How long to wait for an ordinary call to the runtime.",
    "seccomp-default": "Filter the system calls of containers that name no seccomp profile, as RuntimeDefault does.",
    "serialize-image-pulls": "Download images one after another. Turn it off so that a large one holds up no others.",
    "streaming-connection-idle-timeout": "Close an exec or port-forward session that is silent for this long.",
    "sync-frequency": "How often each pod is looked at again, even if nothing has happened to it.",
    "system-reserved": "What to keep from pods for the operating system, as in cpu=100m,memory=256Mi.",
    "system-reserved-cgroup": "The cgroup that is held to --system-reserved, if that is enforced.",
    "tls-cert-file": "The PEM certificate that callers see, in place of one that the kubelet gets by itself.",
    "tls-cipher-suites": "Accept only these cipher suites up to TLS 1.2, as hardening guides ask.",
    "tls-min-version": "Refuse callers whose TLS is older than this, such as VersionTLS13.",
    "tls-private-key-file": "The PEM key that belongs to --tls-cert-file.",
    "topology-manager-policy": (
        "How strictly a pod's CPUs, memory and devices must share a NUMA node: none, best-effort, restricted or "
        "single-numa-node."
    ),
    "topology-manager-policy-options": "Adjust that policy, as in prefer-closest-numa-nodes=true.",
    "topology-manager-scope": "Whether resources are aligned for each 'container' or for the whole 'pod'.",
}


def text(path: tuple[str, ...], field: Field) -> str:
    """Return what the field's flag does, and what the field is called in the file."""
    meaning = f"Has no effect in kubette: {field.idle}." if field.idle else _BY_FLAG[field.flag]
    return f"{meaning} In the --config file, this is {'.'.join(path)}."
