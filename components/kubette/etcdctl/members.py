"""`member add|remove|update|list|promote` and `move-leader`."""

from kubette.component_base.cli.command_tree import Command
from kubette.component_base.cli.flags import FlagSet
from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcdctl import golang, versions
from kubette.etcdctl.context import Context
from kubette.etcdctl.errors import CommandError, Exit, bad_args


def _member_id(context: Context) -> int:
    context.need_args(1, "member ID is not provided")
    try:
        return golang.parse_int(context.args[0], 16, unsigned=True)
    except ValueError as error:
        raise bad_args(f"bad member ID arg ({error}), expecting ID in Hex") from None


def _urls(text: str) -> tuple[str, ...]:
    """Parse a list of member URLs, and reject invalid ones before any request is sent."""
    from kubette.program_options.etcd import flag_table

    try:
        return flag_table.urls(text)
    except ValueError as error:
        raise CommandError(str(error)) from None


def _add(context: Context) -> None:
    args = context.args
    peer_urls = context.options.peer_urls
    if not args:
        raise bad_args("member name not provided")
    if len(args) > 1:
        hints = "".join(f", did you mean --peer-urls={word}" for word in args if word.lower().startswith("http"))
        raise bad_args(f"too many arguments{hints}")
    if not peer_urls:
        raise bad_args("member peer urls not provided")
    request = pb.MemberAddRequest(peerURLs=_urls(peer_urls), isLearner=context.options.learner)
    answer = context.call("Cluster/MemberAdd", request, pb.MemberAddResponse)
    context.show("MemberAdd", answer, id=answer.member.ID, as_learner=answer.member.isLearner and versions.since("3.6"))
    if context.style.format == "simple":
        names = {member.ID: args[0] if member.ID == answer.member.ID else member.name for member in answer.members}
        initial = ",".join(f"{names[member.ID]}={url}" for member in answer.members for url in member.peerURLs)
        print(f"\nETCD_NAME={golang.quote(args[0])}")
        print(f"ETCD_INITIAL_CLUSTER={golang.quote(initial)}")
        print(f"ETCD_INITIAL_ADVERTISE_PEER_URLS={golang.quote(peer_urls)}")
        print('ETCD_INITIAL_CLUSTER_STATE="existing"')


def _remove(context: Context) -> None:
    member = _member_id(context)
    context.show(
        "MemberRemove",
        context.call("Cluster/MemberRemove", pb.MemberRemoveRequest(ID=member), pb.MemberRemoveResponse),
        id=member,
    )


def _update(context: Context) -> None:
    member = _member_id(context)
    if not context.options.peer_urls:
        raise bad_args("member peer urls not provided")
    request = pb.MemberUpdateRequest(ID=member, peerURLs=_urls(context.options.peer_urls))
    context.show("MemberUpdate", context.call("Cluster/MemberUpdate", request, pb.MemberUpdateResponse), id=member)


def _promote(context: Context) -> None:
    member = _member_id(context)
    context.show(
        "MemberPromote",
        context.call("Cluster/MemberPromote", pb.MemberPromoteRequest(ID=member), pb.MemberPromoteResponse),
        id=member,
    )


def _list(context: Context) -> None:
    consistency = getattr(context.options, "consistency", "l")
    if consistency not in ("s", "l"):
        raise CommandError(f"unknown consistency flag {golang.quote(consistency)}", Exit.BAD_FEATURE)
    request = pb.MemberListRequest(linearizable=consistency == "l")
    context.show("MemberList", context.call("Cluster/MemberList", request, pb.MemberListResponse))


def _move_leader(context: Context) -> None:
    context.need_args(1, "move-leader command needs 1 argument")
    try:
        target = golang.parse_int(context.args[0], 16, unsigned=True)
    except ValueError as error:
        raise bad_args(str(error)) from None
    connection = context.connect()
    endpoints = context.settings.endpoints
    for endpoint in endpoints:
        status = connection.call("Maintenance/Status", pb.StatusRequest(), pb.StatusResponse, endpoint=endpoint)
        if status.header.member_id == status.leader:
            answer = connection.call(
                "Maintenance/MoveLeader",
                pb.MoveLeaderRequest(targetID=target),
                pb.MoveLeaderResponse,
                endpoint=endpoint,
            )
            context.show("MoveLeader", answer, leader=status.leader, target=target)
            return
    hosts = " ".join(
        each.removeprefix("http://").removeprefix("https://") if "://" not in each else each for each in endpoints
    )
    raise CommandError(f"no leader endpoint given at [{hosts}]", 128)


def _add_flags(flags: FlagSet) -> None:
    flags.string(
        "peer-urls",
        "",
        "Where the others will reach the new member. Start it with the same URLs in --initial-advertise-peer-urls.",
    )
    flags.bool(
        "learner",
        False,
        "Let the member copy the data without a vote, so that the quorum stays as it is until 'member promote'.",
    )


def _list_flags(flags: FlagSet) -> None:
    if versions.since("3.6"):
        flags.string(
            "consistency",
            "l",
            "With l, a quorum confirms that the result is current. With s, one member responds alone, even without a "
            "quorum, and may be behind.",
        )


def _update_flags(flags: FlagSet) -> None:
    flags.string("peer-urls", "", "Where the others reach the member from now on, such as https://10.0.0.2:2380.")


_LIST_LONG = """Each member gets one line, which begins with the ID that the other member commands take.
"started" does not say that it is running now: ask 'endpoint health'. Add "-w table" to see the names of the columns."""

MEMBER = Command(
    "member <subcommand>",
    "See and change which members make up the cluster",
    commands=(
        Command(
            "add <memberName> [options]",
            "Announce a new member, and print the settings to start it with",
            _add,
            _add_flags,
        ),
        Command("remove <memberID>", "Take a member out for good, so that it no longer counts for the quorum", _remove),
        Command(
            "update <memberID> [options]", "Tell the cluster that a member has new peer URLs", _update, _update_flags
        ),
        Command("list", "Show each member's ID, name and URLs", _list, _list_flags, long=_LIST_LONG),
        Command(
            "promote <memberID>",
            "Give a learner its vote",
            _promote,
            long="This fails until the learner has caught up with the leader. In that case, try again a little later.",
        ),
    ),
)
MOVE_LEADER = Command(
    "move-leader <transferee-member-id>",
    "Make another member the leader, for example before you stop the current one",
    _move_leader,
)
