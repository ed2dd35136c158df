"""Authentication by the ID tokens of OpenID Connect providers, configured by flags or by --authentication-config."""
