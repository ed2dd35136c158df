"""`kubeadm version`."""

import json

from kubette.component_base import version
from kubette.component_base.cli.flags import FlagSet
from kubette.kubeadm.cli import command_line
from kubette.kubeadm.cli.command_line import say
from kubette.kubeadm.configuration.config import ConfigError


def show(flag_set: FlagSet, words: list[str]) -> int:
    flag_set.string(
        "output", "", "Print only the number with 'short', or all details as 'json' or 'yaml'.", shorthand="o"
    )
    options = command_line.parse(flag_set, words)
    info = version.version_info()
    match options.output:
        case "short":
            say(info["gitVersion"])
        case "":
            fields = ", ".join(f'{key[0].upper()}{key[1:]}:"{value}"' for key, value in info.items())
            say(f"kubeadm version: &version.Info{{{fields}}}")
        case "json":
            say(json.dumps({"clientVersion": info}, indent=2))
        case "yaml":
            say(command_line.formatted({"clientVersion": info}, "yaml"))
        case other:
            raise ConfigError(f"invalid output format: {other}")
    return 0
