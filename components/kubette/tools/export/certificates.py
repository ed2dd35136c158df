"""Pure: the CAs and the keys that must move, under the names that kubeadm expects.

Certificates of servers and clients stay behind. They name kubette's addresses, and kubeadm issues new ones.
"""

from kubette.cluster.errors import CommandError
from kubette.kubeadm.configuration.config import PKI_DIR
from kubette.program_options.definitions.definition import Definition
from kubette.tools.export.facts import API_SERVER, CONTROLLER_MANAGER, Facts, Reader

CA_KEY = f"{PKI_DIR}/ca.key"
# Nothing in etcd depends on these CAs. If the key of one is missing, kubeadm makes a new CA.
_REPLACEABLE_CAS = {"front-proxy-ca": "requestheader-client-ca-file", "etcd/ca": "etcd-cafile"}


def collect(facts: Facts, read: Reader) -> dict[str, bytes]:
    """Return the contents of the files by their path on the new control plane."""
    server = facts.programs[API_SERVER]
    files = {
        f"{PKI_DIR}/ca.crt": _required(server, "client-ca-file", read),
        f"{PKI_DIR}/sa.key": _required(server, "service-account-signing-key-file", read),
        # After a rotation, tokens of the former keys are valid too.
        f"{PKI_DIR}/sa.pub": _required(server, "service-account-key-file", read),
    }
    manager = facts.programs[CONTROLLER_MANAGER]
    signing_key = read(manager.file("cluster-signing-key-file"))
    if key := signing_key or _key_beside(server, "client-ca-file", read):
        files[CA_KEY] = key
    for stem, flag in _REPLACEABLE_CAS.items():
        if key := _key_beside(server, flag, read):
            files[f"{PKI_DIR}/{stem}.crt"] = _required(server, flag, read)
            files[f"{PKI_DIR}/{stem}.key"] = key
    return files


def shared_paths() -> list[str]:
    """Return the CAs and keys that all control planes share, also those that the new kubeadm may have to make."""
    paths = [f"{PKI_DIR}/sa.key", f"{PKI_DIR}/sa.pub"]
    for stem in ("ca", *_REPLACEABLE_CAS):
        paths += [f"{PKI_DIR}/{stem}.crt", f"{PKI_DIR}/{stem}.key"]
    return paths


def _required(program: Definition, flag: str, read: Reader) -> bytes:
    """Return the contents of all files that the flag names."""
    if not program.flag(flag):
        raise CommandError(f"cannot export the cluster: {API_SERVER} runs without --{flag}")
    contents = b""
    for path in program.values(flag):
        content = read(program.host_path(path))
        if content is None:
            raise CommandError(f"cannot export the cluster: {path} is missing (--{flag} of {API_SERVER})")
        contents += content.rstrip(b"\n") + b"\n"
    return contents


def _key_beside(program: Definition, flag: str, read: Reader) -> bytes | None:
    stem = program.flag(flag).removesuffix(".crt")
    return read(program.host_path(f"{stem}.key"))
