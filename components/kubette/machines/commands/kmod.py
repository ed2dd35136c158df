"""`modprobe` and `lsmod` on a machine, and what `systemd-modules-load.service` runs.

A machine shares the host's kernel, so it loads and removes nothing. modprobe succeeds if the kernel has the feature
already. lsmod then lists it even if it is built in, because guides check their modprobe in that way.
"""

import argparse
import contextlib
import gzip
import os
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from kubette.stdx import input_files, shell_quoting

REQUESTED = Path("/run/kubette-modules")
_DIRECTORIES = ("/usr/lib", "/usr/local/lib", "/run", "/etc")  # A later one's file hides an earlier one's.
# The kernel's option for a module is its name in capitals, after these prefixes are replaced.
_OPTIONS = {
    "br_netfilter": ("bridge_netfilter",),
    "xt_": ("netfilter_xt_match_", "netfilter_xt_target_", "netfilter_xt_"),
    "x_tables": ("netfilter_xtables",),
    "ip_tables": ("ip_nf_iptables",),
    "ip6_tables": ("ip6_nf_iptables",),
    "iptable_": ("ip_nf_",),
    "ip6table_": ("ip6_nf_",),
    "nf_conntrack_netlink": ("nf_ct_netlink",),
    "nfnetlink": ("netfilter_netlink",),
    "sch_": ("net_sch_",),
    "cls_": ("net_cls_",),
    "ipip": ("net_ipip",),
    "configs": ("ikconfig",),
}


def has_feature(name: str, root: Path = Path("/")) -> bool:
    """Return whether a module is loaded or built in. /sys lists a built-in one only if it has parameters."""
    if not name.replace("_", "").isalnum():
        return False
    if (root / "sys/module" / name).is_dir() or name in listed(root, "modules.builtin"):
        return True
    if name == "br_netfilter" and (root / "proc/sys/net/bridge").is_dir():
        return True
    if any(line.endswith(f"\t{name}") for line in _lines(root / "proc/filesystems")):
        return True
    options = [name]
    for start, replacements in _OPTIONS.items():
        options += [new + name.removeprefix(start) for new in replacements if name.startswith(start)]
    configuration = _lines(root / "proc/config.gz")
    return any(f"CONFIG_{option.upper()}=y" in configuration for option in options)


def _lines(path: Path) -> list[str]:
    try:
        content = input_files.read(path)
    except OSError:
        return []
    return (gzip.decompress(content) if path.suffix == ".gz" else content).decode(errors="replace").splitlines()


def listed(root: Path, index: str) -> set[str]:
    lines = _lines(root / "lib/modules" / os.uname().release / index)
    return {os.path.basename(line.partition(".ko")[0]).replace("-", "_") for line in lines}


class _Failure(NamedTuple):
    text: str
    is_missing: bool = False  # The host has no such module, not even one that it could load.


def _request(module: str, is_dry_run: bool = False) -> _Failure | None:
    """Return why the machine cannot have a module, or None."""
    name = module.replace("-", "_")
    if has_feature(name):
        if not is_dry_run:
            with contextlib.suppress(OSError):  # Only root can write there.
                REQUESTED.mkdir(exist_ok=True)
                (REQUESTED / name).touch()
        return None
    if name in listed(Path("/"), "modules.dep"):
        load = shell_quoting.command("sudo modprobe", name)
        return _Failure(f"could not insert '{name}': the kernel is the host's; run `{load}` on the host")
    return _Failure(f"Module {module} not found in directory /lib/modules/{os.uname().release}", is_missing=True)


def modprobe(words: Sequence[str]) -> int:
    parser = argparse.ArgumentParser("modprobe", description="Check that the host's kernel has a module.")
    for names in ("-a --all", "-b --use-blacklist", "-n --dry-run", "-q --quiet", "-r --remove", "-v --verbose"):
        parser.add_argument(*names.split(), action="store_true")
    parser.add_argument("module", nargs="+")
    given = parser.parse_args(words)
    failures: list[_Failure | None]
    if given.remove:
        failures = [_Failure(f"could not remove '{name}': the kernel is the host's") for name in given.module]
    elif any("=" in word for word in given.module):
        failures = [_Failure(f"could not set the parameters of '{given.module[0]}': the kernel is the host's")]
    else:
        failures = [_request(name, given.dry_run) for name in (given.module if given.all else given.module[:1])]
    if not given.quiet:
        for failure in filter(None, failures):
            level = "FATAL" if failure.is_missing else "ERROR"
            print(f"modprobe: {level}: {failure.text}", file=sys.stderr)
    return 1 if any(failures) else 0


def lsmod(words: Sequence[str]) -> int:
    argparse.ArgumentParser("lsmod").parse_args(words)
    rows = {path.name: ["0", "0", "-"] for path in sorted(REQUESTED.glob("*"))}
    rows |= {line.split()[0]: line.split()[1:4] for line in _lines(Path("/proc/modules"))}
    print("Module                  Size  Used by")
    for name, (size, count, users) in rows.items():
        print(f"{name:19} {size:>8}  {count} {users.strip(',-')}".rstrip())
    return 0


def load_configured(_: Sequence[str]) -> int:
    """Request the modules of modules-load.d(5). As in systemd, a module that does not exist is only logged."""
    paths = {"modules": Path("/etc/modules")}
    for directory in _DIRECTORIES:
        paths |= {path.name: path for path in Path(directory, "modules-load.d").glob("*.conf")}
    failures = []
    for name in sorted(paths):
        modules = [line.strip() for line in _lines(paths[name])]
        failures += [_request(module) for module in modules if module and not module.startswith(("#", ";"))]
    sys.stderr.writelines(f"{failure.text}\n" for failure in failures if failure)
    return 1 if any(failure and not failure.is_missing for failure in failures) else 0


COMMANDS = {"modprobe": modprobe, "lsmod": lsmod, "kubette-modules-load": load_configured}

if __name__ == "__main__":
    from kubette.stdx import interpreter_signals

    interpreter_signals.restore()
    sys.exit(COMMANDS[sys.argv[1]](sys.argv[2:]))
