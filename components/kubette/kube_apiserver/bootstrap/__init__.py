"""Creates the objects that a cluster needs when a server starts, and maintains them (upstream's post-start hooks)."""
