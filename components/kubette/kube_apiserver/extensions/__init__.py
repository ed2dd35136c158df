"""What users add to the API: custom resources, webhooks, policies, aggregated servers."""
