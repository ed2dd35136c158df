"""Simulates many kubelets in one process, hollow-nodes (upstream: kubemark).

The kubelet's own functions compute a node's status, admit pods, plan starts and restarts, and compute pod statuses. A
`Book` replaces the runtime, and records what would run. All nodes share one watch of pods and one of nodes.
In a copy of another cluster, the process takes over the nodes that are there instead (`adopted/`).
"""
