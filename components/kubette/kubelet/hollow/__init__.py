"""hollow-nodes: one process that plays many kubelets (upstream: kubemark).

What a node reports, whether a pod is admitted, what is started or restarted and what its status says are the kubelet's
own functions. In the runtime's place is a book of what would run. One watch of pods and one of nodes serve all.
"""
