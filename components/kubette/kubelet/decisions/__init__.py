"""Pure: decides whether to admit, start, restart, resize or evict a pod, and computes its environment and resources."""
