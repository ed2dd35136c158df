"""Pure: the kinds of the group autoscaling."""
