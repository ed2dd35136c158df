"""`kubette spawn -- COMMAND...`: start a program on the host, so that faults, the clock and rollbacks reach it."""

import json
import os
import sys

from kubette.cli import common_flags
from kubette.cluster.errors import CommandError
from kubette.cluster.operations import report
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import FlagError, FlagSet
from kubette.library.cluster import Cluster
from kubette.library.cluster_programs import WEBHOOK_PORT
from kubette.machines import confinement
from kubette.stdx.terminal import print_exact, print_out
from kubette.testing import spawner_client
from kubette.tools.chaos import names

USAGE = "kubette spawn [FLAGS] -- COMMAND..."


class WebhookOptions(common_flags.ClusterOptions):
    """The flags that `kubette explore` has too."""

    webhooks: list[str] = option.array(
        "A file or directory with the operator's webhook configurations, such as config/webhook. The operator gets a "
        "certificate, and the cluster calls it for admission and conversion. May be repeated."
    )
    webhook_port: int = option.integer(
        WEBHOOK_PORT, "The port on which the operator serves its webhooks. It stays free on the host."
    )
    cluster_network: bool = option.boolean(
        False, "Let the spawned operator connect to pods and Services, by their addresses and by their DNS names."
    )

    def webhook_paths(self) -> list[str]:
        if "webhook-port" in self.changed and not self.webhooks:
            raise FlagError("--webhook-port has no meaning without --webhooks")
        return [os.path.expanduser(path) for path in self.webhooks]


class Options(WebhookOptions):
    program: str = option.string("", "The NAME in program/NAME, by which faults find it. The default is its file's.")
    service_account: str = option.string("", "Run it as this service account, NAME or NAMESPACE/NAME.")
    stop: str = option.string("", "Stop the program with this name instead.")
    output: str = common_flags.output()


def flags() -> FlagSet:
    description = (
        f"Start a program on the host in the background, with a kubeconfig for the cluster: {USAGE}\n"
        "Faults, the clock and rollbacks reach it. It is restarted when a fault has killed it, and ends with the "
        "cluster."
    )
    return common_flags.flag_set("spawn", description, positional=True, options=Options)


def run(options: Options) -> int:
    common_flags.check_output(options.output)
    if "stop" in options.changed:
        _stop(options)
        return 0
    command = common_flags.arguments(options, USAGE, 1, sys.maxsize)
    webhooks = [os.path.abspath(path) for path in options.webhook_paths()]
    confinement.refuse("spawn a program", "use kubette explore --spawn instead")
    cluster = Cluster.open(options.name)
    if not cluster.is_running:
        raise CommandError(
            f'cluster "{cluster.name}" is not running; {report.typed(cluster.cluster_dir, "up")} starts it'
        )
    started = spawner_client.connect_or_start(cluster.cluster_dir).call(
        "Spawn",
        command=command,
        name=options.program,
        environment=dict(os.environ),
        cwd=os.getcwd(),
        service_account=options.service_account,
        webhooks=webhooks,
        webhook_port=options.webhook_port,
        cluster_network=options.cluster_network,
    )
    if options.output:
        print_exact(json.dumps(started, indent=2))
    else:
        print_out(f"Started {started['target']} (pid {started['pid']}). Its output goes to {started['log']}.")
    return 0


def _stop(options: Options) -> None:
    common_flags.arguments(options, "kubette spawn --stop NAME", 0, 0)
    if idle := sorted(options.changed - {"stop", "name", "output"}):
        raise FlagError(f"--{idle[0]} has no meaning with --stop")
    name = options.stop.removeprefix(names.PROGRAM)
    spawner = spawner_client.connect(Cluster.open(options.name).cluster_dir)
    if spawner is None:
        raise CommandError(f'cluster "{options.name}" has no program from kubette spawn')
    spawner.call("Stop", name=name)
    target = names.PROGRAM + name
    if options.output:
        print_exact(json.dumps({"name": name, "target": target}, indent=2))
    else:
        print_out(f"Stopped {target}.")
