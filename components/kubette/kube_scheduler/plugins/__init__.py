"""Pure: the in-tree plugins, one file each, with upstream's names and weights (pkg/scheduler/framework/plugins)."""
