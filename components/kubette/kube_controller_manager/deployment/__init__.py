"""Handles the rolling and recreating updates, revisions and progress of Deployments (upstream's deployment)."""
