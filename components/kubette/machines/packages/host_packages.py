"""Tells a machine's dpkg about the packages that the machine has from the host and from kubette.

Each boot merges them into the machine's /var/lib/dpkg/status, so the real dpkg lists them and can check dependencies.
Their lists of files come through an overlay of the host's /var/lib/dpkg.
"""

import contextlib
import json
import os
from pathlib import Path

from kubette.machines.disk import overlays, programs, usr_layers
from kubette.machines.packages import diversions, dpkg_status, repository
from kubette.oci import layers
from kubette.stdx import files

DATABASE = "var/lib/dpkg"
STATUS = f"{DATABASE}/status"
_SHARED = ("alternatives", "arch", "diversions", "info")
RECORD = "var/lib/kubette/host-packages.json"
# Raise this number when the stanzas are made differently. Existing machines then merge them again.
_RULES = {"(rules)": "2"}
# Our programs take the place of these packages, and follow these versions.
OF_KUBETTE = {
    "apt": "2.6+kubette",
    "apt-transport-https": "2.6+kubette",
    "kmod": "30+kubette",
    "openssh-client": "1:9.2+kubette",
    "sudo": "1.9+kubette",
    "systemd": "252+kubette",
    "containerd": "2.1+kubette",
}
# A host without dpkg has these packages if it has the program of the same name, or the one that is named here.
_BY_PROGRAM = {
    **{name: name for name in ("bash", "conntrack", "curl", "ethtool", "git", "gpg", "ipset", "iptables", "ipvsadm")},
    **{name: name for name in ("jq", "less", "nano", "openssl", "python3", "runc", "socat", "tar", "vim", "wget")},
    "ca-certificates": "openssl",
    "gnupg": "gpg",
    "iproute2": "ip",
    "lsb-release": "lsb_release",
    "netcat-openbsd": "nc",
}


def write_layer(layer: Path) -> None:
    """Cover the host's locks, journal and triggers. dpkg renames files into `info`, so one mount must hold it all."""
    cover = layer / DATABASE
    mask = layer / usr_layers.MASK / DATABASE
    (cover / "info").mkdir(parents=True)
    mask.mkdir(parents=True)
    for entry in Path("/", DATABASE).glob("*"):
        if entry.is_dir():
            (cover / entry.name).mkdir(exist_ok=True)
            if entry.name not in _SHARED:
                (mask / entry.name).touch()
        else:
            (cover / entry.name).write_text(_read(entry) if entry.name in _SHARED else "", "latin-1")
    (layer / diversions.FILE).write_text(diversions.completed(_read(Path("/", diversions.FILE))), "latin-1")
    for name in OF_KUBETTE:
        # Without a list of files, dpkg would warn at every installation.
        if not os.path.exists(f"/{DATABASE}/info/{name}.list"):
            (cover / f"info/{name}.list").touch()


def show_file_lists(root: Path, layer: Path) -> None:
    """Mount the overlay with the host's file lists. Without it, dpkg warns that lists are missing, and goes on."""
    lowers = [top / DATABASE for top in (layer, layer / usr_layers.MASK, Path("/"))]
    if layers.inside(str(root), DATABASE) == str(root / DATABASE):
        with contextlib.suppress(OSError):
            overlays.mount_writable(root, DATABASE, root / DATABASE, lowers)


def merge_into(root: Path, host: Path = Path("/")) -> None:
    """Bring a machine's status up to date with the host. The machine is off."""
    status = Path(layers.inside(str(root), STATUS))
    record = Path(layers.inside(str(root), RECORD))
    if not status.is_file():
        return
    diversions.add_to_machine(root)
    present = _present(host)
    versions = {key: dpkg_status.field(text, "Version") for key, text in present.items()} | _RULES
    try:
        before = dict(json.loads(record.read_bytes()))
    except (OSError, ValueError, TypeError):
        before = {}
    if versions == before:
        return
    merged = dpkg_status.merge(dpkg_status.split(_read(status)), before, present)
    files.write_atomic(status, merged.encode("latin-1"))
    files.write_atomic(record, json.dumps(versions))


def _present(host: Path) -> dict[str, str]:
    found = dpkg_status.of_host(_read(host / STATUS), but=repository.NAMES)
    further = dict(OF_KUBETTE)
    if not found:
        further |= {name: "0+host" for name, program in _BY_PROGRAM.items() if programs.host_program(program)}
    present = {name: dpkg_status.supplied(name, version) for name, version in further.items()} | found
    # No repository has these, so they could not be installed again.
    return present | {name: dpkg_status.protected(present[name]) for name in OF_KUBETTE}


def _read(path: Path) -> str:
    """Read a file as Latin-1, which keeps every byte and is the quickest to decode."""
    try:
        return path.read_bytes().decode("latin-1")
    except (FileNotFoundError, PermissionError):
        return ""
