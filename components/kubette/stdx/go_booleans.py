"""Pure: the words that Go's strconv.ParseBool accepts."""

WORDS = {
    **dict.fromkeys(("1", "t", "T", "true", "True", "TRUE"), True),
    **dict.fromkeys(("0", "f", "F", "false", "False", "FALSE"), False),
}


def of_flag(value: object, default: bool = False) -> bool:
    """Read a switch of another program. A flag without a value is on, and one that is missing is None."""
    return value == "" or WORDS.get(str(value), default)
