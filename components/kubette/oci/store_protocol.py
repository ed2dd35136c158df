"""Pure: what a machine's runtime and the host agree on about images; the paths are the machine's.

At `SOCKET`, a request and its response are each one line of JSON. Closing the connection cancels the request.

    {"method": "pull", "machine", "image", "credentials", "logins", "hosts", "names", "patience_s", "authorities"}
        -> {"image_id", "source", "needed_host_login"}
    {"method": "remove", "machine", "image_id"}
        -> {}
    {"method": "load", "machine", "descriptor", "digest_repository"}
        -> {"names"}
    {"method": "rename", "machine", "image_id", "added", "removed"}
        -> {}
    {"method": "why_stand_in", "image", "urls"}
        -> {"reason"}
    any
        -> {"error", "kind"}

`hosts` is what the machine's certs.d says, `names` its /etc/hosts, and `logins` its config.toml.
`authorities` are the CAs that the machine trusts.
`descriptor` is an archive that the client has open. Loading and renaming affect no other machine.
`urls` are the registry and the mirrors that the machine knows. An empty `reason` means that no stand-in may be used.
`kind` is the name of a class of `errors`.
"""

from dataclasses import dataclass

SOCKET = "/run/kubette/images.sock"
STORE = "/var/lib/kubette/images"  # read-only
PRIVATE_STORE = "/dev/.udev/private-images"  # read-only; `stdx/host_paths.py` explains the place
CATALOGUE_PATHS = ("/own/v2", "/all/v2")  # how the catalogue's two mirrors end in the hosts.toml of a real containerd
MACHINE_ID = "/etc/machine-id"
# Below the runtime's root, written by it and read by the host, also while the machine has no power.
RUNTIME_ROOT = "/var/lib/containerd"
IN_USE = "images-in-use"  # the ids of the images that containers are made of, one per line
NO_OVERLAY = "no-overlay"  # why a container's tree had to be copied
CATALOGUE_IMAGES = "io.containerd.grpc.v1.cri/images.json"  # the names that were pulled from the catalogue


@dataclass(frozen=True, slots=True)
class Outcome:
    """The response to a pull."""

    image_id: str
    source: str  # in words, for the pull's event
    needed_host_login: bool = False
