"""Devices for pods: DRA drivers, device plugins, and the pod resources API. Only `manager` is always loaded."""
