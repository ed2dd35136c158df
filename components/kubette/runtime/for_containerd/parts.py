"""Writes what catalogue containers get from the machine. Each boot does it, because Python may have moved."""

import json
import os
import shlex
import shutil
import sys
from collections.abc import Iterable
from pathlib import Path

from kubette.component_base.installation import programs
from kubette.runtime import config
from kubette.runtime.for_containerd import bundle
from kubette.runtime.image import image_catalogue
from kubette.runtime.launch import capabilities, launch_spec, machine_tools, rootfs, specs
from kubette.stdx import files, host_paths

# If the machine's /usr is read-only, these lie in a mount below it, which an overlay of /usr does not show.
TOOLS = ("/usr/bin/nslookup", "/usr/bin/kubectl")
RUNC = """#!/bin/sh
# containerd's runc: a container first gets the machine's boot ID, and one from the catalogue also its programs.
bundle= process= before=
for word; do
  [ "$before" = --bundle ] && bundle=$word
  [ "$before" = --process ] && process=$word
  before=$word
done
if [ -n "$bundle" ]; then
  (cd "$bundle" && exec {complete}) || exit
elif [ -n "$process" ] && grep -qE '"({withheld})"' "$process"; then
  {complete} "$process" || exit
fi
exec runc "$@"
"""


def name_of(image: image_catalogue.Image) -> str:
    return "_".join(filter(None, [*image.repository.split("/"), image.contents.variant]))


def _content(image: image_catalogue.Image) -> launch_spec.Content:
    binds = config.machine_paths(image)
    return launch_spec.catalogue_content(image, sys.executable, binds, programs.PROGRAMS, machine_tools.of(image))


def _is_part(path: str, content: launch_spec.Content) -> bool:
    return path.startswith("/usr/") or path in content.programs


def layer_files(image: image_catalogue.Image) -> dict[str, specs.File]:
    """Return the files that belong in the image's own layer, in the form of `launch_spec.image_files`."""
    content = _content(image)
    return {
        **{path: {"directory": True, "mode": mode} for path, mode in content.root["directories"].items()},
        **{
            f"/{name}": {"link": os.readlink(f"/{name}")}
            for name in rootfs.SYSTEM_DIRECTORIES
            if os.path.islink(f"/{name}")
        },
        **{path: file for path, file in content.root["files"].items() if not _is_part(path, content)},
        bundle.MARK: {"link": name_of(image)},
    }


def write(images: Iterable[image_catalogue.Image]) -> None:
    """Write the parts. Existing ones stay, because containers may have them mounted."""
    for image in images:
        folder = Path(bundle.PARTS, name_of(image))
        if not (folder / "mounts.json").exists():
            shutil.rmtree(folder, ignore_errors=True)
            _write(folder, _content(image), machine_tools.replacement_path(image))
    withheld = "|".join(_withheld_capabilities())
    complete = shlex.join([sys.executable, "-IS", bundle.__file__, host_paths.usr_lowerdir(), withheld])
    files.write_atomic(Path(bundle.PARTS, "runc"), RUNC.format(complete=complete, withheld=withheld), 0o755)


def _withheld_capabilities() -> list[str]:
    status = Path("/proc/self/status").read_text()
    bounding = int(status.partition("CapBnd:")[2].split()[0], 16)
    return [f"CAP_{name}" for name in capabilities.NAMES if not bounding & capabilities.mask([name])]


def _write(folder: Path, content: launch_spec.Content, replacement: Path) -> None:
    (folder / "usr").mkdir(parents=True)
    rootfs.write_files(
        str(folder), {path: file for path, file in content.root["files"].items() if _is_part(path, content)}
    )
    system = [f"/{name}" for name in rootfs.SYSTEM_DIRECTORIES if not os.path.islink(f"/{name}")]
    shared = [*system, *TOOLS, *(f"/etc/{name}" for name in rootfs.SHARED_ETC), *content.root["binds"]]
    sources = {path: path for path in shared if os.path.exists(path)}
    sources |= {path: f"{folder}{path}" for path in content.programs if not path.startswith("/usr/")}
    if tools := content.root.get("tools"):
        kept = tools["kept"] | {path: f"{folder}{path}" for path in content.programs if path.startswith("/usr/")}
        document = {"hidden": tools["hidden"], "kept": _binds(kept), "replacement": str(replacement)}
        files.write_atomic(folder / "tools.json", json.dumps(document))
    files.write_atomic(folder / "mounts.json", json.dumps(_binds(sources)))


def _binds(sources: dict[str, str]) -> list[dict[str, object]]:
    return [
        {"destination": path, "type": "bind", "source": source, "options": ["rbind", "ro"]}
        for path, source in sources.items()
    ]
