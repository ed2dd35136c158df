"""The read-only layers of every server's disk: Debian, and Kubernetes with its images. They are kept in the cache."""

import fcntl
import hashlib
import os
import re
import shutil
from collections.abc import Sequence
from pathlib import Path

from emulated_hosts import systems
from emulated_hosts.commands import BuildError, run
from harness.images.oci_images import Entry, Layout, file, layer, symlink

CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "kubette/hosts")
KUBERNETES = CACHE.parent / "judges/bin"
ENTRYPOINTS = Path(__file__).with_name("entrypoints")
ON_SERVERS = ("kubeadm", "kubelet", "kubectl")
IN_IMAGES = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy")
COREDNS_VERSION = "1.8.4"
PACKAGES = (
    *("systemd-sysv", "dbus", "openssh-server", "sudo", "python3", "curl", "ca-certificates", "procps", "kmod"),
    *("iproute2", "iptables", "conntrack", "ethtool", "haproxy"),
    *("containerd", "runc", "containernetworking-plugins", "etcd-server", "etcd-client", "catatonit"),
)
# The entry points need the two programs, and conda-forge's builds need the libraries.
IN_EVERY_IMAGE = ("usr/bin/sh", "usr/bin/sed", *(f"usr/lib/*/lib{name}.so.?" for name in ("dl", "pthread", "resolv")))
DEBIAN = systems.System("trixie", "3.13", systems.AMD64, PACKAGES, has_kernel=False)
# Debian's containerd unpacks the images once. Each server starts with a copy of its directory.
UNPACK_IMAGES = """
mount --bind -o ro "$1" "$1"
cd "$1"
mount --bind "$2" mnt
mount -t proc proc proc
mount -t tmpfs run run
mount -t tmpfs tmp tmp
printf 'version = 2\ndisabled_plugins = ["io.containerd.grpc.v1.cri"]' >run/config.toml
chroot . containerd --config /run/config.toml --root /mnt/var/lib/containerd &
until [ -e run/containerd/containerd.sock ]; do kill -0 $!; sleep 0.1; done
tar --create --directory mnt/layout . | chroot . ctr --namespace=k8s.io images import -
kill $! && wait
"""


def build(sources: Sequence[Path]) -> tuple[Path, Path]:
    """Return the layers of Kubernetes and of Debian, and build those first that are not in the cache.

    Each of `sources` has the programs of one release. The first is installed, and the others are there for upgrades.
    """
    if not sources and not (KUBERNETES / "kubeadm").exists():
        raise BuildError(f"cannot find kubeadm in {KUBERNETES}: `scripts/test --judges` installs it")
    releases = {_release_in(source): source for source in sources or [KUBERNETES]}
    kubernetes = CACHE / f"kubernetes-{'-'.join(releases)}-{_fingerprint(list(releases.values()))}"
    CACHE.mkdir(parents=True, exist_ok=True)
    with (CACHE / "servers.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        coredns = _install_coredns()
        debian = systems.build(DEBIAN, CACHE)
        if not kubernetes.exists():
            partial = CACHE / "kubernetes.partial"
            shutil.rmtree(partial, ignore_errors=True)
            _write_kubernetes(partial, releases, debian, coredns)
            partial.rename(kubernetes)
    return kubernetes, debian


def _release_in(source: Path) -> str:
    if missing := [name for name in (*ON_SERVERS, *IN_IMAGES) if not (source / name).is_file()]:
        raise BuildError(f"cannot find {', '.join(missing)} in {source}")
    return run([source / "kubeadm", "version", "--output=short"]).strip()


def _fingerprint(sources: list[Path]) -> str:
    """Return a text that changes with the recipe and with the programs, which are too large to read every time."""
    found = hashlib.sha256()
    for path in [Path(__file__), *sorted(ENTRYPOINTS.iterdir())]:
        found.update(path.read_bytes())
    for source in sources:
        for path in [source / name for name in (*ON_SERVERS, *IN_IMAGES, "etcd")]:
            found.update(f"{path.stat().st_size} {path.stat().st_mtime_ns}".encode() if path.exists() else b"")
    return found.hexdigest()[:8]


def _install_coredns() -> Path:
    prefix = CACHE / f"coredns-{COREDNS_VERSION}"
    program = prefix / "bin/coredns"
    if not program.exists():
        if not shutil.which("micromamba"):
            raise BuildError("cannot install CoreDNS: micromamba is not on the PATH")
        run(
            ["micromamba", "create", "--yes", "--prefix", prefix, "--channel=conda-forge", f"coredns={COREDNS_VERSION}"]
        )
    return program


def _write_kubernetes(root: Path, releases: dict[str, Path], debian: Path, coredns: Path) -> None:
    for directory in ("usr/bin", "usr/share"):
        (root / directory).mkdir(parents=True)
    layout = Layout(root / "layout")
    images = {}
    for release, source in releases.items():
        (root / "opt/kubernetes" / release).mkdir(parents=True)
        for name in ON_SERVERS:
            shutil.copy(source / name, root / "opt/kubernetes" / release)
        images[release] = run([source / "kubeadm", "config", "images", "list", "--kubernetes-version", release])
        _add_images(layout, images[release].split(), source, debian, coredns)
    installed = next(iter(releases))
    for name in ON_SERVERS:
        (root / "usr/bin" / name).symlink_to(f"/opt/kubernetes/{installed}/{name}")
    (root / "usr/share/kubernetes-images").write_text(images[installed])
    unshare = ["unshare", "--mount", "--net", "--pid", "--fork", "--kill-child"]
    run([*unshare, "env", "-i", "PATH=/usr/sbin:/usr/bin", "sh", "-ec", UNPACK_IMAGES, "sh", debian, root])
    shutil.rmtree(layout.path)


def _add_images(layout: Layout, images: list[str], source: Path, debian: Path, coredns: Path) -> None:
    stand_ins = {"coredns": coredns, "etcd": debian / "usr/bin/etcd", "pause": debian / "usr/bin/catatonit"}
    shell = layer(*_with_libraries(debian, *IN_EVERY_IMAGE), symlink("bin", "usr/bin"))
    for image in images:
        name = Path(image).name.partition(":")[0]
        if name == "etcd" and (source / name).exists():  # Unlike Debian's, it takes kubeadm's flags as they are.
            main = [file("usr/local/bin/etcd", (source / name).read_bytes(), 0o755)]
        else:
            main = _program(name, stand_ins.get(name, source / name))
        own = layer(*main, *_tools(name, debian))
        layout.add(image, [shell, own], Entrypoint=[name], Env=["PATH=/usr/local/bin:/usr/sbin:/usr/bin"])


def _program(name: str, program: Path) -> list[Entry]:
    """Return an image's main program, behind its entry point if it needs one."""
    entrypoint = ENTRYPOINTS / f"{name}.sh"
    if not entrypoint.exists():
        return [file(f"usr/local/bin/{name}", program.read_bytes(), 0o755)]
    return [
        file(f"usr/local/bin/{name}", entrypoint.read_bytes(), 0o755),
        file(f"usr/bin/{name}", program.read_bytes(), 0o755),
    ]


def _tools(name: str, debian: Path) -> list[Entry]:
    """Return the other programs of an image."""
    if name == "etcd":
        return _with_libraries(debian, "usr/bin/etcdctl", "usr/bin/etcdutl")
    if name != "kube-proxy":
        return []
    entries = _with_libraries(debian, "usr/bin/mount", "usr/sbin/xtables-nft-multi", "usr/lib/*/xtables/*.so")
    for family in ("iptables", "ip6tables"):
        entries += [symlink(f"usr/sbin/{family}{verb}", "xtables-nft-multi") for verb in ("", "-save", "-restore")]
    return entries


def _with_libraries(debian: Path, *patterns: str) -> list[Entry]:
    names = [str(path.relative_to(debian)) for pattern in patterns for path in debian.glob(pattern)]
    libraries = re.findall(r"/(\S+) \(0x", run(["chroot", debian, "ldd", *names]))
    return [file(name, (debian / name).read_bytes(), 0o755) for name in sorted({*names, *libraries})]
