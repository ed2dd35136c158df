"""Implements `downgrade validate|enable|cancel`, which take a cluster back to the previous release."""

from collections.abc import Callable

from kubette.component_base.cli.command_tree import Command
from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcdctl.context import Context
from kubette.etcdctl.errors import bad_args


def _ask(action: "pb.DowngradeRequest.DowngradeAction") -> Callable[[Context], None]:
    def run(context: Context) -> None:
        version = "" if action == pb.DowngradeRequest.CANCEL else _target(context.args)
        answer = context.call(
            "Maintenance/Downgrade", pb.DowngradeRequest(action=action, version=version), pb.DowngradeResponse
        )
        name = pb.DowngradeRequest.DowngradeAction.Name(action).lower()
        context.show("Downgrade", answer, action=name, version=answer.version)

    return run


def _target(args: list[str]) -> str:
    if not args:
        raise bad_args("TARGET_VERSION not provided")
    if len(args) > 1:
        raise bad_args("too many arguments")
    if not args[0]:
        raise bad_args("target version not provided")
    return args[0]


DOWNGRADE = Command(
    "downgrade <TARGET_VERSION>",
    "Prepare a cluster to go back by one minor release",
    commands=(
        Command(
            "validate <TARGET_VERSION>",
            "Ask whether the cluster could go back to a release, and change nothing",
            _ask(pb.DowngradeRequest.VALIDATE),
        ),
        Command(
            "enable <TARGET_VERSION>",
            "Lower the cluster's version, so that you can restart each member with the older program",
            _ask(pb.DowngradeRequest.ENABLE),
        ),
        Command("cancel", "Call off a downgrade, and stay with the current release", _ask(pb.DowngradeRequest.CANCEL)),
    ),
    since="3.5",
    lacking_in=("3.5",),
)
