"""Pure: the static Pods of a control plane (upstream: cmd/kubeadm/app/phases/controlplane and etcd).

Command lines are ordered like upstream's: the program first, then its flags by name.
"""

import re

from kubette.api import changes
from kubette.apimachinery import k8s
from kubette.kubeadm.configuration import config
from kubette.kubeadm.configuration.config import Cluster, Local
from kubette.kubeadm.configuration.parts import HostPathMount
from kubette.kubeadm.control_plane import images
from kubette.stdx import go_urls, ip_family


def _loopback(address: str, port: int) -> str:
    """Return a port of the loopback interface, in the family of the advertised address."""
    return ip_family.host_port(ip_family.of(address).loopback, port)


def _has_graduated_flags(cluster: Cluster) -> bool:
    """Return whether etcd gets the names that 3.6 gave to two experimental flags."""
    minor = cluster.kubeadm.minor
    if changes.ASSUMES_ETCD_3_6.is_in(minor):
        return True
    if not changes.KNOWS_FLAGS_OF_ETCD_3_6.is_in(minor):
        return False
    numbers = re.match(r"v?(\d+)\.(\d+)\.\d+", images.tag_of(cluster.etcd_image))
    return numbers is not None and (int(numbers[1]), int(numbers[2])) >= (3, 6)


def etcd_flags(cluster: Cluster, local: Local, initial_cluster: dict[str, str], state: str) -> dict[str, str]:
    """Return etcd's flags. `initial_cluster` has all members' peer URLs, and `state` is `new` or `existing`."""
    pki = f"{cluster.certificates_dir}/etcd"
    address = local.advertise_address
    flags = {
        "advertise-client-urls": f"https://{ip_family.host_port(address, 2379)}",
        "cert-file": f"{pki}/server.crt",
        "client-cert-auth": "true",
        "data-dir": cluster.etcd_data_dir,
        "initial-advertise-peer-urls": f"https://{ip_family.host_port(address, 2380)}",
        "initial-cluster": ",".join(f"{name}={url}" for name, url in initial_cluster.items()),
        "key-file": f"{pki}/server.key",
        "listen-client-urls": f"https://{_loopback(address, 2379)},https://{ip_family.host_port(address, 2379)}",
        "listen-metrics-urls": f"http://{_loopback(address, 2381)}",
        "listen-peer-urls": f"https://{ip_family.host_port(address, 2380)}",
        "name": local.node_name,
        "peer-cert-file": f"{pki}/peer.crt",
        "peer-client-cert-auth": "true",
        "peer-key-file": f"{pki}/peer.key",
        "peer-trusted-ca-file": f"{pki}/ca.crt",
        "snapshot-count": "10000",
        "trusted-ca-file": f"{pki}/ca.crt",
    }
    if _has_graduated_flags(cluster):
        flags["feature-gates"] = "InitialCorruptCheck=true"
        flags["watch-progress-notify-interval"] = "5s"
    else:
        flags["experimental-initial-corrupt-check"] = "true"
        flags["experimental-watch-progress-notify-interval"] = "5s"
    if state == "existing":
        flags["initial-cluster-state"] = "existing"
    return flags


ENDPOINT_ANNOTATION = "kubeadm.kubernetes.io/kube-apiserver.advertise-address.endpoint"
_EXTERNAL_ETCD_FILES = {"etcd-cafile": "caFile", "etcd-certfile": "certFile", "etcd-keyfile": "keyFile"}


def apiserver_flags(cluster: Cluster, local: Local) -> dict[str, str]:
    pki = cluster.certificates_dir
    issuer = f"https://kubernetes.default.svc.{cluster.dns_domain}"
    flags = {
        "advertise-address": local.advertise_address,
        "allow-privileged": "true",
        "authorization-mode": "Node,RBAC",
        "client-ca-file": f"{pki}/ca.crt",
        "enable-admission-plugins": "NodeRestriction",
        "enable-bootstrap-token-auth": "true",
        "etcd-cafile": f"{pki}/etcd/ca.crt",
        "etcd-certfile": f"{pki}/apiserver-etcd-client.crt",
        "etcd-keyfile": f"{pki}/apiserver-etcd-client.key",
        "etcd-servers": f"https://{_loopback(local.advertise_address, 2379)}",
        "kubelet-client-certificate": f"{pki}/apiserver-kubelet-client.crt",
        "kubelet-client-key": f"{pki}/apiserver-kubelet-client.key",
        "kubelet-preferred-address-types": "InternalIP,ExternalIP,Hostname",
        "proxy-client-cert-file": f"{pki}/front-proxy-client.crt",
        "proxy-client-key-file": f"{pki}/front-proxy-client.key",
        "requestheader-allowed-names": "front-proxy-client",
        "requestheader-client-ca-file": f"{pki}/front-proxy-ca.crt",
        "requestheader-extra-headers-prefix": "X-Remote-Extra-",
        "requestheader-group-headers": "X-Remote-Group",
        "requestheader-username-headers": "X-Remote-User",
        "secure-port": str(local.bind_port),
        "service-account-issuer": issuer,
        "service-account-key-file": f"{pki}/sa.pub",
        "service-account-signing-key-file": f"{pki}/sa.key",
        "service-cluster-ip-range": cluster.service_subnet,
        "tls-cert-file": f"{pki}/apiserver.crt",
        "tls-private-key-file": f"{pki}/apiserver.key",
    }
    if "authorization-config" in dict(cluster.extra_args("apiServer")):
        del flags["authorization-mode"]  # the API server refuses the two together
    if advertised := dict(cluster.extra_args("etcd")).get("advertise-client-urls"):
        flags["etcd-servers"] = advertised
    if external := cluster.etcd_external:
        flags |= {"etcd-servers": ",".join(external["endpoints"])}
        flags |= {name: str(external.get(key) or "") for name, key in _EXTERNAL_ETCD_FILES.items()}
        flags = {name: value for name, value in flags.items() if value or name not in _EXTERNAL_ETCD_FILES}
    return flags


def controller_manager_flags(cluster: Cluster, external_ca: bool = False) -> dict[str, str]:
    """Return the controller manager's flags. With an external CA it has no key, and signs nothing."""
    pki = cluster.certificates_dir
    kubeconfig = f"{config.KUBERNETES_DIR}/controller-manager.conf"
    flags = {
        "authentication-kubeconfig": kubeconfig,
        "authorization-kubeconfig": kubeconfig,
        "bind-address": "127.0.0.1",
        "client-ca-file": f"{pki}/ca.crt",
        "cluster-name": cluster.cluster_name,
        "cluster-signing-cert-file": f"{pki}/ca.crt",
        "cluster-signing-key-file": f"{pki}/ca.key",
        "controllers": "*,bootstrapsigner,tokencleaner",
        "kubeconfig": kubeconfig,
        "leader-elect": "true",
        "requestheader-client-ca-file": f"{pki}/front-proxy-ca.crt",
        "root-ca-file": f"{pki}/ca.crt",
        "service-account-private-key-file": f"{pki}/sa.key",
        "use-service-account-credentials": "true",
    }
    if cluster.pod_subnet:
        flags |= {
            "allocate-node-cidrs": "true",
            "cluster-cidr": cluster.pod_subnet,
            "service-cluster-ip-range": cluster.service_subnet,
        }
    if external_ca:
        del flags["cluster-signing-cert-file"], flags["cluster-signing-key-file"]
    return flags


def scheduler_flags() -> dict[str, str]:
    kubeconfig = f"{config.KUBERNETES_DIR}/scheduler.conf"
    return {
        "authentication-kubeconfig": kubeconfig,
        "authorization-kubeconfig": kubeconfig,
        "bind-address": "127.0.0.1",
        "kubeconfig": kubeconfig,
        "leader-elect": "true",
    }


def _probes(
    cluster: Cluster, host: str, port: int, scheme: str = "HTTPS", *, live: str, start: str, ready: str = ""
) -> k8s.Container:
    """Return the probes of these paths. To boot sooner, the startup probe runs every second and not every ten."""
    is_named = changes.PROBES_NAME_THEIR_PORTS.is_in(cluster.kubeadm.minor)

    def probe(path: str, failures: int, period: int) -> k8s.Probe:
        get: k8s.HTTPGetAction = {"path": path, "port": "probe-port" if is_named else port, "scheme": scheme}
        if host:
            get["host"] = host
        return {"failureThreshold": failures, "httpGet": get, "periodSeconds": period, "timeoutSeconds": 15}

    container: k8s.Container = {}
    if is_named:
        container["ports"] = [{"containerPort": port, "name": "probe-port", "protocol": "TCP"}]
    container["livenessProbe"] = {**probe(live, 8, 10), "initialDelaySeconds": 10}
    if ready:
        container["readinessProbe"] = probe(ready, 3, 1)
    container["startupProbe"] = probe(start, 240, 1)
    return container


def _bound_address(cluster: Cluster, section: str) -> str:
    """Return the host that a component's probes ask. It is empty for a wildcard, which makes it the Pod's address."""
    address = dict(cluster.extra_args(section)).get("bind-address", "127.0.0.1")
    return "" if address in ("0.0.0.0", "::") else address


def _etcd_probe_endpoint(cluster: Cluster, local: Local) -> tuple[str, int, str]:
    """Return the host, the port and the scheme of etcd's first URL for metrics."""
    loopback = ip_family.of(local.advertise_address).loopback
    given = dict(cluster.extra_args("etcd")).get("listen-metrics-urls", "").partition(",")[0]
    try:
        url = go_urls.parse(given)
        return url.hostname or loopback, url.port or 2381, "HTTPS" if url.scheme == "https" else "HTTP"
    except ValueError:  # etcd says what is wrong with the URL.
        return loopback, 2381, "HTTP"


def _mount(name: str, path: str, kind: str = "DirectoryOrCreate", read_only: bool = True) -> HostPathMount:
    return {"name": name, "hostPath": path, "mountPath": path, "pathType": kind, "readOnly": read_only}


# Upstream mounts these too, most of them only if the host has them. Our machines do not.
OTHER_HOSTS_MOUNTS = (
    "/etc/ca-certificates",
    "/etc/pki",
    "/etc/pki/ca-trust",
    "/etc/pki/tls/certs",
    "/usr/libexec/kubernetes/kubelet-plugins/volume/exec",
    "/usr/local/share/ca-certificates",
)


def _certificate_mounts(cluster: Cluster) -> list[HostPathMount]:
    return [
        _mount("ca-certs", "/etc/ssl/certs"),
        _mount("k8s-certs", cluster.certificates_dir),
        _mount("usr-share-ca-certificates", "/usr/share/ca-certificates"),
    ]


def _container(cluster: Cluster, name: str, section: str, flags: dict[str, str], **requests: str) -> k8s.Container:
    """Return a component's container. `section` is the component's key in the ClusterConfiguration."""
    container: k8s.Container = {
        "command": [name, *cluster.command_flags(flags, cluster.extra_args(section))],
        "image": images.component(name, cluster.kubernetes_version, cluster.image_repository),
        "imagePullPolicy": "IfNotPresent",
        "name": name,
        "resources": {"requests": requests},
    }
    if environment := cluster.extra_envs(section):
        container["env"] = [variable.copy() for variable in environment]
    return container


def _static_pod(container: k8s.Container, mounts: list[HostPathMount], annotations: dict[str, str]) -> k8s.Pod:
    """Return the Pod around a container. Of two mounts with one name the later wins, so that a user's replaces ours."""
    volumes: list[k8s.Volume] = []
    volume_mounts: list[k8s.VolumeMount] = []
    for name, mount in sorted({mount["name"]: mount for mount in mounts}.items()):
        volumes.append({"hostPath": {"path": mount["hostPath"], "type": mount.get("pathType") or ""}, "name": name})
        volume_mounts.append({"mountPath": mount["mountPath"], "name": name})
        if mount.get("readOnly"):
            volume_mounts[-1]["readOnly"] = True
    metadata: k8s.ObjectMeta = {
        "labels": {"component": container["name"], "tier": "control-plane"},
        "name": container["name"],
        "namespace": "kube-system",
    }
    if annotations:
        metadata["annotations"] = annotations
    spec: k8s.PodSpec = {
        "containers": [{**container, "volumeMounts": volume_mounts}],
        "hostNetwork": True,
        "priority": 2000001000,
        "priorityClassName": "system-node-critical",
        "securityContext": {"seccompProfile": {"type": "RuntimeDefault"}},
        "volumes": volumes,
    }
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec, "status": {}}


def etcd(
    cluster: Cluster, local: Local, initial_cluster: dict[str, str], state: str = "new", lacks_livez: bool = False
) -> k8s.Pod:
    """Return etcd's static Pod. With `lacks_livez`, the probes are those for an etcd before 3.5.11."""
    is_oldest = not changes.ETCD_HAS_READINESS_PROBE.is_in(cluster.kubeadm.minor)
    lacks_livez = lacks_livez or is_oldest
    live = "/health?exclude=NOSPACE&serializable=true" if lacks_livez else "/livez"
    ready = "/health?serializable=false" if lacks_livez else "/readyz"
    flags = etcd_flags(cluster, local, initial_cluster, state)
    container = _container(cluster, "etcd", "etcd", flags, cpu="100m", memory="100Mi")
    container["image"] = cluster.etcd_image
    endpoint = _etcd_probe_endpoint(cluster, local)
    container |= _probes(cluster, *endpoint, live=live, start=ready, ready="" if is_oldest else ready)
    mounts = [
        _mount("etcd-certs", f"{cluster.certificates_dir}/etcd", read_only=False),
        _mount("etcd-data", cluster.etcd_data_dir, read_only=False),
    ]
    client_url = f"https://{ip_family.host_port(local.advertise_address, 2379)}"
    annotations = {"kubeadm.kubernetes.io/etcd.advertise-client-urls": client_url}
    pod = _static_pod(container, mounts, annotations)
    pod["spec"]["containers"][0]["volumeMounts"].reverse()  # Upstream lists the data first, and users edit by line.
    return pod


def kube_apiserver(cluster: Cluster, local: Local) -> k8s.Pod:
    container = _container(cluster, "kube-apiserver", "apiServer", apiserver_flags(cluster, local), cpu="250m")
    container |= _probes(
        cluster, local.advertise_address, local.bind_port, live="/livez", start="/livez", ready="/readyz"
    )
    annotations = {ENDPOINT_ANNOTATION: local.local_endpoint()}
    return _static_pod(container, [*_certificate_mounts(cluster), *cluster.extra_volumes("apiServer")], annotations)


def kube_controller_manager(cluster: Cluster, local: Local, external_ca: bool = False) -> k8s.Pod:
    flags = controller_manager_flags(cluster, external_ca)
    container = _container(cluster, "kube-controller-manager", "controllerManager", flags, cpu="200m")
    container |= _probes(
        cluster, _bound_address(cluster, "controllerManager"), 10257, live="/healthz", start="/healthz"
    )
    kubeconfig = _mount("kubeconfig", f"{config.KUBERNETES_DIR}/controller-manager.conf", "FileOrCreate")
    mounts = [*_certificate_mounts(cluster), kubeconfig, *cluster.extra_volumes("controllerManager")]
    return _static_pod(container, mounts, annotations={})


def kube_scheduler(cluster: Cluster, local: Local) -> k8s.Pod:
    container = _container(cluster, "kube-scheduler", "scheduler", scheduler_flags(), cpu="100m")
    has_readiness = changes.SCHEDULER_HAS_READINESS_PROBE.is_in(cluster.kubeadm.minor)
    live, ready = ("/livez", "/readyz") if has_readiness else ("/healthz", "")
    container |= _probes(cluster, _bound_address(cluster, "scheduler"), 10259, live=live, start=live, ready=ready)
    kubeconfig = _mount("kubeconfig", f"{config.KUBERNETES_DIR}/scheduler.conf", "FileOrCreate")
    return _static_pod(container, [kubeconfig, *cluster.extra_volumes("scheduler")], annotations={})
