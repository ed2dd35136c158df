"""Starting and stopping a pod's containers, and all that they are given."""
