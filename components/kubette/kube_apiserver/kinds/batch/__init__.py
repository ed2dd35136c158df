"""Pure: the kinds of the group batch."""
