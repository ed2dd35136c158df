"""`kubette load`: put images from archives, programs, Docker or Podman on all machines of a cluster, running or not."""

import json
import sys
from collections.abc import Iterator
from pathlib import Path

from kubette.cli import common_flags
from kubette.cluster import images
from kubette.cluster.access import engine_images
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import FlagError, FlagSet
from kubette.library.cluster import Cluster
from kubette.machines import layout
from kubette.oci import reference
from kubette.stdx.terminal import print_err, print_exact, print_out


class Options(common_flags.ClusterOptions):
    tag: str = option.string("", "Give the image this name instead of the names in the archive.", shorthand="t")
    output: str = common_flags.output()
    from_: str = option.string("", "Take the images with these names from docker or podman.")


def flags() -> FlagSet:
    description = (
        "Put images on all machines, from Docker or OCI archives or an OCI directory: kubette load FILE... "
        "(- is standard input)\nOr take them from a container engine: kubette load --from docker|podman "
        "IMAGE...\nOr make an image of a static program: kubette load --tag NAME:TAG PROGRAM"
    )
    return common_flags.flag_set("load", description, positional=True, options=Options)


def run(options: Options) -> int:
    common_flags.check_output(options.output)
    engine = options.from_
    if "from" in options.changed and engine not in engine_images.ENGINES:
        raise FlagError(f'invalid argument "{engine}" for "--from" flag: must be docker or podman')
    usage = f"kubette load --from {engine} IMAGE" if engine else "kubette load FILE"
    if options.tag:
        sources = common_flags.arguments(options, usage, 1, 1)
    else:
        sources = common_flags.arguments(options, f"{usage}...", 1, sys.maxsize)
    try:
        tag = reference.parse(options.tag) if options.tag else None
    except reference.InvalidReference as error:
        raise FlagError(f'invalid argument "{options.tag}" for "--tag" flag: {error}') from error
    cluster_dir = Cluster.open(options.name).cluster_dir
    if engine:
        loaded = images.load_from_engine(cluster_dir, engine, sources, tag)
    else:
        loaded = _of_files(cluster_dir, sources, tag)
    documents = []
    for image in loaded:
        for warning in image.warnings:
            print_err(f"Warning: {warning}")
        documents.append({"id": image.id, "names": image.names})
        if not options.output:
            print_out(*(f"Loaded image: {name}" for name in image.names))
    if options.output:
        print_exact(json.dumps(documents, indent=2))
    return 0


def _of_files(cluster_dir: layout.Layout, paths: list[str], tag: reference.Reference | None) -> Iterator[images.Loaded]:
    for path in paths:
        yield from images.load(cluster_dir, sys.stdin.buffer if path == "-" else Path(path), tag)
