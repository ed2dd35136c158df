"""Pure: takes the commands and flags that a release of kubeadm lacks out of the tree of all releases."""

from dataclasses import replace

from kubette.component_base.cli.command_tree import Command
from kubette.component_base.cli.flags import FlagSet

_NONE = range(0)


def _since(minor: int) -> range:
    return range(minor, 1000)


# These are the minor releases that have a command or a flag. All releases have the others.
_RELEASES = {
    "config print upgrade-defaults": _since(31),
    "init --apiserver-extra-args": _NONE,  # Only the phases have these three.
    "init --controller-manager-extra-args": _NONE,
    "init --scheduler-extra-args": _NONE,
    "init phase certs sa --config": _since(31),
    "init phase certs sa --dry-run": _since(31),
    "init phase certs sa --kubernetes-version": _since(31),
    "init phase etcd all": _NONE,
    "init phase wait-control-plane": _since(34),
    "join phase control-plane-join etcd": range(35),
    "join phase etcd-join": _since(34),
    "join phase kubelet-wait-bootstrap": _since(35),
    "kubeconfig user --kubeconfig": _NONE,
    "upgrade apply --skip-phases": _since(32),
    "upgrade apply phase": _since(32),
    "upgrade apply phase addon kube-proxy --patches": _since(37),
    "upgrade node phase addon": _since(32),
    "upgrade node phase addon kube-proxy --patches": _since(37),
    "upgrade node phase control-plane --config": _since(32),
    "upgrade node phase kubelet-config --config": _since(32),
    "upgrade node phase post-upgrade": _since(32),
    "upgrade node phase preflight --config": _since(32),
    "upgrade plan --etcd-upgrade": _since(33),
}


def has(words: str, minor: int) -> bool:
    """Return whether a release has a command such as `upgrade apply phase`, or a flag after its command."""
    return words not in _RELEASES or minor in _RELEASES[words]


def of_release(command: Command, minor: int, path: tuple[str, ...] = ()) -> Command:
    """Return a command as a release has it. Its subcommands are still built only when they are needed."""

    def flags(flag_set: FlagSet) -> None:
        command.flags(flag_set)
        if lacking := [name for name in flag_set.flags if not has(" ".join((*path, f"--{name}")), minor)]:
            flag_set.withhold(lacking)

    def commands() -> list[Command]:
        known = [each for each in command.subcommands() if has(" ".join((*path, each.name)), minor)]
        # The parser recognises the command `help` by its identity.
        return [each if each.name == "help" else of_release(each, minor, (*path, each.name)) for each in known]

    return replace(command, flags=flags, commands=commands if command.commands else ())
