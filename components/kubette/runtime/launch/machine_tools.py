"""Decides which of the machine's programs a container of the catalogue sees.

Such a container has the machine's /usr, because our programs need its Python and its libraries. If the real image has
only a few tools, an empty file system covers each directory of programs, and those tools are mounted into it. So is
Python, if it lies there.
"""

import os
import shutil
from pathlib import Path

from kubette.component_base.installation import interpreter, replacement
from kubette.runtime.image import image_catalogue
from kubette.runtime.launch import specs

# On a host without dash, any shell is nearer to the real image than none.
_SUBSTITUTES = {"dash": "sh"}


def of(image: image_catalogue.Image) -> specs.Tools | None:
    """Return the tools of an image, or None if it has all the machine's programs."""
    if image.contents.tools is None:
        return None
    directories = dict.fromkeys(os.path.realpath(one) for one in image_catalogue.PATH.split(":"))
    kept = {}
    for path, name in image.contents.tools:
        if source := _which(name) or _which(_SUBSTITUTES.get(name, name)):
            kept[path] = source
    for hop in interpreter.python_hops():
        if os.path.realpath(hop.parent) in directories:
            kept[str(hop)] = str(hop)
    return {"hidden": [one for one in directories if os.path.isdir(one)], "kept": kept}


def _which(name: str) -> str | None:
    return shutil.which(name, path=image_catalogue.PATH)


def replacement_path(image: image_catalogue.Image) -> Path:
    """Return where the program lies that the user has swapped in for the image's component, if there is one."""
    return replacement.DIRECTORY / image.component


def is_replaced_by_script(image: image_catalogue.Image) -> bool:
    """Return whether that program is a script. It needs its interpreter and its commands, so nothing is hidden then."""
    try:
        with replacement_path(image).open("rb") as file:
            return file.read(2) == b"#!"
    except OSError:
        return False
