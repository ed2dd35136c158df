"""`kubette load FILE...`: images out of archives, on all machines of a cluster at once,
whether they have power or not.
"""

import sys
from pathlib import Path

from kubette.cli import common_flags
from kubette.cluster import images
from kubette.component_base import option
from kubette.component_base.flags import FlagError, FlagSet
from kubette.library.cluster import Cluster
from kubette.oci import reference


class Options(common_flags.ClusterOptions):
    tag: str = option.string("", "The image's name, in place of those in the archive.", shorthand="t")


def flags() -> FlagSet:
    description = (
        "Put images on all machines, from Docker's or OCI's archives or an OCI folder: kubette load FILE... (- "
        "is standard input)"
    )
    return common_flags.flag_set("load", description, positional=True, options=Options)


def run(options: Options) -> int:
    paths = common_flags.arguments(
        options, "kubette load FILE" + ("" if options.tag else "..."), 1, 1 if options.tag else sys.maxsize
    )
    try:
        tag = reference.parse(options.tag) if options.tag else None
    except reference.InvalidReference as error:
        raise FlagError(f'invalid argument "{options.tag}" for "--tag" flag: {error}') from error
    cluster = Cluster.open(options.name)
    for path in paths:
        for image in images.load(cluster.cluster_dir, sys.stdin.buffer if path == "-" else Path(path), tag):
            for warning in image.warnings:
                print(f"Warning: {warning}", file=sys.stderr)
            for name in image.names:
                print(f"Loaded image: {name}")
    return 0
