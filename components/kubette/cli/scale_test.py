"""`kubette scale-test density.yaml` applies load in steps and judges the service levels (upstream: clusterloader2)."""

import asyncio
import json
from pathlib import Path

from kubette.cli import common_flags, path_flag
from kubette.client import kubeconfig, rest
from kubette.cluster.errors import CommandError
from kubette.cluster.progress import Progress
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import FlagSet
from kubette.component_base.configuration import config_file
from kubette.component_base.installation import shipped_files
from kubette.library.cluster import Cluster
from kubette.machines.host import ownership
from kubette.stdx.terminal import print_out
from kubette.tools.scale_test import load, plot, report, steps

USAGE = "kubette scale-test FILE"
_SIGNATURES = {
    "report.json": rb'\{\s*"passed": \w+,\s*"nodes": \d+,\s*"steps":',
    "plot.svg": rb'(?s)<svg [^>]*viewBox="0 0 900 590".*Pods on \d+ nodes',
}


class Options(common_flags.ClusterOptions):
    report_dir: str = path_flag.declare("scale-report", "The directory for report.json and plot.svg.")
    kubeconfig: str = option.string("", "Test the cluster of this kubeconfig instead.")
    keep: bool = option.boolean(False, "Keep the test's namespace and its objects afterwards.")


def flags() -> FlagSet:
    description = f"Put load on a cluster in steps: {USAGE}. density.yaml and smoke.yaml are built in."
    return common_flags.flag_set("scale-test", description, positional=True, options=Options)


def run(options: Options) -> int:
    (name,) = common_flags.arguments(options, USAGE, 1, 1)
    shipped = shipped_files.MANIFESTS / "scale" / name
    folder = Path(options.report_dir)
    try:
        content = config_file.read_bytes(shipped if shipped.exists() and not Path(name).exists() else name)
        test = config_file.interpret(content, name, steps.read)
        _check_outputs(folder)  # A refusal should not have to wait for the test.
        connection = kubeconfig.from_file(options.kubeconfig or _own_kubeconfig(options.name))
        folder.mkdir(parents=True, exist_ok=True)
        result = asyncio.run(load.run(connection, test, Progress(), options.keep))
        print_out(report.text(result))
        _check_outputs(folder)
        (folder / "report.json").write_text(json.dumps(result, indent=2))
        (folder / "plot.svg").write_text(plot.svg(result))
    except (config_file.ConfigFileError, kubeconfig.KubeconfigError, OSError, *rest.FAILURES) as error:
        raise CommandError(str(error)) from None
    print_out("", f"Figures: {folder / 'report.json'}  Plot: {folder / 'plot.svg'}")
    return 0 if result["passed"] else 1


def _check_outputs(folder: Path) -> None:
    for name, signature in _SIGNATURES.items():
        ownership.check_output(folder / name, signature)


def _own_kubeconfig(name: str) -> str:
    cluster = Cluster.open(name)
    cluster.cluster_dir.load().refuse_if_copy("run a scale test", "kubette up --hollow-nodes makes a cluster for that")
    if not cluster.is_running:
        raise CommandError(f'cluster "{name}" is stopped; kubette up --name {name} starts it')
    return str(cluster.kubeconfig)
