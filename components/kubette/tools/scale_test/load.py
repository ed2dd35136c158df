"""Carries out the steps in a namespace of their own, and measures meanwhile."""

import asyncio
import contextlib
import dataclasses
import math

from kubette.apimachinery import meta
from kubette.client import discovery, resources
from kubette.client.kubeconfig import ClientConfig
from kubette.client.reflector import Reflector
from kubette.client.resources import Resource
from kubette.client.rest import FAILURES, REQUEST_TIMEOUT_S, Client
from kubette.cluster.errors import CommandError
from kubette.cluster.progress import Progress
from kubette.kubeadm import cluster_api
from kubette.stdx import polling
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.tasks import Scope
from kubette.tools.scale_test import service_levels, steps
from kubette.tools.scale_test.census import Census
from kubette.tools.scale_test.report import Report, StepResult

STEP_TIMEOUT_S = 900.0
SAMPLE_S = 0.25
PROBE_S = 1.0
WRITERS = 16
_AGENT = "kubette-scale-test"


async def run(connection: ClientConfig, test: steps.Test, progress: Progress, keep: bool) -> Report:
    """Run the steps until one fails, and return the report. Raises CommandError and the client's errors."""
    async with Client(connection, _AGENT) as api:
        served = await discovery.discover(api)
        kinds = {}
        for name, body in test["objects"].items():
            if (found := served.by_kind(body["apiVersion"], body["kind"])) is None or not found.namespaced:
                raise CommandError(
                    f'objects.{name}: the cluster has no namespaced kind "{body["kind"]}" in version '
                    f'"{body["apiVersion"]}"'
                )
            kinds[name] = dataclasses.replace(found, version=body["apiVersion"].rpartition("/")[2])
        namespace = meta.name(await api.create(resources.NAMESPACES, "", {"metadata": {"generateName": "scale-test-"}}))
        try:
            await cluster_api.retried(lambda: api.get(resources.SERVICEACCOUNTS, namespace, "default"))
            return await _Run(api, namespace, test, kinds, progress).measure()
        finally:
            if not keep:
                await api.delete(resources.NAMESPACES, "", namespace)


class _Run:
    def __init__(
        self, api: Client, namespace: str, test: steps.Test, kinds: dict[str, Resource], progress: Progress
    ) -> None:
        self._api = api
        self._namespace = namespace
        self._test = test
        self._kinds = kinds
        self._progress = progress
        self._census = Census(SYSTEM_CLOCK)
        self._began = SYSTEM_CLOCK.monotonic()
        self._copies: dict[str, int] = dict.fromkeys(kinds, 0)
        self._samples: list[dict[str, float]] = []
        self._answers: list[dict[str, float]] = []
        self._judged_startups: list[float] = []

    def _now(self) -> float:
        return SYSTEM_CLOCK.monotonic() - self._began

    async def measure(self) -> Report:
        nodes = len((await self._api.list_all(resources.NODES, metadata_only=True))[0])
        self._progress.say(f"Testing {nodes} nodes, in namespace {self._namespace} ...")
        before = await self._histograms()
        done = []
        async with Scope() as scope:
            for work in (
                Reflector(self._api, resources.PODS, self._census, self._namespace).run(),
                self._sample(),
                self._probe(),
            ):
                scope.start(work)
            for step in self._test["steps"]:
                done.append(await self._step(step))
                if done[-1]["error"]:
                    break
            calls = service_levels.calls(before, await self._histograms())
        self._samples.append({"at": self._now(), **self._census.counts})
        levels = service_levels.judge(
            calls, self._judged_startups, [one["seconds"] for one in self._answers], self._test["limits"]
        )
        passed = not done[-1]["error"] and not any(one["missed"] for one in levels)
        return {
            "passed": passed,
            "nodes": nodes,
            "steps": done,
            "levels": levels,
            "calls": calls,
            "pods": self._samples,
            "answers": self._answers,
        }

    async def _histograms(self) -> service_levels.Histograms:
        return service_levels.histograms(
            (await self._api.request_bytes("GET", "/metrics", accept="text/plain")).decode()
        )

    async def _sample(self) -> None:
        while True:
            self._samples.append({"at": self._now(), **self._census.counts})
            await asyncio.sleep(SAMPLE_S)

    async def _probe(self) -> None:
        """Time requests like `kubectl get pods -n kube-system`, each with a new connection and a consistent list."""
        while True:
            # A refusal counts as no response.
            at = self._now()
            seconds = REQUEST_TIMEOUT_S
            with contextlib.suppress(*FAILURES):
                async with Client(self._api.config, _AGENT) as newcomer:
                    await newcomer.list(resources.PODS, "kube-system", limit=500)
                    seconds = self._now() - at
            self._answers.append({"at": at, "seconds": seconds})
            await asyncio.sleep(PROBE_S)

    async def _step(self, step: steps.Step) -> StepResult:
        at = self._now()
        error = ""
        counts = self._census.counts
        startups = self._census.startups = list[float]()
        try:
            with self._progress.phase(step["name"]):
                async with asyncio.timeout(step.get("timeout", STEP_TIMEOUT_S)):
                    if "object" in step:
                        await self._write(step)
                    async for _ in polling.Attempts(pause=SAMPLE_S):
                        if "pods" not in step or await self._has_arrived(step):
                            break
                await asyncio.sleep(step.get("hold", 0))
        except TimeoutError:
            error = f"timed out with {', '.join(f'{count} pods {stage}' for stage, count in counts.items())}"
        except FAILURES as failure:
            error = str(failure)
        if not step.get("burst"):
            self._judged_startups += startups
        return {
            "name": step["name"],
            "at": at,
            "seconds": self._now() - at,
            "ready": counts["ready"],
            "started": len(startups),
            "startupP50": service_levels.percentile(startups, 0.5),
            "startupP99": service_levels.percentile(startups, 0.99),
            "error": error,
        }

    async def _write(self, step: steps.Step) -> None:
        """Create the missing copies, delete the surplus ones, and patch the rest."""
        name = step["object"]
        began = self._now()
        resource = self._kinds[name]
        had = self._copies[name]
        wanted = self._copies[name] = step.get("count", had)
        work = enumerate(range(0 if "patch" in step else min(had, wanted), max(had, wanted)))

        async def writer() -> None:
            for turn, number in work:
                await asyncio.sleep(began + turn / step.get("perSecond", math.inf) - self._now())
                copy = f"{name}-{number}"
                if number >= had:
                    await self._api.create(resource, self._namespace, steps.copy_of(self._test["objects"][name], copy))
                if number >= wanted:
                    await self._api.delete(resource, self._namespace, copy, propagation_policy="Background")
                elif "patch" in step:
                    await self._api.patch(resource, self._namespace, copy, steps.copy_of(step["patch"], copy))

        try:
            async with asyncio.TaskGroup() as group:
                for _ in range(WRITERS):
                    group.create_task(writer())
        except ExceptionGroup as failures:
            raise failures.exceptions[0] from None

    async def _has_arrived(self, step: steps.Step) -> bool:
        if any(count != step["pods"] for count in self._census.counts.values()):
            return False
        return "patch" not in step or all(
            map(steps.is_rolled_out, (await self._api.list_all(self._kinds[step["object"]], self._namespace))[0])
        )
