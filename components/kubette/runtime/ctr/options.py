"""Declares the flags of all of ctr's commands."""

from kubette.component_base.cli import flags, option

NAMESPACE = "k8s.io"


class Options(flags.Options):
    address: str = option.string("", "Address for containerd's GRPC server")
    namespace: str = option.string("", "Namespace to use with commands")
    quiet: bool = option.boolean(False, "Print only the names")
    user: str = option.string("", "The user and the password for the registry, as USER:PASSWORD")
    force: bool = option.boolean(False, "Move the name if another image has it")
    all: bool = option.boolean(False, "Send the signal to all processes of the container")
    signal: str = option.string("SIGTERM", "Signal to send to the container")
