"""Mounts an image's layers as an overlay. If the kernel refuses, it copies them, as containerd's `native` does."""

import contextlib
import os
import shutil
import stat
from collections.abc import Collection
from typing import TYPE_CHECKING

from kubette.kernel import syscalls
from kubette.oci import layers
from kubette.runtime.user_namespaces import idmapped
from kubette.runtime.user_namespaces.membership import UserNamespace
from kubette.stdx import holes, id_maps, system_errors

if TYPE_CHECKING:
    from kubette.runtime.launch import specs


def mount(image: "specs.Image", layer: str, root: str, users: UserNamespace | None = None) -> None:
    """Show the image at `root`; what is written there goes to the directory `layer`.

    With `users`, the files have the image's owners as seen from that namespace.
    """
    stack = layers.Stack(image["layers"])
    own = f"{layer}/root"
    refusal = next((description.unmarked for _, description in stack.layers if description.unmarked), "")
    trees = [tree for tree, _ in stack.layers]
    if users and not refusal:
        try:
            trees = idmapped.show_layers(trees, f"{layer}/idmapped", users)
        except OSError as error:
            refusal = str(error)
    if trees and not refusal:
        refusal = _overlay(trees, own, f"{layer}/work", root)
    if refusal or not stack.layers:
        _flatten(stack, own, users)
        syscalls.bind(own, root, recursive=False)
    if not users:  # The report is about the machine. Other pods may have overlays where this one has a copy.
        _report(image["refusal_file"], refusal)
    for path, (mode, uid, gid) in image["directories"].items():
        os.chown(layers.inside(root, path), *_owner(uid, gid, users))
        os.chmod(layers.inside(root, path), mode)


def clear_mount_points(root: str) -> None:
    """Remove links in the place of /dev, /proc and /sys: a mount on one would land outside the tree."""
    for name in ("dev", "proc", "sys"):
        if not _is_directory(f"{root}/{name}"):
            _remove(f"{root}/{name}")


def volumes(paths: list[str], layer: str, root: str) -> list["specs.Mount"]:
    """Return mounts for an image's VOLUMEs. They start as copies, and are writable even if the root is not."""
    mounts: list[specs.Mount] = []
    for number, path in enumerate(paths):
        source = f"{layer}/volumes/{number}"
        original = layers.inside(root, path)
        if original == root or os.path.isfile(original):
            continue
        os.makedirs(source)
        if os.path.isdir(original):
            _copy(original, source, (), {})
        mounts.append({"source": source, "target": path})
    return mounts


def _owner(uid: int, gid: int, users: UserNamespace | None) -> tuple[int, int]:
    """Return the machine's IDs for an owner in the image."""
    return users.on_machine(uid, gid) if users else (uid, gid)


def _report(path: str, refusal: str) -> None:
    if refusal:
        with open(path, "w") as file:
            file.write(refusal)
    else:
        _remove(path)


def _overlay(trees: list[str], upper: str, work: str, root: str) -> str:
    """Mount the overlay. Return why that failed, or an empty string."""
    os.makedirs(work, exist_ok=True)
    # The options must fit into one page: the numbers of descriptors are the shortest names there are.
    fds = [os.open(path, os.O_PATH) for path in (work, *trees)]
    # The upper directory keeps its path, because a disk fault reads in mountinfo where the container's files lie.
    upper = os.path.realpath(upper).replace("\\", "\\\\").replace(",", "\\,")
    options = f"upperdir={upper},workdir={fds[0]},lowerdir={':'.join(map(str, fds[1:]))},index=off" + (
        "" if id_maps.is_whole() else ",userxattr"
    )
    os.chdir("/proc/self/fd")
    try:
        # Without `volatile` (Linux 5.10) each container's end syncs the host's whole disk, for a layer that is never
        # mounted again.
        with contextlib.suppress(OSError):
            syscalls.mount("overlay", root, "overlay", 0, f"{options},volatile")
            return ""
        syscalls.mount("overlay", root, "overlay", 0, options)
        return ""
    except OSError as error:
        return f"mount overlay: {system_errors.by_number(error)}"
    finally:
        os.chdir("/")
        for fd in fds:
            os.close(fd)


def _flatten(stack: layers.Stack, target: str, users: UserNamespace | None = None) -> None:
    for tree, description in reversed(stack.layers):
        _copy(tree, target, {tree + path for path in description.opaque}, {}, users)
        for path in description.whiteouts:  # Their parent directories now come from this layer, so they are not links.
            _remove(target + path)


def _is_directory(path: str) -> bool:
    return not os.path.islink(path) and os.path.isdir(path)


def _remove(path: str) -> None:
    with contextlib.suppress(FileNotFoundError):
        (shutil.rmtree if _is_directory(path) else os.unlink)(path)


def _copy(
    source: str,
    target: str,
    opaque: Collection[str],
    linked: dict[tuple[int, int], str],
    users: UserNamespace | None = None,
) -> None:
    """Lay a file or a tree over what is there. `linked` has the copies of files with several names."""
    status = os.lstat(source)
    if not (stat.S_ISDIR(status.st_mode) and _is_directory(target)) or source in opaque:
        _remove(target)
    if stat.S_ISDIR(status.st_mode):
        os.makedirs(target, exist_ok=True)
        for name in os.listdir(source):
            with contextlib.suppress(FileNotFoundError):  # overlayfs lists a whiteout that hides nothing
                _copy(f"{source}/{name}", f"{target}/{name}", opaque, linked, users)
    elif stat.S_ISLNK(status.st_mode):
        os.symlink(os.readlink(source), target)
    elif stat.S_ISFIFO(status.st_mode):
        os.mkfifo(target)
    elif not stat.S_ISREG(status.st_mode):
        return  # a whiteout
    elif status.st_nlink > 1 and (first := linked.setdefault((status.st_dev, status.st_ino), target)) != target:
        os.link(first, target)
        return
    else:
        _copy_content(source, target, status.st_size)
    os.lchown(target, *_owner(status.st_uid, status.st_gid, users))
    shutil.copystat(source, target, follow_symlinks=False)


def _copy_content(source: str, target: str, size: int) -> None:
    """Copy a file's content, and keep the holes of a sparse file."""
    with open(source, "rb", buffering=0) as reading, open(target, "xb", buffering=0) as writing:
        writing.truncate(size)
        for extent in holes.extents(reading.fileno(), 0, size):
            at = writing.seek(extent.start)
            # One call copies 2 GB at most.
            while at < extent.stop and (sent := os.sendfile(writing.fileno(), reading.fileno(), at, extent.stop - at)):
                at += sent
