"""Pure: labels and taints as kubectl writes them."""

from kubette.apimachinery import names

TAINT_EFFECTS = ("NoSchedule", "PreferNoSchedule", "NoExecute")


def parse_taint(text: str) -> dict[str, str]:
    """Return `key=value:NoSchedule` as the API has it. Raises ValueError."""
    label, _, effect = text.rpartition(":")
    if effect not in TAINT_EFFECTS:
        raise ValueError(f"must be KEY[=VALUE]:EFFECT, and the effect one of {', '.join(TAINT_EFFECTS)}")
    check_label(label)
    key, _, value = label.partition("=")
    return {"key": key, **({"value": value} if value else {}), "effect": effect}


def check_label(text: str) -> None:
    """Raise ValueError unless the text is a valid `key=value` or `key`."""
    key, _, value = text.partition("=")
    if problems := names.qualified_name(key) + names.label_value(value):
        raise ValueError(problems[0])
