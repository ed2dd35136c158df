"""`kubette trace pod/web` shows a pod's way from the request to the kubelet's report, with times."""

import json

from kubette.cli import common_flags
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import FlagSet
from kubette.library.cluster import Cluster
from kubette.stdx.terminal import print_err, print_exact, print_out

USAGE = "kubette trace KIND/NAME"


class Options(common_flags.ClusterOptions):
    namespace: str = option.string("default", "The namespace of the pod.", shorthand="n")
    output: str = common_flags.output()


def flags() -> FlagSet:
    description = f"Show what happened to a pod, step by step: {USAGE}"
    return common_flags.flag_set("trace", description, positional=True, options=Options)


def run(options: Options) -> int:
    from kubette.cluster.errors import CommandError
    from kubette.tools.trace import gather, story

    common_flags.check_output(options.output)
    (target,) = common_flags.arguments(options, USAGE, 1, 1)
    kind, name = gather.parse_target(target)
    cluster_dir = Cluster.open(options.name).cluster_dir
    cluster = cluster_dir.load()
    if not cluster_dir.is_running():
        raise CommandError(f'cluster "{options.name}" is stopped; kubette up --name {options.name} starts it')
    records = gather.records(cluster_dir, cluster, kind, options.namespace, name)
    try:
        steps = story.tell(records)
    except story.MissingRecords as error:
        raise CommandError(str(error)) from None
    if options.output:
        print_exact(json.dumps(story.as_json(records.pod, steps), indent=2))
    else:
        print_out(story.render(records.pod, steps))
    if "kube-apiserver" in cluster.foreign_programs:
        for caveat in story.caveats(records):
            print_err(f"note: {caveat}")
    return 0
