"""Pure: counters, gauges and histograms in the Prometheus text format (exposition format 0.0.4).

A `Registry` belongs to one process and is built in `app.py`; nothing is registered by import.
"""

import bisect
import itertools
import math
import operator
from collections.abc import Callable, Mapping, Sequence
from typing import Protocol

DEFAULT_BUCKETS = (0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0)


def exponential(first: float, factor: float, count: int) -> tuple[float, ...]:
    """Return buckets that grow by a factor. They are multiplied one by one, so that they are rounded as in Go."""
    return tuple(itertools.accumulate([first, *[factor] * (count - 1)], operator.mul))


def _escape(value: str) -> str:
    return value.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n")


def _labels(names: Sequence[str], values: Sequence[str], extra: str = "") -> str:
    parts = [f'{n}="{_escape(v)}"' for n, v in zip(names, values, strict=True)]
    if extra:
        parts.append(extra)
    return "{" + ",".join(parts) + "}" if parts else ""


def _number(value: float) -> str:
    if math.isinf(value):
        return "+Inf" if value > 0 else "-Inf"
    return str(int(value)) if value == int(value) and abs(value) < 1e15 else repr(value)


def _bound(value: float) -> str:
    """Return a bucket's bound as Go writes it: dashboards select buckets by this text."""
    short = f"{value:.6g}"
    return short if float(short) == value else repr(value)


class Counter:
    """A value per label set that only grows; `Gauge` may also fall."""

    kind = "counter"

    def __init__(self, name: str, help: str, label_names: Sequence[str] = ()) -> None:
        self.name = name
        self.help = help
        self.label_names = tuple(label_names)
        self._values: dict[tuple[str, ...], float] = {} if label_names else {(): 0.0}

    def inc(self, *label_values: str, by: float = 1.0) -> None:
        self._values[label_values] = self._values.get(label_values, 0.0) + by

    def value(self, *label_values: str) -> float:
        return self._values.get(label_values, 0.0)

    def render(self) -> list[str]:
        return [f"{self.name}{_labels(self.label_names, k)} {_number(v)}" for k, v in sorted(self._values.items())]


class Gauge(Counter):
    kind = "gauge"

    def set(self, value: float, *label_values: str) -> None:
        self._values[label_values] = value

    def clear(self) -> None:
        """Forget every label set."""
        self._values.clear()


class Function:
    """A gauge or counter whose value is asked for when it is scraped."""

    def __init__(self, name: str, help: str, read: Callable[[], float], kind: str) -> None:
        self.name = name
        self.help = help
        self.kind = kind
        self._read = read

    def render(self) -> list[str]:
        return [f"{self.name} {_number(self._read())}"]


class Table(Counter):
    """A metric whose samples, by label values, are asked for when it is scraped."""

    def __init__(
        self,
        name: str,
        help: str,
        label_names: Sequence[str],
        kind: str,
        read: Callable[[], Mapping[tuple[str, ...], float]],
    ) -> None:
        super().__init__(name, help, label_names)
        self.kind = kind
        self._read = read

    def render(self) -> list[str]:
        self._values = dict(self._read())
        return super().render()


class Histogram:
    kind = "histogram"

    def __init__(
        self, name: str, help: str, label_names: Sequence[str] = (), buckets: Sequence[float] = DEFAULT_BUCKETS
    ) -> None:
        self.name = name
        self.help = help
        self.label_names = tuple(label_names)
        self.buckets = tuple(buckets)
        # A series holds one count per bucket, then +Inf, then the sum. Without labels, the only series exists from the
        # start.
        self._series: dict[tuple[str, ...], list[float]] = {} if label_names else {(): [0.0] * (len(self.buckets) + 2)}

    def observe(self, value: float, *label_values: str) -> None:
        series = self._series.get(label_values)
        if series is None:
            series = self._series[label_values] = [0.0] * (len(self.buckets) + 2)
        series[bisect.bisect_left(self.buckets, value)] += 1
        series[-1] += value

    def observer(self, *label_values: str) -> Callable[[float], None]:
        """Return a cheaper `observe` for one label set. The series is shown from its first value on."""
        buckets = self.buckets
        series = self._series.setdefault(label_values, [0.0] * (len(buckets) + 2))
        lowest = buckets[0]

        def observe(value: float) -> None:
            series[0 if value <= lowest else bisect.bisect_left(buckets, value)] += 1.0
            series[-1] += value

        return observe

    def counts(self) -> dict[tuple[str, ...], float]:
        """Return how many values each label set has had, if it has had any."""
        return {key: sum(series[:-1]) for key, series in self._series.items() if any(series)}

    def render(self) -> list[str]:
        lines = []
        bounds = [*map(_bound, self.buckets), "+Inf"]
        for key, series in sorted(self._series.items()):
            if key and not any(series):
                continue
            # A scrape holds up the event loop, so the labels are written once for all buckets.
            labels = _labels(self.label_names, key)
            head = f"{self.name}_bucket{_labels(self.label_names, key, 'le=')[:-1]}"
            totals = list(itertools.accumulate(map(int, series[:-1])))
            lines += [f'{head}"{bound}"}} {total}' for bound, total in zip(bounds, totals, strict=True)]
            lines.append(f"{self.name}_sum{labels} {_number(series[-1])}")
            lines.append(f"{self.name}_count{labels} {totals[-1]}")
        return lines


class Metric(Protocol):
    """Anything that can be scraped: a name, a help line, a kind, and the sample lines."""

    @property
    def name(self) -> str: ...
    @property
    def help(self) -> str: ...
    @property
    def kind(self) -> str: ...
    def render(self) -> list[str]: ...


class Registry:
    """The metrics of one process."""

    def __init__(self) -> None:
        self._metrics: dict[str, Metric] = {}

    def add(self, metric: Metric) -> None:
        """Register a custom metric."""
        assert metric.name not in self._metrics, f"metric registered twice: {metric.name}"
        self._metrics[metric.name] = metric

    def counter(self, name: str, help: str, label_names: Sequence[str] = ()) -> Counter:
        metric = Counter(name, help, label_names)
        self.add(metric)
        return metric

    def gauge(self, name: str, help: str, label_names: Sequence[str] = ()) -> Gauge:
        metric = Gauge(name, help, label_names)
        self.add(metric)
        return metric

    def function(self, name: str, help: str, read: Callable[[], float], kind: str = "gauge") -> None:
        self.add(Function(name, help, read, kind))

    def histogram(
        self, name: str, help: str, label_names: Sequence[str] = (), buckets: Sequence[float] = DEFAULT_BUCKETS
    ) -> Histogram:
        metric = Histogram(name, help, label_names, buckets)
        self.add(metric)
        return metric

    def render(self) -> str:
        """Return the body of `/metrics`."""
        lines: list[str] = []
        for name in sorted(self._metrics):
            metric = self._metrics[name]
            lines += [f"# HELP {name} {metric.help}", f"# TYPE {name} {metric.kind}", *metric.render()]
        return "\n".join(lines) + "\n"
