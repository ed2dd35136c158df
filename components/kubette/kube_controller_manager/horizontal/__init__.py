"""The horizontal pod autoscaler scales a workload by its pods' metrics (upstream: pkg/controller/podautoscaler)."""
