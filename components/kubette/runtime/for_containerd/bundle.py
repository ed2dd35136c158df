"""Adds the machine's boot ID, and the mounts of a catalogue image's `parts`, to a bundle before `runc create`.

It runs as a script, in the bundle and without `site`, once per container. Any image may carry the mark, so nothing but
a name is taken from it. It also removes the capabilities that the machine withholds.
"""

import json
import os
import sys

MARK = "/.kubette-catalogue"  # a link whose text is the name of the parts
PARTS = "/run/kubette-catalogue"
# This is `stdx.boot_id.show_in_proc` as a hook, because runc refuses such mounts in a bundle. $0 is the root.
_SHOW_BOOT_ID = 'mount -n --bind -o ro /run/kubette-boot-id "$0/proc/sys/kernel/random/boot_id"'
_ALLOW_NESTING = 'mount -n -t proc -o nosuid,nodev,noexec proc "$0/proc/tty/ldisc"'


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
    hiding = _hiding_mounts(f"{PARTS}/{name}/tools.json")
    config["mounts"][:0] = [
        {"destination": "/usr", "type": "overlay", "source": "overlay", "options": options},
        *mounts,
        *hiding,
    ]
    if config["root"].get("readonly"):  # /usr may only become read-only after the volumes have their mount points.
        hidden = [mount["destination"] for mount in hiding if mount["type"] == "tmpfs"]
        config["linux"]["readonlyPaths"] = [*(config["linux"].get("readonlyPaths") or ()), "/usr", *hidden]
    with open(f"{bundle}/config.json", "w") as file:
        json.dump(config, file)


def _hiding_mounts(path: str) -> list[dict[str, object]]:
    """Return the mounts that leave an image only its own tools, as `launch/machine_tools.py` has chosen them."""
    if not os.path.exists(path):
        return []
    with open(path) as file:
        tools = json.load(file)
    # The user may have swapped the component, or removed a package, since the parts were written.
    if os.path.exists(tools["replacement"]):
        with open(tools["replacement"], "rb") as program:
            if program.read(2) == b"#!":
                return []
    empty = [
        {"destination": one, "type": "tmpfs", "source": "tmpfs", "options": ["mode=755"]} for one in tools["hidden"]
    ]
    return [*empty, *(mount for mount in tools["kept"] if os.path.exists(mount["source"]))]


def _fit_to_machine(bundle: str, withheld: list[str]) -> None:
    with open(f"{bundle}/config.json") as file:
        config = json.load(file)
    _drop_capabilities(config["process"], withheld)
    is_masked = config["linux"].get("maskedPaths") or config["linux"].get("readonlyPaths")
    steps = [_SHOW_BOOT_ID] if is_masked else [_ALLOW_NESTING, _SHOW_BOOT_ID]
    script = "; ".join([*steps, "true"])  # A container that has no /proc must start too.
    root = os.path.join(bundle, config["root"]["path"])
    hook = {"path": "/bin/sh", "args": ["sh", "-c", script, root], "env": ["PATH=/usr/bin:/bin"]}
    config.setdefault("hooks", {}).setdefault("createContainer", []).append(hook)
    with open(f"{bundle}/config.json", "w") as file:
        json.dump(config, file)


def _drop_capabilities(process: dict[str, dict[str, list[str]]], withheld: list[str]) -> None:
    """Leave out what the machine lacks, as the embedded runtime does. runc would refuse to start the process."""
    for names in process.get("capabilities", {}).values():
        names[:] = [name for name in names if name not in withheld]


def _fit_exec(path: str, withheld: list[str]) -> None:
    """Change the process of a `runc exec`, which containerd copies from its own record of the container."""
    with open(path) as file:
        process = json.load(file)
    _drop_capabilities(process, withheld)
    with open(path, "w") as file:
        json.dump(process, file)


def _main(usr_lowerdir: str, withheld: str, process_path: str = "") -> None:
    """Fit a bundle or a process."""
    if process_path:
        _fit_exec(process_path, withheld.split("|"))
        return
    if os.path.islink(f"rootfs{MARK}"):
        complete(os.getcwd(), usr_lowerdir)
    _fit_to_machine(os.getcwd(), withheld.split("|"))


if __name__ == "__main__":
    _main(*sys.argv[1:])
