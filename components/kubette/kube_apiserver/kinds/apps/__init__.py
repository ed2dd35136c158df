"""Pure: the kinds of the group apps."""
