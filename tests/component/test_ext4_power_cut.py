"""The kernel judges what a power cut must leave. `tests/e2e/test_lost_writes.py` expects the same of a machine."""

import ast
import subprocess
import sys
from pathlib import Path

import pytest

from harness.samples import unsynced_cases

pytestmark = [pytest.mark.root, pytest.mark.needs("mkfs.ext4", "unshare")]

# This is EXT4_IOC_SHUTDOWN with EXT4_GOING_FLAGS_NOLOGFLUSH.
SHUT_DOWN = "import fcntl, os, struct; fcntl.ioctl(os.open('disk', os.O_RDONLY), 0x8004587D, struct.pack('I', 2))"
SCRIPT = """
python=$1 cases=$2 shut_down=$3
shift 3
mkdir disk
mkfs.ext4 -q -b 4096 -E lazy_itable_init=0 image 32M >/dev/null
mount -o loop image disk
"$python" -S "$cases" prepare "$PWD/disk" >/dev/null
umount disk
for each in "$@"; do
    # By default, a commit does not wait for the data of a renamed file, so the result would depend on timing.
    mount -o loop,commit=600,dioread_lock image disk
    "$python" -S "$cases" play "$PWD/disk" "$each" >/dev/null
    # On any other directory, this would shut down the file system of the computer.
    mountpoint -q disk
    "$python" -S -c "$shut_down"
    umount disk
done
mount -o loop image disk
"$python" -S "$cases" outcome "$PWD/disk"
"""


@pytest.mark.skipif(not Path("/dev/loop-control").exists(), reason="this computer has no loop devices")
def test_ext4_is_left_as_each_case_says(tmp_path):
    arguments = [sys.executable, unsynced_cases.__file__, SHUT_DOWN, *unsynced_cases.CASES]
    command = ["unshare", "--mount", "sh", "-ec", SCRIPT, "sh", *arguments]
    printed = subprocess.check_output(command, cwd=tmp_path, text=True)
    assert ast.literal_eval(printed) == {name: left for name, (_, left) in unsynced_cases.CASES.items()}
