"""`kubette audit cis`: a running cluster checked against the CIS Kubernetes Benchmark, under the benchmark's numbers
(the counterpart is kube-bench).

Facts are gathered first (`gather`), all judgement is pure (`benchmark`). Exit code 1 when a check fails, or a part
could not be examined.
"""

import json

from kubette.cli import common_flags
from kubette.cluster.errors import CommandError
from kubette.component_base.cli.flags import FlagError, FlagSet
from kubette.library.cluster import Cluster
from kubette.stdx.terminal import print_exact, print_out


class Options(common_flags.ClusterOptions):
    output: str = common_flags.output()


def flags() -> FlagSet:
    description = "Check a running cluster against the CIS Kubernetes Benchmark: audit cis [NUMBER...]"
    return common_flags.flag_set("audit", description, positional=True, options=Options)


def run(options: Options) -> int:
    from kubette.tools.audit import benchmark, check, gather, report

    name, *numbers = common_flags.arguments(options, "kubette audit cis [NUMBER...]", 1, len(benchmark.CHECKS) + 1)
    if name != "cis":
        raise FlagError(f'unknown benchmark "{name}", allowed benchmarks are: cis')
    common_flags.check_output(options.output)
    unknown = []
    for number in numbers:
        if not any(one.is_under(number) for one in benchmark.CHECKS):
            unknown.append(number)
    if unknown:
        raise FlagError(f'no check or section has the number "{unknown[0]}"')
    cluster_dir = Cluster.open(options.name).cluster_dir
    cluster = cluster_dir.load()
    cluster.refuse_if_copy("audit it", "the results would describe kubette's control plane, and not the original's")
    if not cluster_dir.is_running():
        raise CommandError(
            f'cannot audit cluster "{options.name}": it is stopped, and the audit inspects running processes'
        )
    facts = gather.gather(cluster_dir, cluster)
    results = check.examine(facts, [one for one in benchmark.CHECKS if not numbers or any(map(one.is_under, numbers))])
    if options.output == "json":
        print_exact(json.dumps(report.document(options.name, results, facts.unexamined), indent=2))
    else:
        print_out(report.text(options.name, results, facts.unexamined))
    return 0 if report.has_passed(results, facts.unexamined) else 1
