"""Pure: what only the API server does with a pod's spec. Its defaults and rules are in `api/pod_spec/`."""
