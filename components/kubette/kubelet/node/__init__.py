"""The node itself: what the machine has, and its object and lease."""
