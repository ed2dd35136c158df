"""`sudo` on a machine.

Many hosts lack the real program, and an ordinary user's machine would ignore its setuid bit. So root runs its command
directly (`execution`), and every other account asks a service of the machine (`server`), which follows /etc/sudoers.
"""
