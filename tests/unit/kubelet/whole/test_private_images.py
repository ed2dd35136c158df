"""A pod may use a private image on its node only if it could have pulled it (KubeletEnsureSecretPulledImages)."""

import asyncio
import json

import pytest

from harness.nodes.kubelet_in_process import api_object, container, pod
from kubette.component_base import version
from kubette.component_base.run import StartupError

APP, TOOL = "private.test/team/app:1", "private.test/tool:1"
GATE = "KubeletEnsureSecretPulledImages"


def secret(name, password):
    config = {"auths": {"private.test": {"username": "me", "password": password}}}
    return api_object("Secret", name, stringData={".dockerconfigjson": json.dumps(config)})


def outcome(node, name, *secrets, image=APP, policy="IfNotPresent"):
    """Create a pod, and return how it has got its image or why it has not."""
    references = [{"name": one} for one in secrets]
    node.create(pod(container(image=image, imagePullPolicy=policy), name=name, imagePullSecrets=references))
    state = node.states(name)["main"].partition(":")[0]
    if state != "running":
        return "refused" if state in ("ErrImagePull", "ImagePullBackOff") else state
    return "pulled" if node.events(name, reason="Pulling") else "present"


def records(node, kind="pulled"):
    return [json.loads(path.read_text()) for path in node.root.glob(f"image_manager/{kind}/*")]


@pytest.fixture
def release(monkeypatch):
    return lambda minor: monkeypatch.setenv(version.VARIABLE, f"v1.{minor}.0")


def test_only_a_pod_with_the_login_uses_a_pulled_image_also_after_a_restart(node):
    node.create(secret("key", "open-sesame"), secret("twin", "open-sesame"), secret("wrong", "other"))
    assert [outcome(node, name, "wrong", "key", image=one) for name, one in (("a", APP), ("b", TOOL))] == ["pulled"] * 2
    node.launch()
    node.advance(2)
    assert outcome(node, "none") == outcome(node, "wrong", "wrong", image=TOOL) == "refused"
    assert outcome(node, "never", policy="Never") == "ErrImageNeverPull"
    assert node.warnings("never")[0].endswith(f'Container image "{APP}" is not present with pull policy of Never')
    assert outcome(node, "same", "key", policy="Never") == outcome(node, "twin", "wrong", "twin") == "present"
    assert node.events("same", reason="Pulled")[0].endswith("already present on machine and can be accessed by the pod")
    node.patch("Secret", "key", stringData=secret("key", "rotated")["stringData"])
    assert outcome(node, "rotated", "key", image=TOOL) == "present"
    assert "open-sesame" not in json.dumps(records(node))


def test_what_the_nodes_own_login_has_pulled_is_for_all_pods(node):
    (node.root / "config.json").write_text(secret("", "open-sesame")["stringData"][".dockerconfigjson"])
    assert outcome(node, "first") == "pulled"
    (node.root / "config.json").unlink()
    assert outcome(node, "second") == "present"


@pytest.mark.parametrize(
    ("minor", "policy", "allowlist", "expected"),
    [
        (36, "NeverVerify", [], ["present", "present"]),
        (36, "NeverVerifyPreloadedImages", [], ["refused", "present"]),
        (36, "AlwaysVerify", [], ["refused", "refused"]),
        (36, "NeverVerifyAllowlistedImages", ["other.test/*", "private.test/team/*"], ["present", "refused"]),
        (36, "NeverVerifyAllowlistedImages", ["private.test/team", "private.test/tool"], ["refused", "present"]),
        (35, "NeverVerifyAllowlistedImages", ["private.test/team/*", "private.test/tool"], ["present", "refused"]),
    ],
)
def test_the_policy_decides_for_a_pulled_and_a_preloaded_image(bare, release, minor, policy, allowlist, expected):
    release(minor)
    bare.runtime.images[TOOL] = 1
    bare.start(imagePullCredentialsVerificationPolicy=policy, preloadedImagesVerificationAllowlist=allowlist)
    bare.create(secret("key", "open-sesame"))
    assert outcome(bare, "first", "key") == "pulled"
    assert [outcome(bare, "pulled"), outcome(bare, "preloaded", image=TOOL)] == expected


@pytest.mark.parametrize(
    ("minor", "gates", "expected"),
    [(34, {}, "present"), (34, {GATE: True}, "refused"), (35, {}, "refused"), (35, {GATE: False}, "present")],
)
def test_the_gate_decides_whether_anything_is_checked(bare, release, minor, gates, expected):
    release(minor)
    bare.start(featureGates=gates)
    bare.create(secret("key", "open-sesame"))
    assert [outcome(bare, "first", "key"), outcome(bare, "second")] == ["pulled", expected]
    assert not any("can be accessed" in text for text in bare.events("second"))


def test_an_image_is_not_preloaded_if_the_kubelet_has_ended_during_its_pull(node, monkeypatch):
    pull = node.runtime.PullImage

    async def without_response(request, context):
        await pull(request, context)
        await asyncio.Event().wait()

    node.create(secret("key", "open-sesame"))
    with monkeypatch.context() as patch:
        patch.setattr(node.runtime, "PullImage", without_response)
        node.launch()
        node.advance(2)
        assert outcome(node, "first", "key") == "ContainerCreating"
        node.stop()
    assert [one["image"] for one in records(node, "pulling")] == [APP]
    node.delete("first", grace_s=0)
    node.launch()
    node.advance(2)
    assert [outcome(node, "always", policy="Always"), outcome(node, "second")] == ["refused", "refused"]
    assert records(node, "pulling") == []


def test_a_damaged_record_entitles_nobody_and_a_record_goes_with_its_image(node):
    node.create(secret("key", "open-sesame"))
    assert outcome(node, "first", "key") == "pulled"
    (path,) = node.root.glob("image_manager/pulled/*")
    path.write_text("")
    assert [outcome(node, "second"), outcome(node, "third", "key")] == ["refused", "pulled"]
    assert outcome(node, "tool", "key", image=TOOL) == "pulled"
    for name in ("first", "second", "third"):
        node.delete(name, grace_s=0)
    del node.runtime.images[APP]
    node.advance(301)
    assert [list(one["credentialMapping"]) for one in records(node)] == [["private.test/tool"]]


@pytest.mark.parametrize(
    ("pattern", "error"),
    [
        ("private.test/app:1", "neither tag nor digest is accepted in an image reference: private.test/app:1"),
        ("private.test/a*", "not a valid wildcard pattern, only patterns ending with '/*' are allowed"),
        ("/*", "at least registry hostname is required"),
    ],
)
def test_a_kubelet_does_not_start_with_a_wrong_allowlist(bare, pattern, error):
    policy = {"imagePullCredentialsVerificationPolicy": "NeverVerifyAllowlistedImages"}
    with pytest.raises(StartupError) as raised:
        bare.launch(**policy, preloadedImagesVerificationAllowlist=["private.test/*", pattern])
    assert f"invalid image pattern in `preloadedImagesVerificationAllowlist`: {error}" in str(raised.value)
    with pytest.raises(StartupError, match=f"must not be set if {GATE} feature gate is not enabled"):
        bare.launch(**policy, featureGates={GATE: False})
