"""Load balancers for Services of type LoadBalancer (upstream: a cloud provider and its service controller).

Each Service gets a loopback address of the host (`component_base/node/load_balancer_network.py`). `plan` decides what
to write to a Service, `controller` writes it, and `bindings` turns the addresses into ports on the host.
"""
