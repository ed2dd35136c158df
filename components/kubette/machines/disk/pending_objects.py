"""The API objects that a migration leaves on a control plane's disk, because only a boot can create them."""

import json
from collections.abc import Mapping, Sequence
from pathlib import Path

from kubette.oci import layers
from kubette.stdx import files


def path(root: Path) -> Path:
    return Path(layers.inside(str(root), "var/lib/kubette/pending-objects.json"))


def write(root: Path, objects: Sequence[Mapping[str, object]]) -> None:
    path(root).parent.mkdir(parents=True, exist_ok=True)
    files.write_atomic(path(root), json.dumps(objects), durable=True)
