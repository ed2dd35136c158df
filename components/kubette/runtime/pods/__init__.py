"""The life of sandboxes and containers, and what the runtime records about them."""
