"""The search for Secrets reads all that etcd has written, and not the room that it has reserved."""

from kubette.machines.disk.outside_view import Disk
from kubette.tools.log_export import stored_secrets

MB = 1 << 20


def test_data_after_a_hole_is_read_and_the_unwritten_end_is_not(tmp_path):
    with (tmp_path / "0.wal").open("wb") as file:
        file.write(b"first")
        file.seek(MB)
        file.write(b"last")
        file.truncate(64 * MB)
    content = stored_secrets._content(Disk(tmp_path), "/0.wal")
    assert content.rstrip(b"\0") == b"first".ljust(MB, b"\0") + b"last"
    assert len(content) < 8 * MB
