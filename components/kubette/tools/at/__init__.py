"""Shows the API as it was at an earlier revision of etcd. `past.Past` reads it, and `server` serves it to kubectl."""
