"""Pure: the kinds of the core group."""
