"""What `kubette up` proposes when it has ended, in words that work when they are typed."""

import os
import shutil
from collections.abc import Mapping
from pathlib import Path

from kubette.machines import spec
from kubette.machines.spec import DEFAULT_NAME
from kubette.stdx import shell_quoting
from kubette.stdx.ip_family import IPV6


class Typed:
    """How the user types `kubette` or `kubectl`: the name alone where that finds one, else the path of `ours`."""

    def __init__(self, ours: Mapping[str, Path], environ: Mapping[str, str]) -> None:
        folders = environ.get("PATH", "").split(os.pathsep)
        if "UV" in environ:  # uv puts the environment's programs on the PATH of what it runs, not on the user's
            folders = [folder for folder in folders if Path(folder) != ours["kubette"].parent]
        self._ours = ours
        self._path = os.pathsep.join(folders)

    def found(self, name: str) -> str | None:
        """Return the program that the user's PATH finds."""
        return shutil.which(name, path=self._path)

    def __call__(self, name: str) -> str:
        ours = self._ours[name]
        found = self.found(name)
        # Any kubectl will do; another kubette may be of another release.
        if found and (name == "kubectl" or Path(found).resolve() == ours.resolve()):
            return name
        return shell_quoting.quote(str(ours)) if ours.exists() else name


def _flag(cluster: spec.Cluster) -> str:
    return "" if cluster.name == DEFAULT_NAME else f" --name {shell_quoting.quote(cluster.name)}"


def by_hand(cluster: spec.Cluster, typed: Typed) -> list[str]:
    """Return the next steps after `--machines-only`."""
    name = _flag(cluster)
    first = cluster.control_planes[0].name
    kubectl = typed("kubectl")
    kubette = typed("kubette")
    if cluster.is_bare:
        return [f"  {kubette} ssh{name} {first}", '  then follow "Kubernetes The Hard Way".']
    more = f" --control-plane-endpoint={cluster.endpoint} --upload-certs" if len(cluster.control_planes) > 1 else ""
    if cluster.service_network != spec.SERVICE_NETWORK:
        more += f" --service-cidr={cluster.service_network}"
    if cluster.families[0] == IPV6:
        more += f" --apiserver-advertise-address={cluster.control_planes[0].address}"
    return [
        f"  {kubette} ssh{name} {first}",
        (
            f"    kubeadm init --pod-network-cidr={cluster.pod_network} "
            f"--kubernetes-version={cluster.kubernetes_version}{more}"
        ),
        "  then run the kubeadm join command that it prints on the other machines, and on the host:",
        f"  {kubette} kubeconfig{name} > config && {kubectl} --kubeconfig=config get nodes",
    ]


def of_own_cluster(cluster: spec.Cluster, typed: Typed) -> list[str]:
    """Return the next steps for machines on which the user has already set Kubernetes up."""
    name = _flag(cluster)
    kubette = typed("kubette")
    return [
        f"  {kubette} kubeconfig{name} > config && {typed('kubectl')} --kubeconfig=config get nodes",
        f"  {kubette} doctor{name}",
        f"  {kubette} ssh{name} {cluster.first_server.name}",
    ]


def of_cluster(cluster: spec.Cluster, typed: Typed) -> list[str]:
    """First commands for a cluster that is up."""
    name = _flag(cluster)
    worker = (cluster.workers or cluster.control_planes)[0].name
    kubectl = typed("kubectl")
    kubette = typed("kubette")
    return [
        f"  {kubectl} get nodes",
        f"  {kubectl} create deployment web --image=nginx --replicas=3 && {kubectl} expose deployment web --port=80",
        f"  {kubectl} get pods -o wide",
        f"  {kubette} ssh{name} {worker}",
        f"  {kubette} status{name}",
        f"  {kubette} ui{name}",
        f"  {kubette} lab{name} list",
        f"  {kubette} down{name}",
    ]


def of_copy(cluster: spec.Cluster, typed: Typed) -> list[str]:
    """Return first commands for a copy. They name its context, so that they can never reach the original."""
    name = _flag(cluster)
    kubectl = f"{typed('kubectl')} --context {cluster.context}"
    kubette = typed("kubette")
    return [
        f"  {kubectl} get nodes",
        f"  {kubectl} get poddisruptionbudgets --all-namespaces",
        f"  {kubette} doctor{name}",
        f"  {kubette} ui{name}",
        f"  {kubette} down{name} --purge",
    ]
