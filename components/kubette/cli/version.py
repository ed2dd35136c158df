"""`kubette version` prints what a bug report needs to identify the code."""

import json

from kubette.cli import common_flags
from kubette.component_base import version
from kubette.component_base.cli.flags import FlagSet
from kubette.component_base.cli.flags import Options as BaseOptions
from kubette.component_base.installation import commit
from kubette.stdx import package
from kubette.stdx.terminal import print_exact, print_out


class Options(BaseOptions):
    output: str = common_flags.output()


def flags() -> FlagSet:
    description = "Print kubette's version, its default Kubernetes release, and its commit if that is known."
    return common_flags.flag_set("version", description, options=Options)


def summary() -> str:
    return f"kubette {package.VERSION} (Kubernetes {version.DEFAULT_VERSION})"


def run(options: Options) -> int:
    common_flags.check_output(options.output)
    found = commit.find(package.real_directory())
    if options.output:
        document = {"version": package.VERSION, "kubernetesVersion": version.DEFAULT_VERSION, "commit": found or ""}
        print_exact(json.dumps(document, indent=2))
    else:
        print_out(f"{summary()} commit {found}" if found else summary())
    return 0
