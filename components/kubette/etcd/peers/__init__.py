"""The other members: connections to them, snapshots on their way, and what is compared among all."""
