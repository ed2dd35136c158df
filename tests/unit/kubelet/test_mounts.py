"""Which refusals of the kernel a volume's mount can live with."""

import errno
from pathlib import Path

import pytest

from kubette.kernel import syscalls
from kubette.kubelet.volumes import mounts


def test_a_mount_point_is_told_from_a_directory(tmp_path):
    assert list(map(mounts.is_mount_point, (Path("/proc"), tmp_path, tmp_path / "gone"))) == [True, False, False]


def test_an_old_kernel_gets_fewer_options_and_only_expected_errors_pass(tmp_path, monkeypatch):
    def attempt(function, *arguments, errors):
        def mount(*_, **__):
            if errors:
                raise OSError(errors.pop(0), "refused")

        monkeypatch.setattr(syscalls, "mount", mount)
        return function(tmp_path, *arguments)

    monkeypatch.setattr(syscalls, "umount", lambda _: None)
    assert attempt(mounts.mount_tmpfs, "size=1", errors=[])
    assert attempt(mounts.mount_tmpfs, "size=1", errors=[errno.EINVAL])
    assert not attempt(mounts.mount_tmpfs, "size=1", errors=[errno.EPERM] * 2)
    assert attempt(mounts.unmount, errors=[])
    assert not attempt(mounts.unmount, errors=[errno.EINVAL])
    with pytest.raises(PermissionError):
        attempt(mounts.unmount, errors=[errno.EPERM])
