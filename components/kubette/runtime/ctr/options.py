"""Declares the flags of all of ctr's commands."""

from kubette.component_base.cli import flags, option

NAMESPACE = "k8s.io"


class Options(flags.Options):
    address: str = option.string("", "The socket on which the runtime listens")
    namespace: str = option.string("", "The runtime's namespace; all that Kubernetes runs is in k8s.io")
    quiet: bool = option.boolean(False, "Print only the names")
    user: str = option.string("", "The user and the password for the registry, as USER:PASSWORD")
    force: bool = option.boolean(False, "Move the name if another image has it")
    all_platforms: bool = option.boolean(False, "Accept images for several platforms, and keep this machine's")
    platform: str = option.string("", "The platform to import, which must be this machine's")
    digests: bool = option.boolean(False, "Also name each image by its digest, as import-DATE@DIGEST")
    snapshotter: str = option.string("", "The snapshotter, which must be overlayfs")
    no_unpack: bool = option.boolean(False, "Accepted with a warning, because images are always unpacked")
    label: list[str] = option.array("Accepted with a warning, because images have no labels of their own")
    all: bool = option.boolean(False, "Send the signal to all processes of the container")
    signal: str = option.string("SIGTERM", "Which signal the container gets, such as SIGKILL")
