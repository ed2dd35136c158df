"""`kubette load FILE...`: images out of archives, on all machines of a cluster at once, whether they have power or not."""

import sys
from pathlib import Path
from typing import Any

from kubette.cli import common_flags
from kubette.cluster.access import containerd_import, store_access
from kubette.component_base.flags import FlagError, FlagSet
from kubette.machines import image_users, layout, spec
from kubette.oci import archive, errors, reference, store


def flags() -> FlagSet:
    text = "Put images on all machines, from Docker's or OCI's archives or an OCI folder: kubette load FILE... (- is standard input)"
    flag_set = common_flags.flag_set("load", text, positional=True)
    flag_set.string("tag", "", "The image's name, in place of those in the archive.", shorthand="t")
    return flag_set


def run(options: Any) -> int:
    paths = common_flags.arguments(options, "kubette load FILE" + ("" if options.tag else "..."), 1, 1 if options.tag else sys.maxsize)
    try:
        tag = reference.parse(options.tag) if options.tag else None
    except reference.InvalidReference as error:
        raise FlagError(f'invalid argument "{options.tag}" for "--tag" flag: {error}') from error
    spec.check_name(options.name)
    place = layout.of(options.name)
    cluster = place.load()
    machines = [user.id for user in image_users.of(place)]
    for path in paths:
        with store_access.entered(f"load {path}") as kept:
            with kept.adding(), archive.opened(sys.stdin.buffer if path == "-" else Path(path), kept.root) as images:
                if tag is not None and len({image.configuration.id for image in images}) > 1:
                    raise errors.ImageError(f"--tag names one image, and it holds {len(images)}")
                for image in images:
                    if not (names := [tag] if tag else image.names):
                        raise errors.ImageError("the image has no name in it; give it one with --tag NAME:TAG")
                    if cluster.has_containerd:
                        containerd_import.load(place, image, names)
                    else:
                        _load(kept, image, names, machines)
                    print(*(f"Loaded image: {name}" for name in names), sep="\n")
            kept.sync()
    return 0


def _load(kept: store.Store, packed: archive.Packed, names: list[reference.Reference], machines: list[str]) -> None:
    image = kept.unpack(packed.configuration, packed.sources)
    image.loaded = True
    by_digest = [f"{name.repository}@{packed.digest}" for name in names if packed.digest]
    with kept.editing() as contents:
        contents.add(image, list(dict.fromkeys([*(name.key for name in names), *by_digest])), machines)
    for note in image.notes:
        print(f"Warning: {note}", file=sys.stderr)
