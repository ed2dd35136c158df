"""Adds the mounts of a catalogue image's `parts` to a bundle before `runc create`, ahead of all other mounts.

It runs as a script, in the bundle and without `site`, once per container. Any image may carry the mark, so nothing but
a name is taken from it.
"""

import json
import os
import sys

MARK = "/.kubette-catalogue"  # a link whose text is the name of the parts
PARTS = "/run/kubette-catalogue"


def complete(bundle: str, usr_lowerdir: str = "/usr") -> None:
    name = os.readlink(f"{bundle}/rootfs{MARK}")
    if name not in os.listdir(PARTS):
        return
    with open(f"{PARTS}/{name}/mounts.json") as file:
        mounts = json.load(file)
    with open(f"{bundle}/config.json") as file:
        config = json.load(file)
    options = [f"lowerdir={PARTS}/{name}/usr:{usr_lowerdir}"]
    for folder in ("upper", "work"):
        os.makedirs(f"{bundle}/usr-{folder}", exist_ok=True)
        os.chmod(f"{bundle}/usr-{folder}", 0o755)
        options.append(f"{folder}dir={bundle}/usr-{folder}")
    config["mounts"][:0] = [
        {"destination": "/usr", "type": "overlay", "source": "overlay", "options": options},
        *mounts,
    ]
    if config["root"].get("readonly"):  # /usr may only become read-only after the volumes have their mount points.
        config["linux"]["readonlyPaths"] = [*(config["linux"].get("readonlyPaths") or ()), "/usr"]
    with open(f"{bundle}/config.json", "w") as file:
        json.dump(config, file)


if __name__ == "__main__":
    complete(os.getcwd(), *sys.argv[1:])
