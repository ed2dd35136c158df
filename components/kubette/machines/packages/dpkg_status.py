"""Pure: the stanzas of /var/lib/dpkg/status: what is installed, and what is held."""

import re
from collections.abc import Collection, Mapping

from kubette.machines.packages.control_file import Stanza

_NOT_IN_STATUS = frozenset({"Filename", "Size", "SHA256"})
_CONFFILES = re.compile(r"\nConffiles:(\n .*)*")
_UNPACKED = re.compile(r"\nStatus: \w+ \w+ (installed|unpacked|half-\w+|triggers-\w+)")
_OF_HOST_ALONE = re.compile(r"\n(?:Conffiles|Conflicts|Breaks|Config-Version|Triggers-\w+):.*(?:\n .*)*")
_HELD = "\nStatus: hold "
_NOT_HELD = "\nStatus: install "


def installed(package: Stanza, hold: bool = False) -> Stanza:
    """Return the status of a package that has just been installed."""
    fields = [(field, value) for field, value in package.items() if field not in _NOT_IN_STATUS]
    status = f"{'hold' if hold else 'install'} ok installed"
    return dict([fields[0], ("Status", status), *[pair for pair in fields[1:] if pair[0] != "Status"]])


def is_installed(stanza: Stanza) -> bool:
    return stanza.get("Status", "").endswith((" ok installed", " ok triggers-pending", " ok triggers-awaited"))


def is_held(stanza: Stanza) -> bool:
    return stanza.get("Status", "").startswith("hold ")


# A host has thousands of stanzas, and a boot has no time to parse them. So the following functions keep them as text.
def field(text: str, name: str) -> str:
    """Return a field that has one line, or an empty string."""
    return f"\n{text}".partition(f"\n{name}: ")[2].partition("\n")[0]


def split(status: str) -> dict[str, str]:
    """Return the stanzas by dpkg's names, which include the architecture if a package may be there for several."""
    found = {}
    for text in status.split("\n\n"):
        if name := field(text, "Package"):
            suffix = f":{field(text, 'Architecture')}" if "\nMulti-Arch: same" in text else ""
            found[name + suffix] = text.strip("\n")
    return found


def join(stanzas: Mapping[str, str]) -> str:
    return "".join(f"{stanzas[key]}\n\n" for key in sorted(stanzas))


def of_host(status: str, but: Collection[str]) -> dict[str, str]:
    """Return the host's packages, without its holds and without the files in its /etc.

    apt installs nothing while any package has a conflict or lacks a dependency. So conflicts are left out, such as that
    of containerd.io with our containerd, and a package counts as installed even if the host has not configured it.
    """
    found = {}
    for key, text in split(status).items():
        if key not in but and (state := _UNPACKED.search(text)):
            found[key] = _OF_HOST_ALONE.sub("", text).replace(state[0], f"{_NOT_HELD}ok installed")
    return found


def protected(text: str) -> str:
    """Return a stanza whose package apt refuses to remove."""
    return text if field(text, "Important") else f"{text}\nImportant: yes"


def supplied(name: str, version: str) -> str:
    """Return the stanza of a package whose programs are there, although no dpkg has installed them."""
    return (
        f"Package: {name}\nStatus: install ok installed\nMaintainer: kubette\nArchitecture: all\nMulti-Arch: foreign\n"
        f"Version: {version}\nDescription: supplied by kubette or its host"
    )


def merge(own: Mapping[str, str], before: Mapping[str, str], present: Mapping[str, str]) -> str:
    """Return a machine's status with the host's `present` packages. `before` has their versions at the last merge.

    What the user has installed, replaced, removed or held on the machine stays so.
    """
    merged = {key: text for key, text in present.items() if key not in before}
    for key, text in own.items():
        is_untouched = field(text, "Version") == before.get(key) and " ok installed\n" in text
        if not is_untouched or _CONFFILES.search(text):
            merged[key] = text
        elif key in present:
            merged[key] = present[key].replace(_NOT_HELD, _HELD) if _HELD in text else present[key]
    return join(merged)
