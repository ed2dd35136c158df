"""`kubette logs --export`: the logs and the state of a cluster as a directory, for a bug report or a CI artifact."""
