"""Pure: the kinds of the group policy."""
