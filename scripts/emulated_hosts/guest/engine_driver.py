"""Runs as root on a host with container engines: engine_driver.py [build|all]. It runs the test for each engine.

With `all`, the host runs in namespaces, and gets every check. An emulated host would take hours to build the image, so
`build` does that in namespaces first. Without an argument, the host has booted and gets the essential checks.
"""

import json
import os
import pwd
import shutil
import subprocess
import sys
import time
from pathlib import Path

HERE = Path(__file__).parent
RUNS = json.loads((HERE / "host.json").read_text())["runs"]
BASE_IMAGE = "docker.io/library/debian:trixie-slim"
DAEMON_WAIT_S = 600
# Podman looks for these on the PATH.
OF_PODMAN = ("newuidmap", "newgidmap", "slirp4netns", "pasta", "iptables", "ip6tables", "nft", "systemd-run")
# The user gets a /mnt that Docker's daemon does not see, as if the daemon were in a virtual machine like Colima's.
OWN_MNT = 'mount -t tmpfs own /mnt && mkdir /mnt/read-only && exec "$@"'


def make_path(engine: str) -> Path:
    """Return a directory with this engine, bash, and busybox with cksum, which it lacks. It has no Python."""
    directory = Path(f"/opt/only-{engine}")
    if directory.exists():
        return directory
    directory.mkdir()
    for name in ("bash", "cksum", engine, *OF_PODMAN):
        if program := shutil.which(name):
            (directory / name).symlink_to(program)
    for name in subprocess.check_output(["busybox", "--list"], text=True).split():
        if not (directory / name).exists():
            (directory / name).symlink_to("/bin/busybox")
    return directory


def add_route_to_nowhere() -> None:
    """Add a dummy default route for rootless Podman's pasta to copy. It fails on the route of Docker's bridge."""
    for words in (
        "link add nowhere up type dummy",
        "address add 192.0.2.2/24 dev nowhere",
        "route add default via 192.0.2.1",
    ):
        subprocess.run(["ip", *words.split()], check=True)


def start_docker() -> subprocess.Popen[bytes]:
    with open("/var/log/dockerd.log", "wb") as log:
        daemon = subprocess.Popen(["dockerd"], stdout=log, stderr=log)
    deadline = time.monotonic() + DAEMON_WAIT_S
    while subprocess.run(["docker", "ps"], capture_output=True, check=False).returncode:
        if daemon.poll() is not None or time.monotonic() > deadline:
            raise OSError(f"dockerd has not started:\n{Path(log.name).read_text()}")
        time.sleep(1)
    return daemon


def as_user(name: str, engine: str, has_booted: bool) -> list[str]:
    """Return the words that make a command run as it would in that user's terminal."""
    account = pwd.getpwnam(name)
    runtime_directory = Path(f"/run/user/{account.pw_uid}")
    if has_booted:
        subprocess.run(["systemctl", "start", f"user@{account.pw_uid}.service"], check=True)
        # Only root can move a process below the user's service. A desktop starts its terminals there.
        service = Path(f"/sys/fs/cgroup/user.slice/user-{account.pw_uid}.slice/user@{account.pw_uid}.service")
        (service / "init.scope/cgroup.procs").write_text(str(os.getpid()))
    for directory in (Path(account.pw_dir), runtime_directory):
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        os.chown(directory, account.pw_uid, account.pw_gid)
    become = ["setpriv", f"--reuid={account.pw_uid}", f"--regid={account.pw_gid}", "--init-groups"]
    variables = [f"PATH={make_path(engine)}", f"HOME={account.pw_dir}", f"USER={name}", "KUBETTE_OFFLINE=true"]
    return [*become, "env", "-i", *variables, f"XDG_RUNTIME_DIR={runtime_directory}"]


def import_base_image(become: list[str], engine: str) -> None:
    path = "ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
    subprocess.run([*become, engine, "import", "--change", path, HERE / "base.tar", BASE_IMAGE], check=True)


def run_test(engine: str, name: str, part: str) -> None:
    has_booted = part == "booted"
    become = as_user(name, engine, has_booted)
    daemon = start_docker() if engine == "docker" and not has_booted else None
    try:
        if not has_booted:
            import_base_image(become, engine)
        if daemon:
            become = ["unshare", "--mount", "sh", "-c", OWN_MNT, "sh", *become]
        test = [sys.executable, "-u", str(HERE / "engine_smoke.py"), engine, part]
        if code := subprocess.run([*become, *test], cwd=pwd.getpwnam(name).pw_dir, check=False).returncode:
            print(f"smoke: FAILED {name}: the test ended with exit code {code}")
    finally:
        if daemon:
            daemon.terminate()
            daemon.wait()


def main() -> None:
    part = sys.argv[1] if sys.argv[1:] else "booted"
    try:
        version = 2 if Path("/sys/fs/cgroup/cgroup.controllers").exists() else 1
        print(f"smoke: running on Linux {os.uname().release} with cgroup v{version}")
        if part == "booted":
            add_route_to_nowhere()
        for engine, name in RUNS:
            run_test(engine, name, part)
        print("smoke: finished")
    except (OSError, subprocess.CalledProcessError) as error:
        print(f"smoke: FAILED to prepare the host: {error}")
    finally:
        if part == "booted":
            subprocess.run(["systemctl", "poweroff"], check=True)


if __name__ == "__main__":
    main()
