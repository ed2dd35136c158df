"""Implements the API's extension points: custom resources, webhooks, policies and aggregated servers."""
