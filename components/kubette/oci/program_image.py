"""Makes an image of one static program, such as the manager of a Go operator.

The image has what a kubebuilder project gets from distroless/static:nonroot: the program in the top directory, the
user 65532 with a home, /tmp and the public CAs. The same program gives the same image.
"""

import io
import json
import tarfile
from pathlib import Path

from kubette.oci import archive, manifests, store
from kubette.oci.errors import ImageError
from kubette.stdx import system_trust, tar

NONROOT = 65532
HOW_TO_BUILD = "build a Go program with CGO_ENABLED=0 GOOS=linux"
_ELF = b"\x7fELF"
_OF_OTHER_SYSTEMS = {b"\xcf\xfa\xed\xfe": "macOS", b"MZ\x90\x00": "Windows"}
_ARCHITECTURES = {"EM_X86_64": "amd64", "EM_AARCH64": "arm64", "EM_386": "386", "EM_ARM": "arm", "EM_S390": "s390x"}
_PATH = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
_USERS = f"root:x:0:0:root:/root:/sbin/nologin\nnonroot:x:{NONROOT}:{NONROOT}:nonroot:/home/nonroot:/sbin/nologin\n"
_GROUPS = f"root:x:0:\nnonroot:x:{NONROOT}:\n"
_DIRECTORIES = {"etc": 0o755, "etc/ssl": 0o755, "etc/ssl/certs": 0o755, "home": 0o755, "tmp": 0o1777}


def is_program(path: Path) -> bool:
    """Return whether the file is an executable for any system. A pipe is not read, because that would consume it."""
    if not path.is_file():
        return False
    with path.open("rb") as file:
        return file.read(len(_ELF)) in (_ELF, *_OF_OTHER_SYSTEMS)


def packed(path: Path) -> archive.Packed:
    """Return an image without a name, whose entrypoint is the program. Raises ImageError."""
    program = path.read_bytes()  # It is read once, because a build may replace it meanwhile.
    platform = f"linux/{_architecture(program)}"
    if path.name in _DIRECTORIES:
        raise ImageError(f"the image needs /{path.name} as a directory; give the program another name")
    layer = _layer(path.name, program)
    digest = manifests.digest_of(layer)
    configuration = {
        "os": "linux",
        "architecture": platform.removeprefix("linux/"),
        "config": {"Entrypoint": [f"/{path.name}"], "User": f"{NONROOT}:{NONROOT}", "WorkingDir": "/", "Env": [_PATH]},
        "rootfs": {"type": "layers", "diff_ids": [digest]},
    }
    document = json.dumps(configuration).encode()
    source = store.Source(manifests.Blob(digest, len(layer)), lambda _: iter([layer]))
    return archive.Packed([], "", manifests.configuration(document, platform, 1), [source], document)


def _architecture(program: bytes) -> str:
    """Return OCI's name of the program's architecture. Raises ImageError unless the program can run alone."""
    from elftools.common.exceptions import ELFError
    from elftools.elf.elffile import ELFFile

    if system := _OF_OTHER_SYSTEMS.get(program[: len(_ELF)]):
        raise ImageError(f"it is a program for {system}; {HOW_TO_BUILD}")
    try:
        elf = ELFFile(io.BytesIO(program))
        segments = list(elf.iter_segments())
    except ELFError as error:
        raise ImageError(f"the program is damaged: {error}") from None
    if any(segment["p_offset"] + segment["p_filesz"] > len(program) for segment in segments):
        raise ImageError("the program is damaged: its end is missing")
    if not elf["e_entry"]:
        raise ImageError("it is a library or an object file, and not a program")
    if any(segment["p_type"] == "PT_INTERP" for segment in segments):
        raise ImageError(f"the program is linked dynamically, and its image would have no libraries; {HOW_TO_BUILD}")
    if elf["e_machine"] not in _ARCHITECTURES:
        raise ImageError(f"the program is for an unknown processor, {elf['e_machine']}")
    return _ARCHITECTURES[elf["e_machine"]]


def _layer(name: str, program: bytes) -> bytes:
    files = {"etc/passwd": _USERS.encode(), "etc/group": _GROUPS.encode()}
    authorities = Path(system_trust.source())
    if authorities.is_file():
        files["etc/ssl/certs/ca-certificates.crt"] = authorities.read_bytes()
    entries = [tar.header(path, kind=tarfile.DIRTYPE, mode=mode) for path, mode in _DIRECTORIES.items()]
    entries.append(tar.header("home/nonroot", kind=tarfile.DIRTYPE, mode=0o700, owner=(NONROOT, NONROOT)))
    entries += [tar.file(path, content) for path, content in files.items()]
    entries.append(tar.file(name, program, 0o755))
    return tar.archive(entries)
