"""Generates certificates and PEM texts, and lets Go judge them."""
