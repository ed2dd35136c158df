"""The lines of a container's log."""

from kubette.kubelet.cri import cri_logs


def test_log_lines_and_tails() -> None:
    line = cri_logs.parse(b"2026-01-01T00:00:00.5Z stderr F hello world")
    assert line is not None
    assert (line.stream, line.partial, line.text) == ("stderr", False, b"hello world\n")
    assert cri_logs.parse(b"garbage") is None
    text = b"t stdout F a\nt stdout P b\nt stdout F c\nt stdout F d\n"
    assert text[cri_logs.tail_offset(text, 1) :] == b"t stdout F d\n"
    assert text[cri_logs.tail_offset(text, 2) :] == b"t stdout P b\nt stdout F c\nt stdout F d\n"
    assert cri_logs.tail_offset(text, 9) == 0
