"""Transactions that are appended to a bbolt file."""

import io

import pytest

from kubette.etcd.storage import bbolt


def items(start: int, end: int) -> list[tuple[bytes, bytes]]:
    """The keys are so long that a few items make a tree of several levels."""
    return [(b"%0900d" % number, b"value %d;" % number * 150) for number in range(start, end)]


def content(file: io.BytesIO) -> dict[bytes, list[tuple[bytes, bytes]]]:
    database = bbolt.Database(file.getvalue())
    return {name: list(database.items(name)) for name in database.buckets()}


def test_a_transaction_is_invisible_until_its_last_write_and_whole_after_it() -> None:
    file = io.BytesIO()
    layout = bbolt.Layout()
    layout.write(file, {b"key": [], b"meta": []})
    start = 0
    for end in (1, 1, 2, 5, 6, 21, 22, 90):
        before = content(file)
        meta = [(b"end", b"%d" % end)]
        for offset, data in layout.commit({b"key": items(start, end), b"meta": meta}, growing=b"key"):
            assert content(file) == before
            file.seek(offset)
            file.write(data)
        assert content(file) == {b"key": items(0, end), b"meta": meta}
        start = end


@pytest.mark.parametrize("value", [b"value 0;", b"value 7;", b"value 9;"])
def test_damage_is_noticed_in_old_and_in_new_pages(value: bytes) -> None:
    file = io.BytesIO()
    layout = bbolt.Layout()
    layout.write(file, {b"key": items(0, 5)})
    for offset, data in layout.commit({b"key": items(5, 10)}, growing=b"key"):
        file.seek(offset)
        file.write(data)
    with pytest.raises(bbolt.BboltError, match="crc mismatch"):
        bbolt.Database(file.getvalue().replace(value, value.upper(), 1))


def test_no_branch_has_an_only_child() -> None:
    """bbolt would panic when it deletes from that child."""
    for count in range(2, 24):
        file = io.BytesIO()
        size = bbolt.write(file, {b"key": items(0, count)})
        heads = [bbolt._PAGE.unpack_from(file.getvalue(), at) for at in range(0, size, bbolt.PAGE_BYTES)]
        assert min(children for _, flags, children, _ in heads if flags == bbolt.BRANCH) >= 2
