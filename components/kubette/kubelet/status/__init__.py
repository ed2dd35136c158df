"""A pod's status: made from what the runtime says, and written to the API server."""
