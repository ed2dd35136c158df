"""The text that Prometheus reads, where dashboards compare it letter by letter."""

from kubette.component_base.monitoring.metrics import Registry


def test_bounds_are_written_as_go_writes_them() -> None:
    registry = Registry()
    registry.histogram("h", "help", (), (1e-08, 0.0001, 0.005, 0.25, 1.0, 1.25, 30, 604800, 2592000, 15552000.0))
    bounds = [
        line.partition('le="')[2].partition('"')[0] for line in registry.render().splitlines() if "_bucket" in line
    ]
    assert bounds == [
        "1e-08",
        "0.0001",
        "0.005",
        "0.25",
        "1",
        "1.25",
        "30",
        "604800",
        "2.592e+06",
        "1.5552e+07",
        "+Inf",
    ]


def test_a_certificate_without_an_end_is_infinite() -> None:
    registry = Registry()
    registry.function("ttl", "help", lambda: float("inf"))
    assert registry.render().endswith("ttl +Inf\n")
