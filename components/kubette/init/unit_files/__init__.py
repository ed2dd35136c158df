"""Where unit files are found, and what their settings mean."""
