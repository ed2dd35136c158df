"""`kubette envtest`: print a directory with the programs that controller-runtime's envtest starts."""

import re

from kubette.api import releases
from kubette.cli import common_flags
from kubette.cluster import host_programs
from kubette.component_base import version
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import FlagError, FlagSet
from kubette.component_base.cli.flags import Options as BaseOptions
from kubette.stdx.terminal import print_path


class Options(BaseOptions):
    kubernetes_version: str = option.string(
        version.DEFAULT_VERSION, "The API server's release. 1.34 or 1.34.x means the newest patch of that line."
    )
    garbage_collection: bool = option.boolean(
        False, "Also run the controllers that delete owned objects and the contents of deleted namespaces."
    )


def flags() -> FlagSet:
    description = "Print a directory with etcd, kube-apiserver and kubectl, for envtest's KUBEBUILDER_ASSETS."
    return common_flags.flag_set("envtest", description, options=Options)


def run(options: Options) -> int:
    print_path(host_programs.envtest(_release(options.kubernetes_version), options.garbage_collection))
    return 0


def _release(text: str) -> releases.Release:
    line = re.fullmatch(r"(v?\d+\.\d+)(\.[x*])?", text)
    refusal = f'invalid argument "{text}" for "--kubernetes-version" flag'
    try:
        release = releases.parse(line[1] if line else text)
    except ValueError:
        raise FlagError(f"{refusal}: must look like 1.34, 1.34.x or v1.34.3") from None
    if not releases.is_known(release):
        raise FlagError(f"{refusal}: there are v1.{releases.OLDEST_MINOR} to v1.{releases.NEWEST_MINOR}")
    return releases.latest(release.line) if line else release
