"""The Debian systems that the hosts are made from. Each is built once with debootstrap and kept in the cache."""

import hashlib
import os
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path

from emulated_hosts.commands import run

COMMON_PACKAGES = ("python3-venv", "busybox-static", "kmod", "procps", "uidmap", "ca-certificates")
SYSTEMD_PACKAGES = ("systemd-sysv", "udev", "dbus", "dbus-user-session", "libpam-systemd")
# The packages' install scripts run as root. They must not signal this computer's processes, or leave a daemon behind.
APART = ("unshare", "--mount-proc", "--pid", "--fork", "--kill-child")


@dataclass(frozen=True)
class Architecture:
    debian: str
    machine: str  # as `uname -m` prints it
    qemu_flags: tuple[str, ...]
    console: str

    @property
    def is_foreign(self) -> bool:
        return self.machine != os.uname().machine


# These processors are the oldest that the wheels support. Newer ones have features that are slow to emulate.
AMD64 = Architecture("amd64", "x86_64", ("-machine", "q35", "-cpu", "Westmere"), "ttyS0")
ARM64 = Architecture("arm64", "aarch64", ("-machine", "virt", "-cpu", "cortex-a72"), "ttyAMA0")


@dataclass(frozen=True)
class System:
    suite: str
    python: str
    architecture: Architecture
    packages: tuple[str, ...]
    has_kernel: bool = True

    @property
    def has_systemd(self) -> bool:
        return "systemd-sysv" in self.packages

    @property
    def cache_name(self) -> str:
        digest = hashlib.sha256(" ".join(self.packages).encode()).hexdigest()[:8]
        return f"{self.suite}-{self.architecture.debian}-{digest}"


DEBIAN_12 = System("bookworm", "3.11", AMD64, (*COMMON_PACKAGES, *SYSTEMD_PACKAGES))
DEBIAN_13 = System("trixie", "3.13", AMD64, (*COMMON_PACKAGES, *SYSTEMD_PACKAGES, "apparmor", "rust-coreutils"))
DEBIAN_13_ARM64 = System("trixie", "3.13", ARM64, COMMON_PACKAGES)

ENGINE_PACKAGES = ("docker.io", "podman", "crun", "netavark", "aardvark-dns", "slirp4netns", "iproute2", "iptables")
DEBIAN_12_ENGINES = System("bookworm", "3.11", AMD64, (*COMMON_PACKAGES, *ENGINE_PACKAGES), has_kernel=False)
DEBIAN_13_ENGINES = System(
    "trixie",
    "3.13",
    AMD64,
    (*COMMON_PACKAGES, *SYSTEMD_PACKAGES, *ENGINE_PACKAGES, "docker-cli", "docker-buildx", "passt", "nftables"),
)


def build(system: System, cache: Path) -> Path:
    """Return the system's root directory in the cache, and build it first if it is not there."""
    root = cache / system.cache_name
    if root.exists():
        return root
    partial = root.with_suffix(".partial")
    shutil.rmtree(partial, ignore_errors=True)
    kernels = [f"linux-image-{system.architecture.debian}"] if system.has_kernel else []
    packages = ",".join([*system.packages, *kernels])
    flags = ["--variant=minbase", f"--arch={system.architecture.debian}", f"--include={packages}"]
    if not system.architecture.is_foreign:
        # The kernel's package would build a large initial RAM disk. We boot with a small one of our own.
        run([*APART, "debootstrap", *flags, system.suite, partial], {"INITRD": "No"})
    else:
        run(["debootstrap", "--foreign", *flags, system.suite, partial])
        _unpack_packages(partial)
        compile_python(partial, f"/usr/lib/python{system.python}", system, cache)
    shutil.rmtree(partial / "var/cache/apt/archives")
    partial.rename(root)
    return root


def _unpack_packages(root: Path) -> None:
    """Unpack the packages without their install scripts, which cannot run on another architecture."""
    for package in sorted((root / "var/cache/apt/archives").glob("*.deb")):
        with subprocess.Popen(["dpkg-deb", "--fsys-tarfile", package], stdout=subprocess.PIPE) as archive:
            subprocess.run(["tar", "-x", "--keep-directory-symlink", "-C", root], stdin=archive.stdout, check=True)
    # In a container, debootstrap leaves a link to the real /proc for its second stage.
    if (root / "proc").is_symlink():
        (root / "proc").unlink()
        (root / "proc").mkdir()
    for name in ("passwd", "group"):
        shutil.copy(root / f"usr/share/base-passwd/{name}.master", root / "etc" / name)
    certificates = [path.read_text() for path in sorted(root.glob("usr/share/ca-certificates/mozilla/*.crt"))]
    (root / "etc/ssl/certs/ca-certificates.crt").write_text("".join(certificates))
    run(["depmod", "--basedir", root, kernel_release(root)])


def compile_python(root: Path, directory: str, system: System, cache: Path) -> None:
    """Compile the modules in a directory of `root` with the same Python for this processor, which is much faster."""
    native = build(next(each for each in (DEBIAN_12, DEBIAN_13) if each.suite == system.suite), cache)
    compile_all = f"python3 -m compileall -q -j0 -s /mnt -p {directory} /mnt"
    script = f'mount --bind "$1" "$2/mnt" && mount -t tmpfs shm "$2/dev/shm" && chroot "$2" {compile_all}'
    run(["unshare", "--mount", "sh", "-c", script, "sh", root / directory.lstrip("/"), native])


def kernel_release(root: Path) -> str:
    (kernel,) = (root / "boot").glob("vmlinuz-*")
    return kernel.name.removeprefix("vmlinuz-")


def run_inside(root: Path, system: System, command: list[str]) -> str:
    """Run one of the system's programs in its root directory. A foreign program must not start another one."""
    if not system.architecture.is_foreign:
        return run(["chroot", root, *command])
    emulator = f"qemu-{system.architecture.machine}-static"
    shutil.copy(f"/usr/bin/{emulator}", root / emulator)
    output = run(["chroot", root, f"/{emulator}", *command])
    (root / emulator).unlink()
    return output
