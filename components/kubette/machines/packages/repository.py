"""Pure: what pkgs.k8s.io serves, for each minor line: the packages of every release in the list of releases.

`/core:/stable:/v1.31/deb/` holds the releases v1.31.0 and later of that line, `/core:/prerelease:/v1.31/deb/` its
alpha, beta and rc releases. The packages of a line are the programs that carry the release's version, and the cri-tools
and kubernetes-cni that came out with it.
"""

import re

from kubette.api import changes, releases
from kubette.machines.packages.control_file import Stanza
from kubette.machines.packages.sources import Source

NAMES = ("cri-tools", "kubeadm", "kubectl", "kubelet", "kubernetes-cni")
HOST = "pkgs.k8s.io"
KEY_ID = "234654DA9A296436"  # of the project isv:kubernetes, which signs the indexes
REVISION = "1.1"
RELEASES_DIRECTORY = "/var/lib/kubette/releases"  # where component_base.version looks
NO_KEY = f"The following signatures couldn't be verified because the public key is not available: NO_PUBKEY {KEY_ID}"
OFFERED = f"kubette has v1.{releases.OLDEST_MINOR} to v1.{releases.NEWEST_MINOR} of core:/stable: and core:/prerelease:"
ONLY_KUBERNETES = (
    "N: kubette supplies only Kubernetes' packages. Install another one from its .deb file, or install it on the host "
    "and reboot the machine."
)

_ADDRESS = re.compile(r"https?://pkgs\.k8s\.io/core:/(stable|prerelease):/v1\.(\d+)/deb/?")
_RETIRED = re.compile(r"https?://(apt\.kubernetes\.io|packages\.cloud\.google\.com/apt)/dists/kubernetes-")
_ABOUT = {
    "cri-tools": ("Command-line utility for interacting with a container runtime", "/usr/bin/crictl"),
    "kubeadm": ("Command-line utility for administering a Kubernetes cluster", "/usr/bin/kubeadm"),
    "kubectl": ("Command-line utility for interacting with a Kubernetes cluster", "/usr/bin/kubectl"),
    "kubelet": ("Node agent for Kubernetes clusters", "/usr/bin/kubelet"),
    "kubernetes-cni": ("Binaries required to provision kubernetes container networking", ""),
}
# The program whose release each package selects. kubectl is always the official binary, so its package is only a
# version number.
_PROGRAMS = {"cri-tools": "crictl", "kubeadm": "kubeadm", "kubelet": "kubelet"}


def is_retired(uri: str) -> bool:
    """Return whether a URI is in the repository that pkgs.k8s.io has replaced. Many guides still name it."""
    return _RETIRED.match(uri) is not None


def package_version(release: releases.Release) -> str:
    """Return a version such as `1.31.0-1.1`. A tilde sorts a prerelease before its release."""
    return f"{str(release)[1:].replace('-', '~', 1)}-{REVISION}"


def stable_address(release: releases.Release) -> str:
    """Return the repository of a release's line."""
    return f"https://{HOST}/core:/stable:/{release.line}/deb/"


def debian_architecture(machine: str) -> str:
    """Return Debian's name for what `uname -m` prints."""
    return {"x86_64": "amd64", "aarch64": "arm64"}.get(machine, machine)


def locate(url: str) -> tuple[Source, str]:
    """Split a file's URL into its repository and its path there."""
    start, directory, path = url.partition("/deb/")
    return Source(start + directory, "/"), path.removeprefix("./")


def source_of_list(name: str) -> Source | None:
    """Return the repository from which a file in /var/lib/apt/lists has come, if it is one of ours."""
    source, _ = locate(f"https://{name.replace('_', '/')}")
    return source if _ADDRESS.fullmatch(source.uri) else None


def serve(source: Source, architecture: str) -> list[Stanza] | None:
    """Return the Packages index at a source's address; None when there is no such repository."""
    found = _ADDRESS.fullmatch(source.uri)
    if found is None or source.suite not in ("/", "./"):
        return None
    minor = int(found[2])
    listed = releases.RELEASES if found[1] == "stable" else releases.PRERELEASES
    of_line = [release for release in listed if release.minor == minor]
    if not of_line:
        return None
    stanzas = [
        package(name, package_version(r), minor, architecture)
        for r in of_line
        for name in ("kubeadm", "kubectl", "kubelet")
    ]
    return [*companion_packages(minor, architecture), *stanzas]


def companion_packages(minor: int, architecture: str) -> list[Stanza]:
    """Return the packages cri-tools and kubernetes-cni of a minor release."""
    line = releases.companions(minor)
    versions = {"cri-tools": line.cri_tools, "kubernetes-cni": line.cni_plugins}
    return [package(name, f"{number}-{REVISION}", minor, architecture) for name, number in versions.items()]


def package(name: str, package_version: str, minor: int, architecture: str) -> Stanza:
    """Return the index's stanza of one package."""
    dependencies = {"kubelet": "kubernetes-cni (>= 1.2.0)"}
    if not changes.NO_CRICTL.is_in(minor):
        dependencies["kubeadm"] = "cri-tools (>= 1.30.0)"
    depends = dependencies.get(name, "")
    return {
        "Package": name,
        "Priority": "optional",
        "Section": "net" if name in ("kubelet", "kubernetes-cni") else "admin",
        "Maintainer": "Kubernetes Authors <dev@kubernetes.io>",
        "Architecture": architecture,
        "Version": package_version,
        **({"Depends": depends} if depends else {}),
        "Filename": f"{architecture}/{name}_{package_version}_{architecture}.deb",
        "Description": f"{_ABOUT[name][0]}\n {_ABOUT[name][0]}.",
        "Homepage": "https://kubernetes.io",
    }


def content(stanza: Stanza) -> dict[str, str]:
    """Return a package's files. They only name its release, because one program serves all releases."""
    program = _PROGRAMS.get(stanza["Package"])
    number = "v" + stanza["Version"].rpartition("-")[0].replace("~", "-")
    return {f"{RELEASES_DIRECTORY}/{program}": number + "\n"} if program else {}


def paths(stanza: Stanza) -> list[str]:
    """Return what `dpkg -L` lists."""
    program = _ABOUT[stanza["Package"]][1]
    return [path for path in (program, *content(stanza)) if path]
