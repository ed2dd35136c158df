"""Pure: the configuration of a machine's runtime, which is the embedded one or the host's containerd.

The files are written once, and then belong to the user.
"""

import json
from collections.abc import Sequence

from kubette.api import releases
from kubette.component_base.configuration.containerd import document, known
from kubette.component_base.node import load_balancer_network
from kubette.machines import spec
from kubette.stdx.ip_family import IPV4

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

{mirrors}[host."https://{registry}"]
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


def _cni_template(cluster: spec.Cluster) -> str:
    """Return the template in which containerd puts the node's pod ranges."""
    routes = [{"dst": family.everything} for family in cluster.families]
    if IPV4 in cluster.families:
        routes.append({"dst": str(load_balancer_network.NETWORK)})
    ranges = [[{"subnet": f"{{{{index .PodCIDRRanges {index}}}}}"}] for index in range(len(cluster.families))]
    plugins = [
        # With ptp, every packet of a pod passes the machine's routing, where Services and network policies are.
        # Addresses are kept in /run, so those of pods that a power cut has ended are free again.
        {"type": "ptp", "ipam": {"type": "host-local", "dataDir": "/run/cni", "ranges": ranges, "routes": routes}},
        # Responses from a LoadBalancer Service come from a loopback address.
        {"type": "tuning", "sysctl": {"net.ipv4.conf.eth0.route_localnet": "1"}},
        {"type": "portmap", "capabilities": {"portMappings": True}},
    ]
    return json.dumps({"cniVersion": "0.4.0", "name": "kubette", "plugins": plugins}, indent=2) + "\n"


def embedded_settings(cluster: spec.Cluster) -> document.Values:
    """Return the embedded runtime's settings with the cluster's patches. Raises ValueError."""
    values = dict(known.OF_MACHINE)
    for patch in cluster.containerd_patches:
        values |= document.parse(patch)
    return values


def check_patches(cluster: spec.Cluster) -> None:
    """Raise ValueError for a patch that would stop the runtime, or would have no effect."""
    values = embedded_settings(cluster)
    for registry in document.names_in(values, (*document.REGISTRY, "mirrors")):
        if "/" in registry or not registry.strip("."):
            raise ValueError(f'"{registry}" is not the name of a registry')
    if cluster.has_containerd:
        return
    known.check(values)
    if unknown := known.unknown(values):
        raise ValueError(f"kubette's embedded runtime has no setting {document.dotted(unknown[0])}")


def _patched(text: str, patches: Sequence[str]) -> tuple[str, dict[str, str]]:
    """Return the real containerd's file, and the part of each registry's hosts.toml that lists its mirrors.

    containerd takes no mirrors in a file that names a directory of registries, and the catalogue needs one.
    """
    if not patches:
        return text, {}
    values = document.flattened(text)
    mirrors = {}
    for patch in patches:
        for keys, value in document.flattened(patch).items():
            match keys, value:
                case (*_, "mirrors", registry, "endpoint"), list(urls):
                    name = "_default" if registry == "*" else registry
                    mirrors[name] = "".join(f"[host.{document.literal(url)}]\n" for url in urls)
                case _:
                    values[keys] = value
    return document.text(values), mirrors


def embedded_files(cluster: spec.Cluster) -> dict[str, tuple[str, int]]:
    """Return the same as `files` for the embedded runtime."""
    texts = {"etc/containerd/config.toml": document.text(embedded_settings(cluster))}
    if not cluster.has_default_cni:
        texts["etc/systemd/system/containerd.service.d/10-no-default-cni.conf"] = _WITHOUT_DEFAULT_CNI
    return {path: (text, 0o644) for path, text in texts.items()}


def files(cluster: spec.Cluster, snapshotter: str) -> dict[str, tuple[str, int]]:
    """Return the text and the mode of each file, by its path below the machine's root."""
    pause = releases.companions(releases.parse(cluster.kubernetes_version).minor).pause
    template = "/etc/containerd/cni.template" if cluster.has_default_cni else ""
    config = _CONFIG.format(pause=pause, snapshotter=snapshotter, template=template)
    config, hosts = _patched(config, cluster.containerd_patches)
    for name, registry in REGISTRIES.items():
        mirrors = hosts.get(name, hosts.get("_default", ""))
        hosts[name] = _HOSTS.format(port=CATALOGUE_PORT, registry=registry, mirrors=mirrors)
    hosts |= {f"localhost:{port}": f'[host."http://{spec.HOST_NAME}:{port}"]\n' for port in cluster.host_ports}
    texts = {
        "etc/containerd/config.toml": config,
        "etc/containerd/cni.template": _cni_template(cluster),
        **{f"etc/containerd/certs.d/{name}/hosts.toml": text for name, text in hosts.items()},
        "etc/systemd/system/kubette-catalogue.service": _CATALOGUE_UNIT,
        "etc/systemd/system/containerd.service.d/10-catalogue.conf": _DROP_IN,
    }
    return {path: (text, 0o644) for path, text in texts.items()}
