"""API Priority and Fairness: FlowSchemas sort requests into priority levels, which share the server's seats."""
