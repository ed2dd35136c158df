"""`kubeadm token …`."""

import datetime
import os
import re
from collections.abc import Sequence
from pathlib import Path

from kubette.apimachinery.status import ApiError
from kubette.component_base.cli.command_tree import Command
from kubette.component_base.cli.flags import FlagSet
from kubette.kubeadm import tables
from kubette.kubeadm.bootstrap import rbac, tokens
from kubette.kubeadm.cli import command_line
from kubette.kubeadm.cli import config as config_commands
from kubette.kubeadm.cli.command_line import command, say
from kubette.kubeadm.cli.options import Options
from kubette.kubeadm.configuration import config
from kubette.kubeadm.configuration.config import ConfigError
from kubette.kubeadm.configuration.parts import BootstrapToken

_GROUP = r"\Asystem:bootstrappers:[a-z0-9:-]{0,255}[a-z0-9]\Z"

_FORMS = r'"\\A([a-z0-9]{6})\\.([a-z0-9]{16})\\z" or "\\A([a-z0-9]{6})\\z"'


def _flags(flag_set: FlagSet) -> None:
    """Declare the flags that all token commands have."""
    command_line.admin_flags(flag_set)
    command_line.dry_run_flag(flag_set)


def _kubeconfig(options: Options) -> Path:
    """Return the path of --kubeconfig, or else the first that exists of kubectl's files and admin.conf."""
    if "kubeconfig" in options.changed:
        return Path(options.kubeconfig)
    usual = [Path(name) for name in os.environ.get("KUBECONFIG", "").split(":") if name] or [
        Path.home() / ".kube" / "config"
    ]
    candidates = [*usual, Path(config.KUBERNETES_DIR) / "admin.conf"]
    return next((candidate for candidate in candidates if candidate.exists()), candidates[0])


def _create_flags(flag_set: FlagSet) -> None:
    flag_set.duration("ttl", config.DEFAULT_TOKEN_TTL_S, "How long nodes can join with the token. 0 sets no limit.")
    flag_set.strings(
        "groups",
        (rbac.BOOTSTRAP_GROUP,),
        "The groups that RBAC sees for the token's holder. The default lets a node join. Each has the form "
        f'"{_GROUP}".',
    )
    flag_set.strings(
        "usages",
        tokens.USAGES,
        "With 'signing', a node can verify the cluster by the token. With 'authentication', it can log in. A join "
        "needs both.",
    )
    command_line.config_flag(flag_set)
    flag_set.string("description", "", "A note for yourself, which 'kubeadm token list' shows.")
    flag_set.bool(
        "print-join-command",
        False,
        "Print a command to paste on the new node, with the address, the token and the CA's fingerprint.",
    )
    flag_set.string(
        "certificate-key",
        "",
        "Put this key from --upload-certs into the printed command, so that it joins a control plane node.",
    )


def create(options: Options) -> None:
    if options.certificate_key and not options.print_join_command:
        raise ConfigError("cannot use --certificate-key without --print-join-command")
    from kubette.kubeadm import cluster_api
    from kubette.kubeadm.bootstrap import join_command

    wishes = _wishes(options)
    bodies = [tokens.from_wish(wish, options.ttl, command_line.now()) for wish in wishes]

    async def run() -> None:
        async with cluster_api.connect(
            _kubeconfig(options), say if options.dry_run else None, may_use_proxy=True
        ) as client:
            for body in bodies:
                await tokens.create(client, body)
            token = wishes[0]["token"]
            say(
                await join_command.text(client, token, options.certificate_key) if options.print_join_command else token
            )

    command_line.run(run())


def _wishes(options: Options) -> list[BootstrapToken]:
    """Return the tokens that --config or the flags describe. Raises ConfigError."""
    loaded = config_commands.load_beside(
        options, {"config", "dry-run", "kubeconfig", "print-join-command"}, "InitConfiguration"
    )
    if loaded is not None:
        listed: list[BootstrapToken] = loaded.by_kind["InitConfiguration"].get("bootstrapTokens") or [{}]
        return [{**wish, "token": wish.get("token") or tokens.new()} for wish in listed]
    for group in options.groups:
        if not re.fullmatch(_GROUP, group):
            raise ConfigError(
                f'groups: Invalid value: "{group}": bootstrap group "{group}" is invalid (must match {_GROUP})'
            )
    for usage in options.usages:
        if usage not in tokens.USAGES:
            raise ConfigError(
                f'usages: Invalid value: "{usage}": valid bootstrap token usages: [{" ".join(tokens.USAGES)}]'
            )
    token = options.args[0] if options.args else tokens.new()
    config.parse_token(token)
    return [{"token": token, "description": options.description, "groups": options.groups, "usages": options.usages}]


def list_all(options: Options) -> None:
    command_line.check_output(options)
    from kubette.kubeadm import cluster_api

    async def run() -> None:
        async with cluster_api.connect(_kubeconfig(options), may_use_proxy=True) as client:
            found = await tokens.list_tokens(client)
        if options.output == "text":
            print(table(found, command_line.now()), end="", flush=True)
        else:
            documents = (command_line.output("BootstrapToken", **each.document()) for each in found)
            shown = (command_line.formatted(document, options.output) for document in documents)
            print(("---\n" if options.output == "yaml" else "").join(shown), end="", flush=True)

    command_line.run(run())


def table(found: Sequence[tokens.Token], now: datetime.datetime) -> str:
    """Return the table of tokens. As upstream, each row is aligned alone, so a long cell shifts only its own row."""
    rows = []
    for each in found:
        ttl = tables.short_duration((each.expires - now).total_seconds()) if each.expires else "<forever>"
        expires = each.expires.strftime("%Y-%m-%dT%H:%M:%SZ") if each.expires else "<never>"
        usages = ",".join(each.usages) or "<none>"
        groups = ",".join(each.groups) or "<none>"
        rows.append((each.token, f"{ttl:9}", expires, f"{usages:22}", f"{each.description or '<none>':56}", groups))
    first = [("TOKEN", "TTL", "EXPIRES", "USAGES", "DESCRIPTION", "EXTRA GROUPS"), *rows[:1]] if rows else []
    later = [[row] for row in rows[1:]]
    return "".join(f"{tables.render(lines)}\n" for lines in (first, *later) if lines)


def delete(options: Options) -> None:
    if not options.args:
        raise ConfigError(f"missing argument; 'token delete' is missing token of form {_FORMS}")
    if not all(re.fullmatch(r"[a-z0-9]{6}(\.[a-z0-9]{16})?", each) for each in options.args):
        raise ConfigError(f"given token didn't match pattern {_FORMS}")
    from kubette.kubeadm import cluster_api

    async def run() -> None:
        async with cluster_api.connect(
            _kubeconfig(options), say if options.dry_run else None, may_use_proxy=True
        ) as client:
            for each in options.args:
                token_id = each.split(".")[0]
                try:
                    await tokens.delete(client, token_id)
                except ApiError as error:
                    raise ConfigError(f'failed to delete bootstrap token "{token_id}": {error}') from error
                say(f'bootstrap token "{token_id}" deleted')

    command_line.run(run())


def generate(options: Options) -> None:
    say(tokens.new())


TOKEN = Command(
    "token",
    "Manage the tokens with which new nodes join",
    inherited=_flags,
    commands=(
        command(
            "create [token]",
            "Make a token with which a node can join, for example when the first has expired",
            create,
            _create_flags,
            args_max=1,
        ),
        command(
            "delete [token-value] ...", "Withdraw tokens; the nodes that joined with them stay", delete, args_max=None
        ),
        command("generate", "Print a random token for a later --token, without contacting a cluster", generate),
        command("list", "Show the cluster's tokens and when they expire", list_all, command_line.output_flag),
    ),
)
