"""The kernel's counters of disk operations, in both versions of cgroups: not every host of the end-to-end tests keeps
them.
"""

import pytest

from kubette.stdx.control_groups import Tree

VERSION_1 = {
    "blkio/cgroup.procs": "",
    "blkio/pod/blkio.throttle.io_serviced": "8:0 Read 3\n8:0 Write 5\n8:0 Total 8\nTotal 8\n",
    "blkio/pod/blkio.throttle.io_service_bytes": "8:0 Read 4096\n8:0 Write 8192\n8:0 Sync 12288\nTotal 12288\n",
}
VERSION_2 = {
    "cgroup.procs": "",
    "cgroup.controllers": "io",
    "cgroup.subtree_control": "io",
    "pod/io.stat": "8:0 rbytes=4096 wbytes=8192 rios=3 wios=5\n",
}


@pytest.mark.parametrize("files", [VERSION_1, VERSION_2])
def test_operations_and_bytes_are_counted_by_device(tmp_path, files):
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    assert Tree(tmp_path).disk_work("pod") == {"8:0": {"rios": 3, "wios": 5, "rbytes": 4096, "wbytes": 8192}}
