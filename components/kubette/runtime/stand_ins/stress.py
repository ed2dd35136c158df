"""The two programs named stress with which guides show CPU and memory limits. Both cause real load.

stress [--cpu N] [--vm N] [--vm-bytes SIZE] [--vm-hang SECONDS] [--vm-keep] [--timeout TIME]     polinux/stress
/stress [-cpus N] [-mem-total QUANTITY] [-mem-alloc-size QUANTITY] [-mem-alloc-sleep DURATION]   vish/stress

The first has no disk workers (`--io`, `--hdd`), and refuses these options.
"""

import argparse
import functools
import mmap
import os
import re
import signal
import sys
import time
from collections.abc import Callable, Sequence
from typing import NoReturn

from kubette.apimachinery import quantity
from kubette.component_base.cli import flags
from kubette.stdx import forking

_BYTES = {"": 1, "b": 1, "k": 1 << 10, "m": 1 << 20, "g": 1 << 30}
_SECONDS = {"": 1, "s": 1, "m": 60, "h": 3600, "d": 86400}


def _scaled(text: str, units: dict[str, int]) -> int:
    found = re.fullmatch(r"(\d+)([a-z]?)", text.lower())
    if found is None or found[2] not in units:
        raise argparse.ArgumentTypeError(f"unrecognized number or suffix: {text}")
    return int(found[1]) * units[found[2]]


def _resident(size: int) -> mmap.mmap:
    """Allocate memory with every page populated, so that it counts towards the cgroup's limit."""
    return mmap.mmap(-1, size, flags=mmap.MAP_PRIVATE | mmap.MAP_POPULATE)


def _spin() -> NoReturn:
    while True:
        pass


def _sleep_for_ever() -> NoReturn:
    while True:
        signal.pause()


def _use_memory(size: int, hang_s: int | None, keep: bool) -> NoReturn:
    while True:
        with _resident(size):
            if hang_s == 0 or (keep and hang_s is not None):
                _sleep_for_ever()
            if keep:
                _spin()
            time.sleep(hang_s or 0)


def _run_worker(work: Callable[[], NoReturn]) -> int:
    try:
        work()
    except (OSError, ValueError, OverflowError) as error:
        print(f"stress: FAIL: [{os.getpid()}] cannot allocate memory: {error}", file=sys.stderr, flush=True)
    return 1


def _start_worker(work: Callable[[], NoReturn]) -> int:
    """Start a worker as a process, since Python's threads would share one core."""
    return forking.start(lambda: _run_worker(work))


def _wait_for_failure(timeout_s: int) -> bool:
    """Return whether a worker ended before the time was over. SIGCHLD must be blocked."""
    while True:
        if not timeout_s:
            signal.sigwait({signal.SIGCHLD})
        elif signal.sigtimedwait({signal.SIGCHLD}, timeout_s) is None:
            return False
        ended = os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)
        if ended is None:
            continue
        cause = "returned error" if ended.si_code == os.CLD_EXITED else "got signal"
        print(f"stress: FAIL: [{os.getpid()}] <-- worker {ended.si_pid} {cause} {ended.si_status}", file=sys.stderr)
        return True


def main(argv: Sequence[str] | None = None) -> int:
    """Run the program stress of Linux distributions."""
    parser = argparse.ArgumentParser("stress", description="kubette's stand-in for stress")
    parser.add_argument("-c", "--cpu", type=int, default=0)
    parser.add_argument("-m", "--vm", type=int, default=0)
    parser.add_argument("--vm-bytes", type=lambda text: _scaled(text, _BYTES), default=256 << 20)
    parser.add_argument("--vm-hang", type=lambda text: _scaled(text, _SECONDS))
    parser.add_argument("--vm-keep", action="store_true")
    parser.add_argument("-t", "--timeout", type=lambda text: _scaled(text, _SECONDS), default=0)
    options = parser.parse_args(argv)
    if options.cpu <= 0 and options.vm <= 0:
        parser.print_help()
        return 0

    pid = os.getpid()
    print(f"stress: info: [{pid}] dispatching hogs: {options.cpu} cpu, 0 io, {options.vm} vm, 0 hdd", flush=True)
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGCHLD})
    workers = [_start_worker(_spin) for _ in range(options.cpu)]
    use_memory = functools.partial(_use_memory, options.vm_bytes, options.vm_hang, options.vm_keep)
    workers += [_start_worker(use_memory) for _ in range(options.vm)]
    failed = _wait_for_failure(options.timeout)
    for worker in workers:
        os.kill(worker, signal.SIGKILL)
        os.waitpid(worker, 0)
    if failed:
        print(f"stress: FAIL: [{pid}] failed run completed", file=sys.stderr)
        return 1
    print(f"stress: info: [{pid}] successful run completed in {options.timeout}s")
    return 0


def vish(argv: Sequence[str] | None = None) -> int:
    """Run the program of the image vish/stress, which keeps its load until it is stopped."""
    parser = argparse.ArgumentParser("stress", description="kubette's stand-in for vish/stress")
    parser.add_argument("-cpus", "--cpus", type=int, default=0)
    parser.add_argument("-mem-total", "--mem-total", type=quantity.parse, default="0")
    parser.add_argument("-mem-alloc-size", "--mem-alloc-size", type=quantity.parse, default="4Ki")
    parser.add_argument("-mem-alloc-sleep", "--mem-alloc-sleep", type=flags.parse_duration, default="1ms")
    options = parser.parse_args(argv)
    step = options.mem_alloc_size.value
    if step <= 0:
        parser.error("-mem-alloc-size must be positive")

    # A Go program ends on SIGTERM also as a container's first process.
    signal.signal(signal.SIGTERM, lambda *_: os._exit(2))
    print(f'Allocating "{options.mem_total}" memory, in "{options.mem_alloc_size}" chunks', flush=True)
    for _ in range(options.cpus):
        _start_worker(_spin)
    held = []
    for _ in range(options.mem_total.value // step):
        held.append(b"\1" * step)
        time.sleep(options.mem_alloc_sleep)
    print(f'Allocated "{options.mem_total}" memory', flush=True)
    _sleep_for_ever()
