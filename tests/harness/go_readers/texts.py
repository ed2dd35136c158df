"""Generates texts for the readers. Each is put together from likely parts, and half of them are then damaged."""

import random
from collections.abc import Callable

# The last one stands for a byte that is not UTF-8.
_STRAY = [*':::...[[]]%%//@?#+-, 0019aFgTZ_*\\"<{|~;=\t\n\0\x7fé٣℀\u2028', "::", "%25", "%zz", "%C3", "//", "\udcff"]


def _damaged(rng: random.Random, text: str) -> str:
    for _ in range(rng.choice([0, 0, 0, 1, 1, 2])):
        at = rng.randint(0, len(text))
        inserted = rng.choice(["", rng.choice(_STRAY), rng.choice(_STRAY)])
        text = text[:at] + inserted + text[at + rng.choice([0, 0, 1, 1, 4]) :]
    return text


def _ipv4(rng: random.Random) -> str:
    octets = ["0", "1", "10", "127", "192", "255"] * 6 + ["256", "00", "010", "0255", "1000", ""]
    return ".".join(rng.choices(octets, k=rng.choice([4] * 10 + [1, 3, 5])))


def _ipv6(rng: random.Random) -> str:
    words = ["0", "0", "1", "a", "db8", "FE80", "ffff", "00a"] * 6 + ["0000f", "10000", ""]
    groups = rng.choices(words, k=rng.choice([0, 1, 2, 3, 5, 6, 6, 7, 8, 8, 9]))
    if rng.random() < 0.25:
        groups.append(_ipv4(rng))
    gap = rng.randint(0, len(groups))
    with_gap = f"{':'.join(groups[:gap])}::{':'.join(groups[gap:])}"
    return rng.choice([with_gap, with_gap, with_gap, ":".join(groups), f"::ffff:{_ipv4(rng)}"])


def _address(rng: random.Random) -> str:
    return rng.choice([_ipv4, _ipv6])(rng) + rng.choice([""] * 12 + ["%eth0", "%", "%a%b", "%a/b"])


def _cidr(rng: random.Random) -> str:
    lengths = ["0", "8", "24", "32"] * 3 + ["33", "64", "95", "96", "120", "128", "129", "024", "+8", "-0", "255.0.0.0"]
    return f"{_address(rng)}/{rng.choice([*lengths, '9' * 19, '0' * 70 + '8', ''])}"


def _host_port(rng: random.Random) -> str:
    zone = rng.choice(["%25eth0", "%25a%20b", "%25%41", "%25%2F", "%25%C3%A9", "%eth0", "%25"])
    names = ["localhost", "Example.COM", "é.test", "%C3%A9", "a%41", "", "[localhost]", _ipv4(rng), _ipv6(rng)]
    bracketed = [f"[{_ipv6(rng)}]", "[::1]", f"[fe80::1{zone}]", f"[{_ipv4(rng)}]", f"[{_ipv4(rng)}:80]"]
    ports = ["", "", ":", ":0", ":80", ":443", ":080", ":65536", ":" + "9" * 30, ":http", ":-1", ":1:2"]
    return rng.choice(names + bracketed) + rng.choice(ports)


def _url(rng: random.Random) -> str:
    begin = rng.choice(
        ["https://"] * 4 + ["http://", "HTTP://", "unix://", "a+b:", "unix:/", "//", "///", "/", "", ":"]
    )
    user = rng.choice([""] * 8 + ["@", "me@", "me:pw@", "a%40:b:c@", "a@b@", "%4:1@", "é@", "(a)!@"])
    path = rng.choice(["", "", "", "/", "/a/b", "/a%2Fb", "/a b", "/é%41", "/%", "/a:b", "/[a]!", "//a", "/%ff<"])
    end = rng.choice([""] * 6 + ["?", "?a=b", "?%zz", "#", "#a%20b", "#%z", "?a?b#c#d", "#\n"])
    return rng.choice([begin + user + _host_port(rng) + path + end] * 20 + [begin + end, path + end, "*"])


def _time(rng: random.Random) -> str:
    year = rng.choice(["2026", "2024", "1900", "2000", "1969", "0000", "0001", "9999"] * 3 + ["26", "10000"])
    month = rng.choice(["01", "02", "02", "04", "12"] * 4 + ["00", "13", "1"])
    day = rng.choice(["01", "15", "28", "29", "30", "31"] * 3 + ["00", "32", "1"])
    hour = rng.choice(["00", "12", "23", "7"] * 4 + ["24"])
    minute, second = rng.choices(["00", "30", "59"] * 8 + ["60", "5"], k=2)
    fractions = ["", ".123456", ".000000"] * 4 + [
        ",123456",
        ".5",
        ".123456789012",
        ".",
        ".+12345",
        ".-12345",
        ".-00000",
    ]
    zones = ["Z"] * 8 + ["+00:00", "-07:00", "+05:30", "+24:60", "-25:00", "+25:61", "x25:00", "+0700", "+07", "z", ""]
    between = rng.choice("TTTTTTTTTTTTTTt ")
    return f"{year}-{month}-{day}{between}{hour}:{minute}:{second}{rng.choice(fractions)}{rng.choice(zones)}"


_MAKERS: dict[str, Callable[[random.Random], str]] = {
    "url.Parse": _url,
    "url.ParseRequestURI": _url,
    "net.SplitHostPort": _host_port,
    "net.ParseIP": _address,
    "net.ParseCIDR": _cidr,
    "netip.ParseAddr": _address,
    "netip.ParsePrefix": _cidr,
    "time.RFC3339": _time,
    "time.RFC3339Micro": _time,
}


def generated(reader: str, seed: int, count: int) -> list[str]:
    """Return so many different texts for one of Go's readers."""
    rng = random.Random(f"{reader} {seed}")
    texts = {"": None}
    while len(texts) < count:
        texts[_damaged(rng, _MAKERS[reader](rng))] = None
    return list(texts)
