"""What watches a cluster while a test runs."""
