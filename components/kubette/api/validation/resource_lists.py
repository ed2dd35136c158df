"""Pure: the defaults of a map from resource names to amounts."""

from kubette.apimachinery import quantity


def round_up(resources: dict[str, str] | None) -> None:
    """Round each amount up to thousandths, because resource lists keep nothing finer."""
    if resources:
        for name, amount in resources.items():
            resources[name] = str(quantity.parse(amount).round_up_milli())
