"""How the runtime's commands write ages, sizes, routes and round trips."""

from kubette.runtime.crictl import output
from kubette.runtime.ctr import output as ctr_output
from kubette.runtime.stand_ins import listings, ping

DAY_S = 86400


def test_an_age_changes_its_unit_at_each_limit():
    ages = {
        -5: "Less than a second",
        1: "1 second",
        59: "59 seconds",
        60: "About a minute",
        120: "2 minutes",
        3600: "About an hour",
        7200: "2 hours",
        2 * DAY_S: "2 days",
        14 * DAY_S: "2 weeks",
        60 * DAY_S: "2 months",
    }
    assert [output.age(10**10, (10 + seconds) * 10**9) for seconds in ages] == [f"{age} ago" for age in ages.values()]


def test_crictl_has_decimal_sizes_and_ctr_binary_ones():
    assert list(map(output.size, (999, 1000, 1_234_567, 10**12))) == ["999B", "1kB", "1.23MB", "1TB"]
    assert list(map(ctr_output.size, (1023, 1024, 3 << 29))) == ["1023.0 B", "1.0 KiB", "1.5 GiB"]


def test_a_column_of_crictl_is_at_least_twenty_wide():
    assert output.table(["A", "B", "C"], [["a" * 18, "b", "c"]]) == f"{'A':21}{'B':20}C\n{'a' * 18:21}{'b':20}c"


def test_ip_shows_routes_with_and_without_a_gateway():
    table = "heading\neth0 00000000 0100000A 3 0 0 0 00000000\neth0 0000000A 00000000 1 0 0 0 00FFFFFF\n"
    assert list(listings.ipv4_routes(table)) == ["default via 10.0.0.1 dev eth0", "10.0.0.0/24 dev eth0 scope link"]


def test_ping_sums_up_losses_and_round_trips():
    assert ping.statistics("a", 3, [1.0, 4.0]).splitlines()[2:] == [
        "3 packets transmitted, 2 packets received, 33% packet loss",
        "round-trip min/avg/max = 1.000/2.500/4.000 ms",
    ]
