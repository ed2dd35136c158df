"""Pure: what the API server uses CEL (`api.cel`) for. Import its modules only once an expression exists."""
