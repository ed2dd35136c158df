"""Makes the ResourceClaims of pods from their templates, and frees the claims that no pod uses any more."""
