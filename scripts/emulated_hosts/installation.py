"""Turns a copy of a system into a host: kubette's wheel, an ordinary user and the smoke test."""

import json
import os
import shutil
import sys
from collections.abc import Sequence
from pathlib import Path

from emulated_hosts import systems
from emulated_hosts.catalogue import Host
from emulated_hosts.commands import run

GUEST = Path(__file__).with_name("guest")
CONTAINER_RECIPE = Path(__file__).parents[2] / ".devcontainer/enable-cgroups.sh"
ENVIRONMENT = "/opt/kubette"
USER = "user"
USER_ID = 1000
# When pip downloads for another platform, it does not assume that older tags are compatible.
GLIBC_MINOR_VERSIONS = range(17, 37)

SERVICE = """\
[Unit]
Description=Smoke test of kubette
After=multi-user.target

[Service]
ExecStart=/usr/bin/python3 -u /opt/smoke/{driver}
StandardOutput=tty
TTYPath=/dev/console
"""


def build_wheel(checkout: Path, directory: Path) -> Path:
    """Build from a copy, because setuptools writes beside the source."""
    import wheel_contents  # scripts/hosts imports this module before it enters the virtual environment.

    source = directory / "source"
    ignored = shutil.ignore_patterns("__pycache__", "*.egg-info")
    for name in ("components", *wheel_contents.DIRECTORIES):
        shutil.copytree(checkout / name, source / name, symlinks=True, ignore=ignored)
    for name in ("pyproject.toml", "README.md", "LICENSE"):
        shutil.copy(checkout / name, source)
    run([sys.executable, "-m", "pip", "wheel", "--no-deps", "--wheel-dir", directory, source])
    shutil.rmtree(source)
    (wheel,) = directory.glob("kubette-*.whl")
    return wheel


def download_wheels(requirements: Sequence[str | Path], system: systems.System, directory: Path) -> None:
    platforms = [f"--platform=manylinux_2_{minor}_{system.architecture.machine}" for minor in GLIBC_MINOR_VERSIONS]
    platforms.append(f"--platform=manylinux2014_{system.architecture.machine}")
    download = ["download", "--only-binary=:all:", f"--python-version={system.python}", *platforms]
    run([sys.executable, "-m", "pip", *download, "--dest", directory, *requirements])


def install_wheel(root: Path, system: systems.System, wheel: Path, cache: Path) -> None:
    """Install with the system's own Python and pip. The virtual machine has no network to do it."""
    downloads = root / "tmp/wheels"
    download_wheels([wheel], system, downloads)
    systems.run_inside(root, system, ["/usr/bin/python3", "-m", "venv", "--without-pip", ENVIRONMENT])
    (pip,) = (root / "usr/share/python-wheels").glob("pip-*.whl")
    pip_inside = [f"{ENVIRONMENT}/bin/python", f"/{pip.relative_to(root)}/pip", "--isolated"]
    offline = ["--no-index", "--find-links=/tmp/wheels", "--no-compile"]
    systems.run_inside(root, system, [*pip_inside, "install", *offline, "kubette"])
    systems.compile_python(root, ENVIRONMENT, system, cache)
    shutil.rmtree(downloads)


def add_user(root: Path) -> None:
    lines = {
        "passwd": f"{USER}:x:{USER_ID}:{USER_ID}::/home/{USER}:/bin/sh",
        "shadow": f"{USER}:*:20000:0:99999:7:::",
        "group": f"{USER}:x:{USER_ID}:",
        "subuid": f"{USER}:100000:65536",
        "subgid": f"{USER}:100000:65536",
    }
    for name, line in lines.items():
        with (root / "etc" / name).open("a") as file:
            print(line, file=file)


def add_smoke_test(root: Path, host: Host, users: list[str]) -> None:
    """Install the smoke test's driver. It runs at every boot, and reads from host.json what to expect."""
    shutil.copytree(GUEST, root / "opt/smoke", ignore=shutil.ignore_patterns("__pycache__"))
    shutil.copy(CONTAINER_RECIPE, root / "opt/smoke")
    facts = {
        "users": users,
        "has_systemd": host.system.has_systemd,
        "is_delegated": host.is_delegated,
        "restricts_user_namespaces": host.restricts_user_namespaces,
        "home_file_system": host.home_file_system,
    }
    (root / "opt/smoke/host.json").write_text(json.dumps(facts))
    start_at_boot(root, host, "driver.py")


def start_at_boot(root: Path, host: Host, driver: str) -> None:
    (root / "etc/hostname").write_text(f"{host.name}\n")
    (root / "etc/hosts").write_text(f"127.0.0.1 localhost {host.name}\n")
    (root / "etc/resolv.conf").write_text("")
    if not host.system.has_systemd:
        shutil.copy(GUEST / "init.sh", root / "usr/sbin/init")
        return
    units = root / "etc/systemd/system"
    (units / "smoke.service").write_text(SERVICE.format(driver=driver))
    os.symlink("../smoke.service", units / "multi-user.target.wants/smoke.service")
    # The login prompt would take the console from the test.
    os.symlink("/dev/null", units / f"serial-getty@{host.system.architecture.console}.service")
