"""What all parts share about pods: their fields, which there are, their workers, their events."""
