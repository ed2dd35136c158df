"""What looks after the node beside the pods' own workers: eviction, garbage, logs, shutdown."""
