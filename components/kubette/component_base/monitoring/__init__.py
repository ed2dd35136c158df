"""The health checks and the metrics that a process serves."""
