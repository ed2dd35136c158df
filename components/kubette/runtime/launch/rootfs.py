"""A container's root tree, built by the launcher inside the container's own mount namespace.

A real image brings its own (`image_tree`), and nothing of the machine's is in it.
For one of the catalogue the root is a plain writable directory (the container's layer); the machine's system
directories are laid into it read-only, `/usr` as an overlay so that an image's own files and volume mounts can lie
inside it. Where the kernel forbids that overlay (an overlay below it already, an old kernel), a *skeleton* of links
takes its place along the paths that must be writable. No mount made here is seen by the machine, and all of them go
when the container's last process goes.
"""

import contextlib
import errno
import os
import stat
import sys
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

from kubette.kernel import syscalls
from kubette.oci.layers import inside
from kubette.runtime.launch import image_tree, kernel_mounts
from kubette.runtime.user_namespaces import idmapped, membership
from kubette.runtime.user_namespaces.membership import UserNamespace
from kubette.stdx import beneath, boot_id, guard_client, host_paths, host_settings, system_errors

if TYPE_CHECKING:
    from kubette.runtime.launch import specs

# Directories every node has and no image brings here: shared, read-only.
SYSTEM_DIRECTORIES = tuple(name for name in host_paths.SYSTEM_DIRECTORIES if name != "usr")
# Configuration of the host's programs without which they do not run; all else in /etc is the container's.
SHARED_ETC = (
    "ssl", "pki", "alternatives", "ca-certificates", "ca-certificates.conf", "ld.so.cache", "ld.so.conf",
    "ld.so.conf.d", "localtime", "mime.types", "terminfo", "protocols", "services", "static",
    f"python{sys.version_info.major}.{sys.version_info.minor}",
)  # fmt: skip
HIDDEN = "/.system"  # The links of a skeleton lead below this directory.


def _make_target(root: str, path: str, source: str) -> str:
    """Return the mount point at `path`, and create it if needed. The kernel binds a file only onto a file."""
    target = inside(root, path)
    if os.path.exists(target) and os.path.isdir(target) != os.path.isdir(source):
        raise NotADirectoryError(errno.ENOTDIR, os.strerror(errno.ENOTDIR))
    if os.path.isdir(source):
        os.makedirs(target, exist_ok=True)
    elif not os.path.lexists(target):
        os.makedirs(os.path.dirname(target), exist_ok=True)
        os.close(os.open(target, os.O_CREAT | os.O_WRONLY, 0o644))
    return target


def _own_directories(lower: str, upper: str, writable: list[str]) -> None:
    """Create the directories that will be written to in the upper layer, so that they need no copy-up.

    The kernel refuses to copy up a directory whose owner is unmapped, as the host's root is for an ordinary user.
    """
    for path in writable:
        here = ""
        parts = os.path.dirname(path)[len(lower) :].strip("/").split("/") if path.startswith(lower + "/") else []
        for part in parts:
            here = f"{here}/{part}"
            # The overlay can create a directory that the lower tree lacks. The target of a link has a path of its own.
            if os.path.islink(lower + here) or not os.path.isdir(lower + here):
                break
            os.makedirs(upper + here, exist_ok=True)
            os.chmod(upper + here, stat.S_IMODE(os.stat(lower + here).st_mode))


def _overlay(lower: str, target: str, layers: list[str], writable: list[str]) -> bool:
    """Mount a writable overlay of `lower` on `target`. Return False if no layer directory supports one."""
    lowerdir = host_paths.usr_lowerdir() if lower == "/usr" else lower
    for layer in layers:
        upper = f"{layer}/upper{lower}"
        work = f"{layer}/work{lower.replace('/', '-')}"
        for options in (",userxattr", ""):
            try:
                os.makedirs(upper, exist_ok=True)
                os.makedirs(work, exist_ok=True)
                os.chmod(upper, stat.S_IMODE(os.stat(lower).st_mode))
                _own_directories(lower, upper, writable)
                syscalls.mount(
                    "overlay", target, "overlay", 0, f"lowerdir={lowerdir},upperdir={upper},workdir={work}{options}"
                )
                return True
            except OSError:
                continue
    return False


def _bind_read_only(source: str, target: str) -> None:
    """Bind `source` read-only. That includes the mounts below it, because the machine can write to some of them."""
    syscalls.bind(source, target, readonly=True)
    for point in syscalls.submounts(target):
        with contextlib.suppress(OSError):  # Another mount covers this one.
            syscalls.remount_readonly(point)


def _show_read_only(root: str, original: str, writable: list[str]) -> None:
    """Show /usr or a mount below it without an overlay. Where files must be written, a skeleton takes its place."""
    _bind_read_only(original, inside(root, original))
    paths = [path for path in writable if path.startswith(f"{original}/")]
    if not paths:
        return
    # All of /usr is hidden there, because links in /usr/bin lead to its neighbours.
    if not os.path.isdir(f"{root}{HIDDEN}/usr"):
        os.makedirs(f"{root}{HIDDEN}/usr")
        _bind_read_only("/usr", f"{root}{HIDDEN}/usr")
    _link_entries(root, original, HIDDEN + original)
    for path in paths:
        _skeleton(root, original, path)


def _skeleton(root: str, original: str, path: str) -> None:
    """Replace the links on the way from `original` to `path` by directories, whose entries link to the hidden ones."""
    hidden = HIDDEN + original
    here = original
    for part in path[len(original) :].strip("/").split("/")[:-1]:
        here = f"{here}/{part}"
        if os.path.islink(root + here):
            os.unlink(root + here)
            os.mkdir(root + here)
            source = hidden + here[len(original) :]
            for name in os.listdir(root + source) if os.path.isdir(root + source) else ():
                os.symlink(f"{source}/{name}", f"{root}{here}/{name}")
        else:
            os.makedirs(root + here, exist_ok=True)


def _link_entries(root: str, original: str, hidden: str) -> None:
    syscalls.mount("tmpfs", root + original, "tmpfs", 0, "mode=755")
    for name in os.listdir(root + hidden):
        os.symlink(f"{hidden}/{name}", f"{root}{original}/{name}")


def _share_directories(root: str, names: Iterable[str]) -> None:
    """Show top-level directories of the machine read-only. A link stays a link."""
    for name in names:
        if os.path.islink("/" + name):
            if not os.path.lexists(f"{root}/{name}"):
                os.symlink(os.readlink("/" + name), f"{root}/{name}")
        elif os.path.isdir("/" + name):
            os.makedirs(f"{root}/{name}", exist_ok=True)
            syscalls.bind("/" + name, f"{root}/{name}", readonly=True)


def _system(root: str, layers: list[str], writable: list[str]) -> None:
    """Mount the machine's system directories. `writable` are the paths that the image or a volume must create."""
    _share_directories(root, SYSTEM_DIRECTORIES)
    os.makedirs(f"{root}/usr", exist_ok=True)
    if _overlay("/usr", f"{root}/usr", layers, writable):
        for point in syscalls.submounts("/usr"):
            # Overlays stack only two deep. On a host that is itself a container, a mount of ours is the second.
            if not os.path.isdir(point) or not _overlay(point, inside(root, point), layers, writable):
                _show_read_only(root, point, writable)
    else:
        _show_read_only(root, "/usr", writable)
    os.makedirs(f"{root}/etc", exist_ok=True)
    for name in SHARED_ETC:
        if os.path.exists(f"/etc/{name}") and not os.path.lexists(f"{root}/etc/{name}"):
            syscalls.bind(f"/etc/{name}", _make_target(root, f"/etc/{name}", f"/etc/{name}"), readonly=True)


def write_files(root: str, files: dict[str, "specs.File"]) -> None:
    """Create an image's own files, links and directories below `root`."""
    for path, file in files.items():
        target = inside(root, os.path.dirname(path)) + "/" + os.path.basename(path)
        os.makedirs(os.path.dirname(target), exist_ok=True)
        if "link" in file:
            if os.path.lexists(target):
                os.unlink(target)
            os.symlink(file["link"], target)
        elif "content" in file:
            # Replace the file instead of writing to it, because the host's root may own it.
            if os.path.lexists(target):
                os.unlink(target)
            with open(target, "w") as opened:
                opened.write(file["content"])
            os.chmod(target, file.get("mode", 0o644))
        else:
            os.makedirs(target, exist_ok=True)
            os.chmod(target, file.get("mode", 0o755))


def _volumes(
    root: str, mounts: list["specs.Mount"], shared: dict[str, int], users: UserNamespace | None = None
) -> None:
    # Parents before children, as containerd orders them.
    for volume in sorted(mounts, key=lambda m: m["target"].rstrip("/").count("/")):
        source = os.path.realpath(volume["source"])
        failure = f'error mounting "{volume["source"]}" to rootfs at "{volume["target"]}"'
        if not os.path.exists(source):
            raise OSError(errno.ENOENT, f"{failure}: no such file or directory")
        # A subPath lies where other containers write.
        with (
            beneath.opened(volume["source"])
            if beneath.MARK in volume["source"]
            else contextlib.nullcontext(source) as pinned
        ):
            try:
                target = _make_target(root, volume["target"], pinned)
            except OSError as error:
                cause = f"make mountpoint: {system_errors.by_number(error)}"
                raise OSError(error.errno, f"{failure}: {cause}") from error
            tree = shared.get(volume["target"])
            if users and volume.get("idmapped"):
                tree = syscalls.clone_tree(pinned) if tree is None else tree
                idmapped.map_volume(tree, users, failure)
            if tree is None:
                syscalls.bind(pinned, target)
            else:
                syscalls.attach_tree(tree, target)
            if volume["target"] not in shared:
                propagation = syscalls.MS_SLAVE if volume.get("propagation") == "rslave" else syscalls.MS_PRIVATE
                syscalls.mount("", target, "", propagation | syscalls.MS_REC)
        if volume.get("readonly") and volume.get("recursive"):
            syscalls.remount_readonly_recursively(target)
        elif volume.get("readonly"):
            syscalls.remount_readonly(target)


def _mount_image_volume(content: "specs.ImageVolume", directory: str, users: UserNamespace | None) -> str:
    """Show an image below `directory`. Return the path that the volume's read-only bind mount takes."""
    tree = f"{directory}/tree"
    os.makedirs(tree)
    if "image" in content:
        os.makedirs(f"{directory}/root")
        image_tree.mount(content["image"], directory, tree, users)
    else:
        write_files(tree, content["files"])
    return inside(tree, content["sub_path"])


def _hide(root: str, masked: list[str], readonly: list[str]) -> None:
    null = inside(root, "/dev/null")
    if not os.path.exists(null):  # A volume has taken the place of /dev.
        null = "/dev/null"
    for path in readonly:
        if os.path.exists(root + path):
            syscalls.bind(root + path, root + path, readonly=True)
    for path in masked:
        target = root + path
        if os.path.isdir(target):
            syscalls.mount("tmpfs", target, "tmpfs", syscalls.MS_RDONLY)
        elif os.path.exists(target):
            syscalls.bind(null, target)


def _lay_catalogue_image(spec: "specs.Spec") -> None:
    tree = spec["root"]
    layer = tree["layer"]
    root = tree["rootfs"]
    for path, mode in tree["directories"].items():
        os.makedirs(root + path, exist_ok=True)
        os.chmod(root + path, mode)
    # Files are replaced; a volume needs its mount point only where there is none.
    writable = list(tree["files"])
    for mount in spec["mounts"]:
        if not os.path.exists(mount["target"]):
            is_file = "content" not in mount and not os.path.isdir(mount["source"])
            writable.append(mount["target"] if is_file else f"{mount['target']}/.")
    _system(root, [layer, tree["fallback_layer"]], writable)
    for path in tree["binds"]:
        syscalls.bind(path, _make_target(root, path, path), readonly=True)
    if "tools" in tree:
        _hide_programs(root, tree["tools"])
    write_files(root, tree["files"])


def _hide_programs(root: str, tools: "specs.Tools") -> None:
    for directory in tools["hidden"]:
        syscalls.mount("tmpfs", inside(root, directory), "tmpfs", 0, "mode=755")
    for path, source in tools["kept"].items():
        syscalls.bind(source, _make_target(root, path, source), readonly=True)


def build_for_pause(program: str) -> None:
    """Change to a root with nothing but the system directories and a copy of `program` at /pause."""
    with open(program, "rb") as file:
        content = file.read()
    root = os.path.dirname(program)
    # A new mount namespace still shares mounts with the machine, which must not see the following ones.
    syscalls.mount("", "/", "", syscalls.MS_REC | syscalls.MS_SLAVE)
    syscalls.mount("tmpfs", root, "tmpfs", 0, "mode=755")
    _share_directories(root, host_paths.SYSTEM_DIRECTORIES)
    with open(f"{root}/pause", "wb") as file:
        file.write(content)
    os.chmod(f"{root}/pause", 0o755)
    syscalls.remount_readonly(root)
    syscalls.pivot_root(root)


def build(spec: "specs.Spec", mounted: Callable[[], None] | None = None) -> None:
    """Build the tree of `spec["root"]` and make it this mount namespace's root.

    The caller is alone in a new mount namespace. `mounted` is called while the tree can still be changed.
    """
    tree = spec["root"]
    users = membership.of_process(spec["process"])
    # Changes of the machine's mounts reach the container (volumes mounted later), none of ours goes back, except by
    # rshared volumes. Those are taken while they still are the machine's peers.
    shared = {
        m["target"]: syscalls.clone_tree(m["source"]) for m in spec["mounts"] if m.get("propagation") == "rshared"
    }
    syscalls.mount("", "/", "", syscalls.MS_REC | syscalls.MS_SLAVE)
    layer = tree["layer"]
    root = tree["rootfs"]
    os.makedirs(f"{layer}/root", exist_ok=True)
    os.makedirs(root, exist_ok=True)
    image = tree.get("image")
    if image is None:
        syscalls.bind(f"{layer}/root", root, recursive=False)  # pivot_root needs a mount point.
    else:
        image_tree.mount(image, layer, root, users)
        image_tree.clear_mount_points(root)
    syscalls.mount("", root, "", syscalls.MS_PRIVATE)  # pivot_root refuses a shared mount.
    os.chmod(root, 0o755)
    if image is None:
        _lay_catalogue_image(spec)
    mounts = [*(image_tree.volumes(image["volumes"], layer, root) if image else ()), *spec["mounts"]]
    for number, mount in enumerate(mounts):
        if "content" in mount:
            mount["source"] = _mount_image_volume(mount["content"], f"{layer}/images/{number}", users)
    kernel_mounts.mount_all(root, spec)
    boot_id.show_in_proc(root, allows_nesting=not spec["masked"] and not spec["readonly_paths"])
    if spec["privileged"] and not users and guard_client.is_on_guarded_machine():
        host_settings.protect_in_container(root)
    _volumes(root, mounts, shared, users)
    for device in spec.get("devices", ()):
        kernel_mounts.add_device(device["source"], inside(root, device["target"]))
    if mounted is not None:
        mounted()
    _hide(root, spec["masked"], spec["readonly_paths"])
    if tree["readonly"]:
        with contextlib.suppress(OSError):  # Entering the directory will report the error.
            os.makedirs(inside(root, spec["process"]["cwd"]), exist_ok=True)
        syscalls.remount_readonly(root)
        if image is None and os.path.ismount(f"{root}/usr"):
            syscalls.remount_readonly(f"{root}/usr")
        for directory in tree["tools"]["hidden"] if "tools" in tree else ():
            if directory not in {mount["target"].rstrip("/") for mount in mounts}:
                syscalls.remount_readonly(inside(root, directory))
    syscalls.pivot_root(root)
