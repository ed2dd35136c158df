"""`kubette addon list|enable|disable`: an ingress controller and a local registry."""

import dataclasses
import json
from pathlib import Path

from kubette.cli import common_flags, path_flag
from kubette.cluster import lifecycle
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import FlagError, FlagSet
from kubette.oci import reference
from kubette.stdx.tables import table
from kubette.stdx.terminal import print_exact, print_out
from kubette.tools.addons import addon, commands

USAGE = "kubette addon list|enable|disable [NAME]"
# The command lines with which a flag has a meaning begin with one of these.
_USES = {
    "output": ("list",),
    "timeout": ("enable", "disable"),
    "image": ("enable",),
    "port": ("enable registry",),
    "gateway-api-file": ("enable ingress",),
}


class Options(common_flags.ClusterOptions):
    output: str = common_flags.output()
    timeout: float = option.duration(addon.TIMEOUT_S, "How long to wait until the add-on is ready, or gone.")
    image: str = option.string("", "Run this image instead of the pinned one, for example from a mirror.")
    port: int = option.integer(0, "The registry's port on localhost. The default is the first free one from 5001 on.")
    gateway_api_file: str = path_flag.declare(
        "", "Read the Gateway API's CRDs from this file instead of downloading them."
    )


def flags() -> FlagSet:
    description = f"Manage the add-ons {' and '.join(commands.NAMES)}: {USAGE}"
    return common_flags.flag_set("addon", description, positional=True, options=Options)


def discards(options: Options) -> bool:
    return options.args[:1] == ["disable"]


def run(options: Options) -> int:
    _check(options)
    cluster_dir = lifecycle.locate(options.name)
    verb = options.args[0]
    if verb == "list":
        _print_states(commands.states(cluster_dir), options.output)
        return 0
    name = options.args[1]
    if verb == "disable":
        commands.disable(cluster_dir, name, options.timeout)
        print_out(f'add-on "{name}" disabled')
        return 0
    file = Path(options.gateway_api_file) if options.gateway_api_file else None
    lines = commands.enable(cluster_dir, name, addon.Request(options.image, options.port, file, options.timeout))
    print_out(f'add-on "{name}" enabled', *lines)
    return 0


def _check(options: Options) -> None:
    verb = common_flags.arguments(options, USAGE, 1, 2)[0]
    if verb not in ("list", "enable", "disable"):
        raise FlagError(f'unknown command "{verb}" for "kubette addon"')
    if verb == "list":
        common_flags.arguments(options, "kubette addon list", 1, 1)
    elif common_flags.arguments(options, f"kubette addon {verb} NAME", 2, 2)[1] not in commands.NAMES:
        raise FlagError(f'unknown add-on "{options.args[1]}"; the add-ons are {", ".join(commands.NAMES)}')
    typed = " ".join(options.args)
    for flag, uses in _USES.items():
        if flag in options.changed and not typed.startswith(uses):
            raise FlagError(f"--{flag} has no meaning for {typed}")
    common_flags.check_output(options.output)
    if "port" in options.changed and not 1 <= options.port <= 65535:
        raise FlagError(f'invalid argument "{options.port}" for "--port" flag: must be between 1 and 65535')
    try:
        if options.image:
            reference.parse(options.image)
    except reference.InvalidReference as error:
        raise FlagError(f'invalid argument "{options.image}" for "--image" flag: {error}') from error


def _print_states(states: list[commands.State], output: str) -> None:
    if output == "json":
        print_exact(json.dumps([dataclasses.asdict(state) for state in states], indent=2))
        return
    rows = [("NAME", "STATUS", "ADDRESS", "IMAGE", "DESCRIPTION")]
    rows += [(each.name, each.status, each.address or "-", each.image, each.description) for each in states]
    print_out(table(rows))
