"""The node itself: what the machine has, its object and lease, and which pods get its resources."""
