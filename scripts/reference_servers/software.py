"""The read-only layers of every server's disk: Debian, and Kubernetes with its images. They are kept in the cache."""

import fcntl
import hashlib
import os
import re
import shutil
from pathlib import Path

from emulated_hosts import systems
from emulated_hosts.commands import BuildError, run
from harness.images.oci_images import Entry, Layout, file, layer, symlink

CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "kubette/hosts")
KUBERNETES = CACHE.parent / "judges/bin"
ENTRYPOINTS = Path(__file__).with_name("entrypoints")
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


def build() -> tuple[Path, Path]:
    """Return the layers of Kubernetes and of Debian, and build those first that are not in the cache."""
    if not (KUBERNETES / "kubeadm").exists():
        raise BuildError(f"cannot find kubeadm in {KUBERNETES}: `scripts/test --judges` installs it")
    version = run([KUBERNETES / "kubeadm", "version", "--output=short"]).strip()
    recipe = b"".join(path.read_bytes() for path in [Path(__file__), *sorted(ENTRYPOINTS.iterdir())])
    kubernetes = CACHE / f"kubernetes-{version}-{hashlib.sha256(recipe).hexdigest()[:8]}"
    CACHE.mkdir(parents=True, exist_ok=True)
    with (CACHE / "servers.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        coredns = _install_coredns()
        debian = systems.build(DEBIAN, CACHE)
        if not kubernetes.exists():
            partial = CACHE / "kubernetes.partial"
            shutil.rmtree(partial, ignore_errors=True)
            _write_kubernetes(partial, version, debian, coredns)
            partial.rename(kubernetes)
    return kubernetes, debian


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


def _write_kubernetes(root: Path, version: str, debian: Path, coredns: Path) -> None:
    for directory in ("usr/bin", "usr/share"):
        (root / directory).mkdir(parents=True)
    for name in ("kubeadm", "kubelet", "kubectl"):
        shutil.copy(KUBERNETES / name, root / "usr/bin")
    programs = {"coredns": coredns, "etcd": debian / "usr/bin/etcd", "pause": debian / "usr/bin/catatonit"}
    shell = layer(*_with_libraries(debian, *IN_EVERY_IMAGE), symlink("bin", "usr/bin"))
    layout = Layout(root / "layout")
    images = run([KUBERNETES / "kubeadm", "config", "images", "list", "--kubernetes-version", version])
    (root / "usr/share/kubernetes-images").write_text(images)
    for image in images.split():
        name = Path(image).name.partition(":")[0]
        own = layer(*_program(name, programs.get(name, KUBERNETES / name)), *_tools(name, debian))
        layout.add(image, [shell, own], Entrypoint=[name], Env=["PATH=/usr/local/bin:/usr/sbin:/usr/bin"])
    unshare = ["unshare", "--mount", "--net", "--pid", "--fork", "--kill-child"]
    run([*unshare, "env", "-i", "PATH=/usr/sbin:/usr/bin", "sh", "-ec", UNPACK_IMAGES, "sh", debian, root])
    shutil.rmtree(layout.path)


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
