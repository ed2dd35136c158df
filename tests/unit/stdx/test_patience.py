"""A wait goes on while the awaited process works, and ends when that process sleeps."""

import asyncio
import os
import subprocess
import sys

import pytest

from kubette.stdx import patience

LIMIT_S = 60


@pytest.fixture
def process(request):
    program = f"import os; os.write(1, b'x')\n{request.param}"
    with subprocess.Popen([sys.executable, "-ISc", program], stdout=subprocess.PIPE) as child:
        child.stdout.read(1)
        if "kill" in request.param:
            os.waitpid(child.pid, os.WUNTRACED)
        yield child
        child.kill()


@pytest.mark.looptime
@pytest.mark.parametrize(
    ("process", "stretch"),
    [("while True: pass", patience.STRETCH_MAX), ("os.kill(os.getpid(), 19)", 1)],
    indirect=["process"],
)
async def test_the_limit_stretches_only_while_the_process_works(process, stretch):
    loop = asyncio.get_running_loop()
    started = loop.time()
    with pytest.raises(TimeoutError):
        async with patience.timeout(LIMIT_S, lambda: [process.pid]):
            await asyncio.Event().wait()
    assert loop.time() - started == pytest.approx(LIMIT_S * stretch, rel=0.05)


@pytest.mark.looptime
async def test_a_long_wait_asks_less_and_less_often():
    deadline = patience.Deadline(240, processes=tuple)
    questions = 0
    while not deadline.has_passed():
        questions += 1
        await deadline.pause(0.1)
    assert 100 < questions < 150
