"""The command line of kube-scheduler."""

from kubette.client.options import ElectedOptions
from kubette.component_base.cli import common_options, option
from kubette.component_base.cli.flags import FlagSet

PORT = 10259


class Options(ElectedOptions):
    """The command line of kube-scheduler."""

    config: str = option.string(
        help="A file with a KubeSchedulerConfiguration. You need one to rename the scheduler or to change its plugins."
    )
    kube_api_burst: int = option.integer(100, "How many bindings may exceed --kube-api-qps. Ignored with --config.")
    kube_api_qps: float = option.number(0.0, "The limit of bindings a second; 0 is none. Ignored with --config.")
    master: str = option.string(help="Connect to this URL, whichever server the kubeconfig names.")


def flag_set() -> FlagSet:
    description = (
        "kube-scheduler picks a node for each new pod. It rules out the nodes on which the pod cannot run, scores the "
        "others, and binds the pod to the best. While it is down, new pods stay Pending."
    )
    flags = option.flag_set(Options, "kube-scheduler", description)
    flags.set_default("secure-port", PORT)
    flags.set_default("leader-elect-resource-name", "kube-scheduler")
    return common_options.know_upstream_flags(flags)
