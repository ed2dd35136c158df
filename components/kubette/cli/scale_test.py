"""`kubette scale-test density.yaml`: load in steps, judged by the service levels of upstream's scalability group (upstream: clusterloader2)."""

import asyncio
import json
from pathlib import Path
from typing import Any

from kubette.cli import common_flags
from kubette.client import kubeconfig, rest
from kubette.cluster.access import admin_kubeconfig
from kubette.cluster.errors import CommandError
from kubette.cluster.progress import Progress
from kubette.component_base import config_file, shipped_files
from kubette.component_base.config_shape import ShapeError
from kubette.component_base.flags import FlagSet
from kubette.machines import layout, spec
from kubette.tools.scale_test import load, plot, report, steps

__path__: list[str] = []  # This was a package, and its modules stay importable: see moved.txt.

USAGE = "kubette scale-test FILE"


def flags() -> FlagSet:
    flag_set = common_flags.flag_set(
        "scale-test", f"Put load on a cluster in steps: {USAGE}. density.yaml and smoke.yaml are built in.", positional=True
    )
    flag_set.string("report-dir", "scale-report", "Where report.json and plot.svg are written.")
    flag_set.string("kubeconfig", "", "Test the cluster of this file instead.")
    flag_set.bool("keep", False, "Leave the test's namespace and what is in it.")
    return flag_set


def run(options: Any) -> int:
    (name,) = common_flags.arguments(options, USAGE, 1, 1)
    shipped, folder = shipped_files.MANIFESTS / "scale" / name, Path(options.report_dir)
    try:
        test = steps.read(config_file.read_document(shipped if shipped.exists() and not Path(name).exists() else name, strict=True))
        connection = kubeconfig.from_file(options.kubeconfig or _own_kubeconfig(options.name))
        folder.mkdir(parents=True, exist_ok=True)
        result = asyncio.run(load.run(connection, test, Progress(), options.keep))
        print(report.text(result))
        (folder / "report.json").write_text(json.dumps(result, indent=2))
        (folder / "plot.svg").write_text(plot.svg(result))
    except ShapeError as error:
        raise CommandError(f"{name}: {error}") from None
    except (config_file.ConfigFileError, kubeconfig.KubeconfigError, OSError, *rest.FAILURES) as error:
        raise CommandError(str(error)) from None
    print(f"\nFigures: {folder / 'report.json'}  Plot: {folder / 'plot.svg'}")
    return 0 if result["passed"] else 1


def _own_kubeconfig(name: str) -> str:
    spec.check_name(name)
    place = layout.of(name)
    cluster = place.load()
    if not place.is_running():
        raise CommandError(f'cluster "{name}" is stopped; kubette up --name {name} starts it')
    return str(admin_kubeconfig.of_cluster(place, cluster))
