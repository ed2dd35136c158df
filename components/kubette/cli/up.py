"""`kubette up`: create a cluster, or boot one that exists. It returns when every node is Ready."""

import os
import typing
from typing import Any

from kubette.cli import announcement, common_flags
from kubette.cluster import config_file, lifecycle, unmet
from kubette.cluster.access import kubeconfig_file
from kubette.cluster.config import FIELDS, ClusterConfig
from kubette.cluster.lifecycle import interrupt_on_signals
from kubette.cluster.progress import Progress
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import FlagSet
from kubette.component_base.cli.flags import Options as BaseOptions
from kubette.machines import confinement, layout, spec
from kubette.stdx.terminal import print_err, print_out


def _help(setting: str) -> str:
    return str(FIELDS[setting].metadata["description"])


def _choice(setting: str) -> str:
    values = typing.get_args(FIELDS[setting].type)

    def parse(text: str) -> str:
        if text not in values:
            raise ValueError(f"must be one of {', '.join(values)}")
        return text

    return option.custom(str(FIELDS[setting].default), parse, _help(setting), "string")


_INCOMPLETE = 2  # the exit code for a copy that runs, but is not whole
_DEFAULT = ClusterConfig()
_ATTRIBUTE_OF_FLAG = {"from": "from_"}
_SETTING_OF_FLAG = {"mount": "mounts", "port": "ports"}


class ShapeOptions(BaseOptions):
    """The fields of `ClusterConfig` that are short enough for a flag, and that a temporary cluster may have too."""

    config: str = option.string(
        "", "A configuration file in kubette's or kind's format, or - for standard input. Flags override it."
    )
    control_planes: int = option.integer(_DEFAULT.control_planes, _help("control_planes"))
    workers: int = option.integer(_DEFAULT.workers, _help("workers"))
    kubernetes_version: str = option.string(_DEFAULT.kubernetes_version, _help("kubernetes_version"))
    upstream: str = option.string("", _help("upstream"))
    style: str = _choice("style")
    runtime: str = _choice("runtime")
    etcd: str = _choice("etcd")
    ip_family: str = _choice("ip_family")
    machine_network: str = option.string("", _help("machine_network"))
    hollow_nodes: int = option.integer(0, _help("hollow_nodes"))
    hollow_config: str = option.string("", _help("hollow_config"))
    offline: bool = option.boolean(False, _help("offline"))
    egress: str = _choice("egress")
    host_ports: tuple[int, ...] = option.custom((), spec.parse_host_ports, _help("host_ports"), "ints")
    host_login: bool = option.boolean(False, _help("host_login"))
    mount: list[str] = option.array(_help("mounts") + " May be repeated.")
    port: list[str] = option.array(_help("ports") + " May be repeated.")
    listen_address: str = option.string(_DEFAULT.listen_address, _help("listen_address"))
    disable_default_cni: bool = option.boolean(False, _help("disable_default_cni"))
    from_: list[str] = option.array(_help("from_") + " May be repeated.")
    accept_incomplete: bool = option.boolean(False, _help("accept_incomplete"))

    def given_settings(self) -> dict[str, Any]:
        """Return the settings whose flags were given."""
        settings = {}
        for flag in self.changed - {"config", "retain", "output"}:
            attribute = _ATTRIBUTE_OF_FLAG.get(flag, flag.replace("-", "_"))
            settings[_SETTING_OF_FLAG.get(flag, attribute)] = getattr(self, attribute)
        return settings


class Options(ShapeOptions, common_flags.ClusterOptions):
    machines_only: bool = option.boolean(False, _help("machines_only"))
    api_port: int = option.integer(spec.API_PORT, _help("api_port"))
    retain: bool = option.boolean(False, "Keep a new cluster that failed to start, for inspection.")

    def settings(self) -> dict[str, Any]:
        """Return the name, the settings of the configuration file, and those whose flags were given."""
        name = self.name if "name" in self.changed else None
        settings = {"name": self.name, **(config_file.read(self.config, name, Progress().warn) if self.config else {})}
        return settings | self.given_settings()


def flags() -> FlagSet:
    description = "Create a cluster, or boot the machines of an existing one. The cluster remembers its flags."
    return common_flags.flag_set("up", description, options=Options)


def run(options: Options) -> int:
    interrupt_on_signals()
    common_flags.check_api_port(options.api_port)
    settings = options.settings()
    if confinement.fork():
        print_out("This is a trial of kubette explore. Its cluster is running, and is used as it is.")
        return 0
    unmet.check_still_true(lifecycle.locate(settings["name"]), options.given_settings())
    before = kubeconfig_file.current_context(dict(os.environ))
    progress = Progress()
    # An incomplete copy starts and takes kubectl's context all the same. A script that ignores the exit code would
    # otherwise go on in the original.
    lenient = settings | {"accept_incomplete": True}
    with config_file.naming_look_alikes(options.config):
        cluster = lifecycle.up(lenient, progress, retain=options.retain, kubeconfig=announcement.users_kubeconfig())
    cluster_dir = lifecycle.locate(settings["name"])
    announcement.describe(cluster_dir, cluster, progress, before)
    if not cluster.by_hand:
        from kubette.tools.doctor import last_healthy  # It loads the API client, which `--help` does not need.

        last_healthy.remember(cluster_dir, cluster)
    if settings.get("from_") and not settings.get("accept_incomplete"):
        return _judge_copy(cluster_dir, cluster)
    return 0


def _judge_copy(cluster_dir: layout.Layout, cluster: spec.Cluster) -> int:
    """Return the exit code for a copy. It is the same when the command is repeated, and only starts the copy."""
    from kubette.cluster.provision import importing

    rules = importing.shortcomings(cluster_dir, cluster)
    if not rules:
        return 0
    print_err(f"error: the copy runs, but it is not whole ({', '.join(rules)}); --accept-incomplete accepts that")
    return _INCOMPLETE
