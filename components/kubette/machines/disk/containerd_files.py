"""Pure: the configuration of a machine's runtime, which is the embedded one or the host's containerd.

They are written once, and are the user's then.
"""

import json

from kubette.api import releases
from kubette.component_base.node import load_balancer_network
from kubette.machines import spec
from kubette.runtime.config_toml import document, known

CATALOGUE_PORT = 10270
CNI_PLUGINS = ("ptp", "host-local", "tuning", "portmap", "loopback")
# The registries whose images the catalogue knows, and where they are.
REGISTRIES = {
    "docker.io": "registry-1.docker.io",
    "registry.k8s.io": "registry.k8s.io",
    "k8s.gcr.io": "k8s.gcr.io",
    "gcr.io": "gcr.io",
}

_CONFIG = """version = 2

[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "registry.k8s.io/pause:{pause}"
  # A host that is a container itself may not lower it.
  restrict_oom_score_adj = true
  enable_unprivileged_ports = true
  enable_unprivileged_icmp = true

[plugins."io.containerd.grpc.v1.cri".containerd]
  snapshotter = "{snapshotter}"

[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
  runtime_type = "io.containerd.runc.v2"

[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]
  # runc, after one more step for the images of kubette-catalogue.service.
  BinaryName = "/run/kubette-catalogue/runc"
  SystemdCgroup = false

[plugins."io.containerd.grpc.v1.cri".cni]
  bin_dir = "/opt/cni/bin"
  conf_template = "{template}"

[plugins."io.containerd.grpc.v1.cri".registry]
  config_path = "/etc/containerd/certs.d"
"""
_HOSTS = """# Asked from the first [host] on, and the server last: the cluster's own images, the registry, the \
catalogue's stand-ins.
server = "http://127.0.0.1:{port}/all"

[host."http://127.0.0.1:{port}/own"]
  capabilities = ["pull", "resolve"]

[host."https://{registry}"]
  capabilities = ["pull", "resolve"]
"""
_CATALOGUE_UNIT = f"""[Unit]
Description=kubette's image catalogue as a registry

[Service]
Type=notify
ExecStart=kubette-catalogue --port={CATALOGUE_PORT}
Restart=always
"""
_DROP_IN = """[Unit]
Wants=kubette-catalogue.service
After=kubette-catalogue.service
"""
_WITHOUT_DEFAULT_CNI = """[Service]
ExecStart=
ExecStart=/usr/bin/containerd --default-cni=false
"""
# ptp: every packet of a pod passes the machine's routing, where Services and network policies are.
_NETWORK = {
    "cniVersion": "0.4.0",
    "name": "kubette",
    "plugins": [
        # Addresses are kept in /run: those of pods that a power cut has ended are free again.
        {
            "type": "ptp",
            "ipam": {
                "type": "host-local",
                "dataDir": "/run/cni",
                "subnet": "{{.PodCIDR}}",
                "routes": [{"dst": "0.0.0.0/0"}, {"dst": str(load_balancer_network.NETWORK)}],
            },
        },
        # Responses from a LoadBalancer Service come from a loopback address.
        {"type": "tuning", "sysctl": {"net.ipv4.conf.eth0.route_localnet": "1"}},
        {"type": "portmap", "capabilities": {"portMappings": True}},
    ],
}


def embedded_files(cluster: spec.Cluster) -> dict[str, tuple[str, int]]:
    """Return the same as `files` for the embedded runtime."""
    texts = {"etc/containerd/config.toml": document.text(known.OF_MACHINE)}
    if not cluster.has_default_cni:
        texts["etc/systemd/system/containerd.service.d/10-no-default-cni.conf"] = _WITHOUT_DEFAULT_CNI
    return {path: (text, 0o644) for path, text in texts.items()}


def files(cluster: spec.Cluster, snapshotter: str) -> dict[str, tuple[str, int]]:
    """Return the text and the mode of each file, by its path below the machine's root."""
    pause = releases.companions(releases.parse(cluster.kubernetes_version).minor).pause
    hosts = {name: _HOSTS.format(port=CATALOGUE_PORT, registry=registry) for name, registry in REGISTRIES.items()}
    hosts |= {f"localhost:{port}": f'[host."http://{spec.HOST_NAME}:{port}"]\n' for port in cluster.host_ports}
    template = "/etc/containerd/cni.template" if cluster.has_default_cni else ""
    texts = {
        "etc/containerd/config.toml": _CONFIG.format(pause=pause, snapshotter=snapshotter, template=template),
        "etc/containerd/cni.template": json.dumps(_NETWORK, indent=2) + "\n",
        **{f"etc/containerd/certs.d/{name}/hosts.toml": text for name, text in hosts.items()},
        "etc/systemd/system/kubette-catalogue.service": _CATALOGUE_UNIT,
        "etc/systemd/system/containerd.service.d/10-catalogue.conf": _DROP_IN,
    }
    return {path: (text, 0o644) for path, text in texts.items()}
