"""kube-scheduler chooses a node for every pod that has none, and writes only bindings, conditions and events."""
