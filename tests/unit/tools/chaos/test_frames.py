"""What a bad link makes of a packet."""

import collections
import random
import struct

from kubette.tools.chaos import frames, request

ADDRESSES = bytes([10, 0, 0, 1, 10, 0, 0, 2])
TO, BY = b"\2" * 6, b"\4" * 6


def segment(payload):
    tcp = struct.pack("!HHIIBB6x", 1000, 80, 111, 222, 5 << 4, 0x10) + payload
    return frames.Frame(
        bytes(10) + TO + BY + b"\x08\x00" + struct.pack("!BxH4xBB2x", 0x45, 20 + len(tcp), 64, 6) + ADDRESSES + tcp
    )


def sums_up(data):
    total = sum(word for (word,) in struct.iter_unpack("!H", data + bytes(len(data) % 2)))
    while total >> 16:
        total = (total & 0xFFFF) + (total >> 16)
    return total == 0xFFFF


def has_right_checksum(frame):
    return sums_up(frame.data[36:44] + struct.pack("!HH", 6, len(frame.data) - 44) + frame.data[44:])


def fates(flags, frame, count=1):
    link, dice = request.parse(["link", "w1", *flags.split()]), random.Random(1)
    return [frames.compute_fate(frame, link, dice) for _ in range(count)]


def test_each_effect_takes_its_share():
    counted = collections.Counter(
        name
        for _, effects in fates("--loss 50% --reorder 20% --duplicate 10%", segment(b"x"), 4000)
        for name in effects
    )
    assert [round(counted[name], -2) for name in ("loss", "reorder", "duplicate")] == [2000, 400, 200]


def test_a_packet_is_held_for_the_delay_and_some_of_the_jitter():
    delays = [arrivals[0][0] for arrivals, _ in fates("--delay 1s --jitter 500ms", segment(b""), 200)]
    assert 1 <= min(delays) < 1.1 < 1.4 < max(delays) <= 1.5


def test_corruption_flips_one_bit_of_the_payload_and_no_checksum_notices():
    for [(_, frame)], _ in fates("--corrupt 100%", segment(b"hello"), 50):
        assert (int.from_bytes(frame.data[-5:]) ^ int.from_bytes(b"hello")).bit_count() == 1
        assert has_right_checksum(frame)


def test_each_end_gets_a_reset_with_the_number_that_it_expects():
    [([(_, onward), (_, back)], _)] = fates("--reset 100%", segment(b"hello"))
    assert (onward.data[10:16], struct.unpack_from("!HHI", onward.data, 44)) == (TO, (1000, 80, 111))
    assert (back.data[10:16], struct.unpack_from("!HHI", back.data, 44)) == (BY, (80, 1000, 222))
    assert all(each.data[57] == 4 and sums_up(each.data[24:44]) and has_right_checksum(each) for each in (onward, back))


def test_a_packet_without_data_or_cut_short_passes_as_it_is():
    whole = segment(b"").data
    for frame in (frames.Frame(whole[:length]) for length in range(len(whole) + 1)):
        assert fates("--reset 100% --corrupt 100%", frame) == [([(0, frame)], [])]


SOURCE = b"\xfd" + bytes(14) + b"\1"
DESTINATION = b"\xfd" + bytes(14) + b"\2"


def over_ipv6(protocol, content):
    header = struct.pack("!IHBB", 6 << 28, len(content), protocol, 64) + SOURCE + DESTINATION
    return frames.Frame(bytes(10) + TO + BY + b"\x86\xdd" + header + content)


def has_right_ipv6_checksum(frame):
    length, protocol = struct.unpack_from("!HB", frame.data, 28)
    return sums_up(frame.data[32:64] + struct.pack("!II", length, protocol) + frame.data[64:])


def test_an_ipv6_segment_is_corrupted_and_reset_too():
    whole = over_ipv6(6, segment(b"hello").data[44:])
    [([(_, corrupted)], _)] = fates("--corrupt 100%", whole)
    assert (int.from_bytes(corrupted.data[-5:]) ^ int.from_bytes(b"hello")).bit_count() == 1
    [([(_, onward), (_, back)], _)] = fates("--reset 100%", whole)
    assert onward.data[32:72] == SOURCE + DESTINATION + struct.pack("!HHI", 1000, 80, 111)
    assert back.data[32:72] == DESTINATION + SOURCE + struct.pack("!HHI", 80, 1000, 222)
    assert all(map(has_right_ipv6_checksum, (corrupted, onward, back)))


def test_a_corrupted_datagram_never_gets_the_checksum_zero():
    def corrupted(filler):
        return over_ipv6(17, struct.pack("!HHH4x", 1000, 53, 12) + filler).with_bit_flipped(72, 0)

    # A payload that contains the checksum of the rest sums up to zero.
    frame = corrupted(corrupted(bytes(2)).data[70:72])
    assert frame.data[70:72] == b"\xff\xff"
    assert has_right_ipv6_checksum(frame)


def test_ipv6_fragments_and_icmp_and_packets_cut_short_pass_as_they_are():
    empty = over_ipv6(6, segment(b"").data[44:]).data
    short = [frames.Frame(empty[:length]) for length in range(len(empty) + 1)]
    for frame in (over_ipv6(44, bytes(40)), over_ipv6(58, bytes(40)), *short):
        assert fates("--reset 100% --corrupt 100%", frame) == [([(0, frame)], [])]
