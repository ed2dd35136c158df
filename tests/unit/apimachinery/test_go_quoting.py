"""Texts are quoted as by Go's `%q`."""

from kubette.stdx import go_quoting


def test_only_what_cannot_be_printed_is_escaped() -> None:
    assert go_quoting.quoted('é "\\\n\0\x7f\xa0\udcff\U000e0001') == r'"é \"\\\n\x00\x7f\u00a0\xff\U000e0001"'
