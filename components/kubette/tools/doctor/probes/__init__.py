"""Tries what a user needs of a cluster, with reads and dry runs only. `conditions/failures.py` judges the results.

"No failure found" means that no rule applies, and that none of these probes has failed:

- Dry runs of a ConfigMap, a Secret, a pod and a Service, and one through each webhook and policy that fails closed.
- A list of every kind, and of each version that has a conversion webhook.
- A read with each machine's kubeconfigs, and with the tokens of kube-proxy and the DNS pods.
- Lookups and connections from each node and from one of its pods, and a connection to each Service's TCP ports.
- On each node, a read of one line of a pod's log.
- A read from each member of etcd, and a connection to its peers.
- A connection to the server in `cluster-info`, from each machine that has yet to join.
- A look at whether Leases, statuses and EndpointSlices are up to date, and whether a deletion is stuck.

The page, a failed start and an export of logs run the doctor unasked. Then no probe reaches a program of the user's,
because a connection or a call can have effects. Only the Service `kubernetes` and DNS are connected to, and no request
is sent that the API server would pass to a webhook or to an aggregated API.
"""
