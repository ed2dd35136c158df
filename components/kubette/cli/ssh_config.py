"""`kubette ssh-config`: print a configuration with which the host's own ssh reaches the machines."""

import os
import sys

from kubette.cli import common_flags
from kubette.cluster.access import launcher
from kubette.component_base.cli.flags import FlagSet
from kubette.machines import layout, spec
from kubette.machines.sshd import client_config
from kubette.stdx.terminal import print_exact


def flags() -> FlagSet:
    description = (
        "Print a configuration for ssh, scp, sftp and Ansible. Save it in a file, and pass that with -F. "
        "They then reach the machines and no other host."
    )
    return common_flags.flag_set("ssh-config", description)


def run(options: common_flags.ClusterOptions) -> int:
    spec.check_name(options.name)
    cluster = layout.of(options.name).load()
    addresses = {machine.name: machine.address for machine in cluster.machines}
    # With a launcher, ssh may run on macOS.
    print_exact(
        client_config.text(options.name, addresses, _own_command(), may_lack_proc=launcher.is_present()), end=""
    )
    return 0


def _own_command() -> list[str]:
    """Return the words that start this kubette from any directory and environment."""
    if launcher.is_present():
        return ["kubette"]  # ssh runs outside the container, where that is the launcher.
    variables = [f"KUBETTE_HOME={layout.home()}"]
    if python_path := os.environ.get("PYTHONPATH"):
        variables.append(f"PYTHONPATH={python_path}")
    return ["env", *variables, sys.executable, "-P", "-m", "kubette.cli"]
