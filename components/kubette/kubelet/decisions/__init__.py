"""Pure: what is to be done with a pod: admit, start, restart, resize, evict; and with which environment and share."""
