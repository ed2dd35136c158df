"""This computer, rearranged as other distributions arrange theirs, in a mount namespace.

`scripts/hosts` boots real ones.
"""

import contextlib
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

CHECKOUT = Path(__file__).parents[3]

# The tools are those of busybox, /usr/sbin is a link as on Fedora, and there is neither systemd nor bash.
BUSYBOX = """
cp "$BUSYBOX" usr/bin/busybox
for name in cat date dash sleep id; do ln -sf busybox usr/bin/$name; done
ln -sf busybox usr/bin/sh
rm -rf usr/sbin usr/lib/systemd usr/bin/bash
ln -s bin usr/sbin
"""

# Nearly all programs are in /nix/store, and /usr has no sbin, no local/bin and no unit files.
NIXOS = """
mkdir -p nix/store/system/bin run/current-system
mount --bind /usr/bin nix/store/system/bin
ln -s /nix/store/system run/current-system/sw
rm -rf usr/bin usr/sbin usr/lib/systemd
[ -e usr/local/bin/python3 ] || rm -rf usr/local/bin
mkdir usr/bin
cp -a /usr/bin/env /usr/bin/python3* usr/bin
ln -s /nix/store/system/bin/sh usr/bin/sh
"""

# A container has no cgroup v2 if its host has only cgroup v1.
WITHOUT_CGROUP_V2 = "umount --all --lazy --types cgroup2"

_SCRIPT = """
mount -t tmpfs tmpfs "$PLACE"
cd "$PLACE"
mkdir upper work root
mount -t overlay -o lowerdir=/,upperdir=upper,workdir=work overlay root
cd root
for path in "$@"; do mkdir -p ".$path"; mount --rbind "$path" ".$path"; done
{changes}
mkdir old
pivot_root . old
echo ready
read -r _
"""


@contextlib.contextmanager
def rearranged(changes: str, directory: Path, busybox: Path) -> Iterator[tuple[str, ...]]:
    """Yield the words that run a command on the changed host."""
    kept = ["/dev", "/proc", "/sys", "/tmp", str(CHECKOUT)]
    kept += [prefix for prefix in (sys.prefix, sys.base_prefix) if not prefix.startswith("/usr")]
    variables = ["env", f"PLACE={directory}", f"BUSYBOX={busybox}"]
    command = [*variables, "unshare", "--mount", "sh", "-ec", _SCRIPT.format(changes=changes), "sh", *kept]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as holder:
        assert holder.stdout.readline() == "ready\n"
        yield ("nsenter", f"--mount=/proc/{holder.pid}/ns/mnt")
