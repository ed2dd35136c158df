"""Pure: the files of one repository of pkgs.k8s.io, as apt downloads them: InRelease, Packages and the .deb archives.

They are made again for each download, and must match the checksums in lists that a machine has stored. So nothing in
them depends on the time, the host or a compressor's version.
"""

import functools
import hashlib
import tarfile
from collections.abc import Mapping

from kubette.component_base.installation import programs
from kubette.machines.packages import control_file, repository
from kubette.machines.packages.control_file import Stanza
from kubette.machines.packages.sources import Source
from kubette.stdx import tar
from kubette.stdx.mappings import without_keys

# An installed program reaches kubette through these two, which stay right when kubette is upgraded or moved.
KUBECTL = "kubette-kubectl"
_PYTHON = "/usr/bin/kubette-python"

DATE = "Tue, 15 Aug 2023 00:00:00 GMT"
_DATE_S = 1_692_057_600
_SIGNED = """-----BEGIN PGP SIGNED MESSAGE-----
Hash: SHA256

{}-----BEGIN PGP SIGNATURE-----
Comment: kubette has made this file, and cannot sign it with the key of Kubernetes.

-----END PGP SIGNATURE-----
"""


def build(source: Source, architecture: str) -> dict[str, bytes]:
    """Return the files by their paths below the source's address, or nothing if there is no such repository."""
    packages = repository.serve(source, architecture)
    if packages is None:
        return {}
    archives = {}
    for package in packages:
        archive = _archive(package)
        archives[package["Filename"]] = archive
        package["Size"] = str(len(archive))
        package["SHA256"] = hashlib.sha256(archive).hexdigest()
    index = control_file.render(packages).encode()
    return {"InRelease": _release(source, index), "Packages": index, **archives}


def _release(source: Source, index: bytes) -> bytes:
    label = source.origin.removesuffix(f":{source.host}")
    checksum = f"{hashlib.sha256(index).hexdigest()} {len(index)} Packages"
    return _SIGNED.format(f"Label: {label}\nDate: {DATE}\nSHA256:\n {checksum}\n").encode()


def _archive(package: Stanza) -> bytes:
    """Return a package in the format of deb(5). It has no directories, because every machine has them."""
    control = control_file.render([without_keys(package, ["Filename"])])
    content = repository.content(package)
    entries = [_file(path, content[path]) if path in content else _program(path) for path in repository.paths(package)]
    return _ar(
        {
            "debian-binary": b"2.0\n",
            "control.tar": _file("/control", control) + tar.END,
            "data.tar": b"".join(entries) + tar.END,
        }
    )


def _program(path: str) -> bytes:
    name = path.rpartition("/")[2]
    if name == "kubectl":
        return _header(path, 0, 0o777, link=KUBECTL)
    return _file(path, programs.script(programs.PROGRAMS[name], _PYTHON), 0o755)


def _file(path: str, text: str, mode: int = 0o644) -> bytes:
    data = text.encode()
    return _header(path, len(data), mode) + data + tar.padding(len(data))


@functools.cache  # A machine's first boot builds dozens of archives, which have nearly the same headers.
def _header(path: str, size: int, mode: int, link: str = "") -> bytes:
    kind = tarfile.SYMTYPE if link else tarfile.REGTYPE
    return tar.header(
        f".{path}", size, kind=kind, mode=mode, link=link, mtime_s=_DATE_S, tar_format=tarfile.USTAR_FORMAT
    )


def _ar(members: Mapping[str, bytes]) -> bytes:
    """Return an ar archive. All members have an even size, so none needs padding."""
    archive = b"!<arch>\n"
    for name, data in members.items():
        archive += f"{name:<16}{_DATE_S:<12}{0:<6}{0:<6}{100644:<8}{len(data):<10}`\n".encode() + data
    return archive
