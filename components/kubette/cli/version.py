"""`kubette version` prints what a bug report needs to identify the code."""

from kubette.cli import common_flags
from kubette.component_base import version
from kubette.component_base.cli.flags import FlagSet, Options
from kubette.component_base.installation import commit
from kubette.stdx import package


def flags() -> FlagSet:
    description = "Print kubette's version, its default Kubernetes release, and its commit if that is known."
    return common_flags.flag_set("version", description, options=Options)


def summary() -> str:
    return f"kubette {package.VERSION} (Kubernetes {version.DEFAULT_VERSION})"


def run(options: Options) -> int:
    found = commit.find(package.real_directory())
    print(f"{summary()} commit {found}" if found else summary())
    return 0
