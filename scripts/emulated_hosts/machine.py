"""Boots a host under QEMU, with software emulation and without a network device."""

import lzma
import os
import shutil
import subprocess
import threading
from collections.abc import Iterator
from pathlib import Path

from emulated_hosts import systems
from emulated_hosts.catalogue import Host
from emulated_hosts.commands import run

MEMORY = "3G"
ROOT_DISK_SIZE = "12G"
HOME_DISK_BYTES = 3 << 30
# Debian's kernel needs these modules to mount the root disk.
BOOT_MODULES = ("virtio_pci", "virtio_blk", "crc32c_generic", "ext4")
# The host's clock counts one nanosecond for each instruction, and skips the time in which nothing runs.
# So a result does not depend on what else this computer is doing.
OWN_TIME = ("-icount", "shift=0,sleep=off", "-rtc", "clock=vm")
REAL_TIME = ("-smp", "2")
# The mitigations and random addresses protect nothing here, and they are slow to emulate.
KERNEL_FLAGS = "quiet mitigations=off norandmaps systemd.show_status=false"


def make_disks(root: Path, host: Host, directory: Path) -> list[Path]:
    root_disk = directory / "root.img"
    home_disk = directory / "home.img"
    run(["mkfs.ext4", "-q", "-d", root, root_disk, ROOT_DISK_SIZE])
    home_disk.touch()
    os.truncate(home_disk, HOME_DISK_BYTES)
    run([f"mkfs.{host.home_file_system}", "-q", home_disk])
    return [root_disk, home_disk]


def make_initial_ram_disk(root: Path, directory: Path) -> Path:
    """Make an initial RAM disk that holds only busybox and the modules for the root disk."""
    tree = directory / "initrd"
    for name in ("dev", "root"):
        (tree / name).mkdir(parents=True)
    shutil.copy(_busybox(root), tree / "busybox")
    lines = ["#!/busybox sh", "/busybox mount -t devtmpfs dev /dev"]
    for module in _boot_modules(root):
        content = module.read_bytes()
        name = module.name.removesuffix(".xz")
        (tree / name).write_bytes(lzma.decompress(content) if module.suffix == ".xz" else content)
        lines.append(f"/busybox insmod /{name}")
    lines.append("/busybox mount -t ext4 /dev/vda /root")
    lines.append("/busybox mount --move /dev /root/dev")
    lines.append("exec /busybox switch_root /root /sbin/init")
    (tree / "init").write_text("\n".join(lines) + "\n")
    (tree / "init").chmod(0o755)
    archive = directory / "initrd.img"
    names = "\n".join(os.listdir(tree)).encode()
    with archive.open("wb") as file:
        subprocess.run(["cpio", "--quiet", "-o", "-H", "newc"], cwd=tree, input=names, stdout=file, check=True)
    return archive


def _busybox(root: Path) -> Path:
    path = root / "usr/bin/busybox"
    return path if path.exists() else root / "bin/busybox"


def _boot_modules(root: Path) -> list[Path]:
    """Return the modules' files in the order in which they must be loaded."""
    release = systems.kernel_release(root)
    listing = run(["modprobe", "--dirname", root, "--set-version", release, "--show-depends", "--all", *BOOT_MODULES])
    paths = [line.split()[1] for line in listing.splitlines() if line.startswith("insmod ")]
    return [Path(path) for path in dict.fromkeys(paths)]


def command(host: Host, kernel: Path, ram_disk: Path, disks: list[Path], in_real_time: bool) -> list[str]:
    architecture = host.system.architecture
    words = [f"qemu-system-{architecture.machine}", *architecture.qemu_flags, "-accel", "tcg"]
    words += ["-m", MEMORY, *(REAL_TIME if in_real_time else OWN_TIME)]
    words += ["-nodefaults", "-nic", "none", "-display", "none", "-serial", "stdio", "-device", "virtio-rng-pci"]
    words += ["-kernel", str(kernel), "-initrd", str(ram_disk)]
    words += ["-append", f"console={architecture.console} {KERNEL_FLAGS} {host.kernel_flags}".rstrip()]
    for disk in disks:
        # Inside a drive's options, a comma is written twice.
        words += ["-drive", f"file={str(disk).replace(',', ',,')},format=raw,if=virtio,cache=unsafe"]
    return words


def console_lines(qemu: list[str], silence_s_max: float) -> Iterator[str]:
    """Run the virtual machine until it turns itself off, or until its console has been silent for too long."""
    with subprocess.Popen(qemu, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
        assert process.stdout is not None
        try:
            while line := _read_line(process, silence_s_max):
                yield line.decode(errors="replace").rstrip()
        finally:
            process.kill()


def _read_line(process: subprocess.Popen[bytes], silence_s_max: float) -> bytes:
    assert process.stdout is not None
    watchdog = threading.Timer(silence_s_max, process.kill)
    watchdog.start()
    try:
        return process.stdout.readline()
    finally:
        watchdog.cancel()
