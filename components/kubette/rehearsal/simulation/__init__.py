"""A copy of another cluster in one process, with no socket, no file and a simulated clock.

The API server, the controllers, the scheduler and the hollow nodes are those of any copy, so the simulation has no
rules of its own. They share one event loop, whose clock jumps to the next timer whenever all of them wait. So a night
costs only its work, and the same input always plays in the same way.
"""
