"""`kubette doctor`: shows what fails in a cluster and what may have caused it, even if the cluster is stopped.

The exit code is 1 when a fault was found.
"""

import json
import os

from kubette.cli import common_flags
from kubette.cluster import host_programs
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import FlagSet
from kubette.stdx.terminal import print_exact, print_out


class Options(common_flags.ClusterOptions):
    output: str = common_flags.output()
    list: bool = option.boolean(False, "List the problems that the doctor looks for.")
    host: bool = option.boolean(
        False, "Check which features work on this computer. Without a cluster this is the default."
    )
    apparmor_profile: bool = option.boolean(False, "Print an AppArmor profile that lets kubette make user namespaces.")


def flags() -> FlagSet:
    description = "Diagnose a cluster. Show what fails, which errors repeat, what has changed, and any known cause."
    return common_flags.flag_set("doctor", description, options=Options)


def run(options: Options) -> int:
    from kubette.component_base.run import collect_seldom

    collect_seldom()  # The command keeps nearly all that it imports and lists.
    from kubette.cluster.operations import report as operations
    from kubette.component_base.installation import interpreter
    from kubette.machines import layout, spec
    from kubette.machines.host import ownership
    from kubette.machines.isolation import apparmor
    from kubette.stdx.tables import table
    from kubette.tools.doctor import conditions, examination, report
    from kubette.tools.lab import exam_record

    common_flags.check_output(options.output)
    if options.list:
        print_out(table(report.known(conditions.TABLE)))
        return 0
    if options.apparmor_profile:
        program = interpreter.installed_program("kubette", "kubette").resolve()
        print_exact(apparmor.profile(program, host_programs.kind_path().resolve()), end="")
        return 0
    spec.check_name(options.name)
    cluster_dir = layout.of(options.name)
    if options.host or not (ownership.is_ours(cluster_dir.root) or "name" in options.changed or layout.clusters()):
        return _check_host(as_json=options.output == "json")
    cluster = operations.load(cluster_dir)
    exam_record.refuse_diagnosis(cluster_dir)
    examined = examination.run(cluster_dir, cluster, os.environ, is_asked=True)
    if options.output == "json":
        print_exact(json.dumps(examined.document(), indent=2))
    else:
        print_out(examined.text())
    return 1 if examined.has_failure else 0


def _check_host(as_json: bool) -> int:
    from kubette.tools.doctor import host

    verdicts = host.examine()
    if as_json:
        print_exact(json.dumps(host.document(verdicts), indent=2))
    else:
        print_out(host.text(verdicts))
    return 0 if verdicts[0].works else 1
