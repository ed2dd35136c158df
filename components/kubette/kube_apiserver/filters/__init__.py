"""Handles the steps before and after every request's verb: limits, deadlines, negotiation and responses."""
