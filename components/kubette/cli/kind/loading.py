"""`kind load docker-image` and `kind load image-archive`."""

import shutil
from pathlib import Path

from kubette.cli.kind import names, options
from kubette.cli.kind.options import say
from kubette.cluster import images
from kubette.cluster.errors import CommandError
from kubette.component_base.cli.flags import FlagError
from kubette.machines import layout


def from_engine(given: options.Load) -> None:
    if not given.args:
        raise FlagError("a list of image names is required")
    cluster_dir = _cluster(given)
    # kind always runs `docker`. Users of Podman give it that name, which is not needed here.
    engine = "podman" if shutil.which("podman") and not shutil.which("docker") else "docker"
    for image in images.load_from_engine(cluster_dir, engine, given.args, machines=given.nodes):
        _warn(image)
        subject = f'Image: "{image.source}" with ID "{image.id}"'
        for node in image.new_on:
            say(f'{subject} not yet present on node "{node}", loading...')
        if not image.new_on:
            say(f"{subject} found to be already present on all nodes.")


def from_archives(given: options.Load) -> None:
    if not given.args:
        raise FlagError("name of image archive is required")
    for path in given.args:
        if not Path(path).exists():
            raise CommandError(f"stat {path}: no such file or directory")
    cluster_dir = _cluster(given)
    for path in given.args:
        for image in images.load(cluster_dir, Path(path), machines=given.nodes):
            _warn(image)


def _cluster(given: options.Load) -> layout.Layout:
    name = given.cluster_name()
    cluster_dir = names.find(name, f'no nodes found for cluster "{name}"')
    known = {machine.name for machine in cluster_dir.load().nodes}
    for node in given.nodes:
        if node not in known:
            raise CommandError(f'unknown node: "{node}"')
    return cluster_dir


def _warn(image: images.Loaded) -> None:
    for warning in image.warnings:
        say(f"WARNING: {warning}")
