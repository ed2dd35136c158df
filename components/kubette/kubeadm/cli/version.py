"""`kubeadm version`."""

import json

from kubette.component_base import version
from kubette.component_base.cli.flags import FlagSet
from kubette.kubeadm.cli import command_line
from kubette.kubeadm.cli.command_line import command, say
from kubette.kubeadm.cli.options import Options
from kubette.kubeadm.configuration.config import ConfigError


def _flags(flag_set: FlagSet) -> None:
    flag_set.string(
        "output", "", "Print only the number with 'short', or all details as 'json' or 'yaml'.", shorthand="o"
    )


def show(options: Options) -> None:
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


VERSION = command("version", "Show which release this kubeadm is", show, _flags)
