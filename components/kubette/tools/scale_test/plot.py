"""Pure: plots a scale test over time as SVG, with its pods above and a new client's response times below."""

import html
import math
from collections.abc import Iterator

from kubette.tools.scale_test.report import Report

_LEFT = 70
_WIDTH = 800
_HEIGHT = 200
_COLOURS = ("#0072b2", "#e69f00", "#009e73")


def svg(result: Report) -> str:
    end_s = result["pods"][-1]["at"]
    parts = [
        (
            '<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 900 590" font-family="sans-serif" '
            'font-size="12"><rect width="900" height="590" fill="white"/>'
        )
    ]
    parts += _panel(f"Pods on {result['nodes']} nodes", result["pods"], ("created", "scheduled", "ready"), 240, end_s)
    parts += _panel("A new client's answer", result["answers"], ("seconds",), 550, end_s)
    for index, step in enumerate(result["steps"]):
        x = _LEFT + _WIDTH * step["at"] / end_s
        parts += [
            f'<path d="M{x:.0f} 40V550" stroke="#999" stroke-dasharray="3"/>',
            _text(x + 3, 278 + 14 * (index % 3), step["name"]),
        ]
    return "\n".join([*parts, "</svg>\n"])


def _panel(
    title: str, samples: list[dict[str, float]], fields: tuple[str, ...], bottom: int, end_s: float
) -> Iterator[str]:
    marks = _marks(max((one[field] for one in samples for field in fields), default=0) or 1)
    yield _text(_LEFT, bottom - _HEIGHT - 12, title, 'font-weight="bold"')
    for mark in marks:
        y = bottom - _HEIGHT * mark / marks[-1]
        yield f'<path d="M{_LEFT} {y:.0f}h{_WIDTH}" stroke="#ddd"/>' + _text(
            _LEFT - 6, y + 4, f"{mark:g}", 'text-anchor="end"'
        )
    for mark in _marks(end_s)[:-1]:
        yield _text(_LEFT + _WIDTH * mark / end_s, bottom + 16, f"{mark:g} s", 'text-anchor="middle"')
    for index, (field, colour) in enumerate(zip(fields, _COLOURS, strict=False)):
        points = " ".join(
            f"{_LEFT + _WIDTH * one['at'] / end_s:.1f},{bottom - _HEIGHT * one[field] / marks[-1]:.1f}"
            for one in samples
        )
        yield f'<polyline points="{points}" fill="none" stroke="{colour}" stroke-width="2"/>'
        yield _text(_LEFT + 220 + 80 * index, bottom - _HEIGHT - 12, field, f'fill="{colour}"')


def _marks(highest: float) -> list[float]:
    """Return round axis marks, from zero to the first that is not below `highest`."""
    unit = 10.0 ** math.floor(math.log10(highest / 6))
    step = next(unit * factor for factor in (1, 2, 5, 10, 20) if 6 * unit * factor >= highest)
    return [step * index for index in range(math.ceil(highest / step) + 1)]


def _text(x: float, y: float, words: str, attributes: str = "") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" {attributes}>{html.escape(words)}</text>'
