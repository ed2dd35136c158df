"""Turns a copy of a system into a host that has a checkout and a container engine, and no network.

Such a host reaches no registry. So it gets a stand-in for the Containerfile's base image, which debootstrap makes. The
stand-in already has the Containerfile's Debian packages, and the wheels of its Python packages.
"""

import json
import re
import shutil
from pathlib import Path

from emulated_hosts import installation, systems
from emulated_hosts.catalogue import Host
from emulated_hosts.commands import run
from support import locked

DRIVER = "engine_driver.py"
# Without this, Debian 12's Podman copies the whole image for every container.
STORAGE_SETTINGS = '[storage]\ndriver = "overlay"\nrunroot = "/run/containers"\ngraphroot = "/var/lib/containers"\n'
PIP_SETTINGS = "[global]\nno-index = true\nfind-links = /opt/wheels\n"
# Docker needs a real root, and chroot would forbid the user namespaces of rootless Podman. crun refuses a mix
# of cgroup v1 and v2. Rootless Podman needs /dev/net/tun as udev makes it, so the host gets one of its own.
ENTER = """
mount --rbind "$1" "$1" && cd "$1"
mount -t proc proc proc && mount -t sysfs sysfs sys && mount -t tmpfs cgroups sys/fs/cgroup
grep -E '^(cgroup /sys/fs/cgroup/|cgroup2 /sys/fs/cgroup )' /proc/mounts | while read -r _ point type options _; do
    mkdir -p ".$point" && mount -t "$type" -o "$options" "$type" ".$point"
done
mount --rbind /dev dev && mount -t tmpfs shm dev/shm && mount -t tmpfs -o mode=755 run run
mount -t tmpfs net dev/net && mknod -m 666 dev/net/tun c 10 200
pivot_root . mnt && umount --lazy /mnt && mount --make-rshared / && ip link set lo up
shift
env -i PATH=/usr/sbin:/usr/bin "$@"
"""


def base_system(checkout: Path) -> systems.System:
    recipe = (checkout / "Containerfile").read_text().replace("\\\n", " ")
    (packages,) = re.findall(r"--no-install-recommends([^&]+)", recipe)
    return systems.System("trixie", "3.13", systems.AMD64, tuple(packages.split()), has_kernel=False)


def write_base_image(checkout: Path, archive: Path, cache: Path) -> None:
    system = base_system(checkout)
    root = archive.with_suffix(".root")
    run(["cp", "-a", "--reflink=auto", systems.build(system, cache), root])
    (root / "etc/apt/sources.list").write_text("")
    (root / "etc/pip.conf").write_text(PIP_SETTINGS)
    releases = locked.releases(checkout / "requirements/run.txt", system.python)
    pins = [f"{name}=={release}" for name, release in releases.items()]
    installation.download_wheels(["--no-deps", *pins], system, root / "opt/wheels")
    # A rootless engine cannot create devices.
    run(["tar", "--create", "--file", archive, "--directory", root, "--exclude=./dev/*", "."])
    shutil.rmtree(root)


def install(root: Path, host: Host, checkout: Path, user: str | None, cache: Path) -> None:
    """Add the base image, the checkout's files and the test, which runs at every boot."""
    smoke = root / "opt/smoke"
    shutil.copytree(installation.GUEST, smoke, ignore=shutil.ignore_patterns("__pycache__"))
    write_base_image(checkout, smoke / "base.tar", cache)
    for name in run(["git", "-C", checkout, "ls-files", "-z", "--cached", "--others", "--exclude-standard"]).split(
        "\0"
    ):
        if name and (checkout / name).exists():
            copy = smoke / "checkout" / name
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(checkout / name, copy, follow_symlinks=False)
    runs = [(engine, name) for engine, name in host.engines if user in (None, name)]
    (smoke / "host.json").write_text(json.dumps({"runs": runs}))
    (root / "etc/containers/storage.conf").write_text(STORAGE_SETTINGS)
    run(["chroot", root, "/usr/sbin/usermod", "--append", "--groups=docker", installation.USER])
    installation.start_at_boot(root, host, DRIVER)


def in_namespaces(root: Path, part: str) -> list[str]:
    """Return the command that runs the host on this computer's kernel. Its network has only a loopback."""
    unshare = ["unshare", "--mount", "--net", "--pid", "--uts", "--ipc", "--fork", "--kill-child"]
    # This keeps the containers within our own limits. With cgroup v2, our group could give them no controllers.
    if not Path("/sys/fs/cgroup/cgroup.controllers").exists():
        unshare.append("--cgroup")
    return [*unshare, "sh", "-ec", ENTER, "sh", str(root), "python3", "-u", f"/opt/smoke/{DRIVER}", part]
