"""Pure: the spec of a pod, wherever it stands: in a pod or in a template."""
