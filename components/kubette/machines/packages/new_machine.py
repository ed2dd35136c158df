"""Pure: the files of apt and dpkg on a new machine, as if a release had been installed from its repository."""

from kubette.api import releases
from kubette.machines.packages import control_file, dpkg_status, repository, sources

LIST_FILE = "etc/apt/sources.list.d/kubernetes.list"
KEYRING = "etc/apt/keyrings/kubernetes-apt-keyring.gpg"
# A user who follows the installation guide writes KEYRING, and gpg would refuse to overwrite ours. Until then, this
# file is used.
BUILT_IN_KEYRING = "etc/apt/keyrings/kubette.gpg"
KEYRING_TEXT = (
    "This stands for the key of https://pkgs.k8s.io: kubette serves its packages from the list of releases, "
    "without a network.\n"
)


def files(kubernetes_version: str, architecture: str, by_hand: bool = False) -> dict[str, tuple[str, int]]:
    """Return the text and the mode of each file, by its path below the machine's root."""
    release = releases.parse(kubernetes_version)
    # apt refuses one source with two different keyrings. With `./`, ours differs from the one that the user will add.
    suite = "./" if by_hand else "/"
    line = f"deb [signed-by=/{KEYRING}] {repository.stable_address(release)} {suite}\n"
    number = repository.package_version(release)
    packages = [
        repository.package(name, number, release.minor, architecture) for name in ("kubeadm", "kubectl", "kubelet")
    ]
    packages += repository.companion_packages(release.minor, architecture)
    packages.sort(key=lambda package: package["Package"])
    found = {
        LIST_FILE: line,
        BUILT_IN_KEYRING if by_hand else KEYRING: KEYRING_TEXT,
        "var/lib/dpkg/status": control_file.render(dpkg_status.installed(package) for package in packages),
        f"{repository.RELEASES_DIRECTORY[1:]}/default": f"{release}\n",
    }
    for package in packages:
        found[f"var/lib/dpkg/info/{package['Package']}.list"] = "".join(
            f"{path}\n" for path in repository.paths(package)
        )
        found |= {path[1:]: text for path, text in repository.content(package).items()}
    for source in sources.read(line, LIST_FILE):
        found[f"var/lib/apt/lists/{source.index_file}"] = control_file.render(
            repository.serve(source, architecture) or []
        )
    return {path: (text, 0o644) for path, text in found.items()}
