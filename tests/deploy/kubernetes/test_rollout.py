"""Rollouts of the manifest never stop a second pod, and a cluster forms with it."""

import json
import re
import shlex
import subprocess
import unittest
import uuid
from pathlib import Path

import control_plane
from harness.waiting import wait_until

ROOT = Path(__file__).parents[3]
ROLLOUT = ROOT / "cluster-config/kubernetes-rollout.sh"
MANIFEST = (ROOT / "cluster-config/kubernetes.yaml").read_text()
RELEASED = subprocess.check_output(["git", "show", "5c24d06:cluster-config/kubernetes.yaml"], cwd=ROOT, text=True)
PODS = ["quorate-0", "quorate-1", "quorate-2"]
OLD, NEW = "quorate:old", "quorate:new"


class Rollouts(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.environment = cls.enterClassContext(control_plane.started())

    def setUp(self):
        self.namespace = uuid.uuid4().hex
        self.kubectl("create", "namespace", self.namespace)

    def test_a_rolling_update_of_the_released_manifest_stops_a_second_pod(self):
        self.form(RELEASED)
        self.lose("quorate-0")
        self.apply(RELEASED, NEW)
        wait_until("the controller stops a second pod", lambda: self.stopping() == ["quorate-2"])

    def test_no_pod_stops_while_an_updated_one_is_down(self):
        self.form(MANIFEST)
        self.apply(MANIFEST, NEW)
        self.finish_stopping("quorate-0")
        self.wait_for_budget(healthy=2)
        refused = self.rollout(timeout=0)
        self.assertIn("not within 0 s: the other pods are ready", refused.communicate()[0])
        self.assertEqual((refused.returncode, self.stopping(), self.images()), (1, [], [NEW, OLD, OLD]))

        rollout = self.rollout()
        self.set_ready("quorate-0", True)
        self.replace_in_order(rollout, "quorate-2", "quorate-1")

    def test_a_pod_that_is_down_is_replaced_first(self):
        self.form(MANIFEST)
        self.lose("quorate-0")
        self.apply(MANIFEST, NEW)
        self.replace_in_order(self.rollout(), "quorate-0", "quorate-2", "quorate-1")

    def test_all_pods_come_back_before_one_is_ready(self):
        self.form(MANIFEST)
        lost = {pod["metadata"]["uid"] for pod in self.pods()}
        self.kubectl("delete", "pods", "--all", "--force", "--wait=false")
        wait_until("three new pods", lambda: len({pod["metadata"]["uid"] for pod in self.pods()} - lost) == 3)

    def test_the_manifest_applies_over_the_released_one_and_stops_no_pod(self):
        self.form(RELEASED)
        refused = self.rollout()
        self.assertIn("Apply kubernetes.yaml first", refused.communicate()[0])
        self.apply(MANIFEST, NEW)
        self.assertEqual((self.stopping(), self.images()), ([], [OLD] * 3))
        self.replace_in_order(self.rollout(), "quorate-2", "quorate-1", "quorate-0")

    def test_each_port_of_the_service_reaches_only_pods_with_its_protocol(self):
        self.form(RELEASED)
        self.apply(MANIFEST, NEW)
        self.finish_stopping("quorate-0")
        self.set_ready("quorate-0", True)
        expected = {"https": PODS[:1], "http": PODS[1:]}
        wait_until(f"the Service reaches {expected}", lambda: self.endpoints() == expected)
        ports = self.get("pod/quorate-0")["spec"]["containers"][0]["ports"]
        self.assertEqual([port["name"] for port in ports], ["https", "links", "gossip"])

    def test_the_documented_patch_prepares_a_server_side_apply(self):
        self.apply(RELEASED, OLD, "--server-side")
        (patch,) = re.findall(r"kubectl (patch .*)", (ROOT / "CHANGELOG.md").read_text())
        self.kubectl(*shlex.split(patch))
        self.apply(MANIFEST, NEW, "--server-side")
        self.assertEqual(self.get("statefulset/quorate")["spec"]["updateStrategy"], {"type": "OnDelete"})

    def kubectl(self, *arguments, stdin=None):
        command = ["kubectl", "--namespace", self.namespace, *arguments]
        done = subprocess.run(command, env=self.environment, input=stdin, text=True, capture_output=True, check=False)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def get(self, what):
        return json.loads(self.kubectl("get", what, "--output=json"))

    def pods(self):
        return self.get("pods")["items"]

    def images(self):
        return [pod["spec"]["containers"][0]["image"] for pod in self.pods()]

    def endpoints(self):
        """The ready pods behind each port of the clients' Service."""
        return {
            port["name"]: sorted(address["targetRef"]["name"] for address in subset.get("addresses", []))
            for subset in self.get("endpoints/quorate").get("subsets", [])
            for port in subset.get("ports", [])
        }

    def stopping(self):
        return [pod["metadata"]["name"] for pod in self.pods() if "deletionTimestamp" in pod["metadata"]]

    def apply(self, manifest, image, *options):
        # The API server deletes a pod without a machine at once, and the tests need to see it stop.
        spec = "      nodeName: machine\n      containers:\n"
        manifest = manifest.replace("      containers:\n", spec).replace("image: quorate:", f"image: {image} # ")
        self.kubectl("apply", "--filename=-", *options, stdin=manifest)

        def is_observed():
            found = self.get("statefulset/quorate")
            return found["status"].get("observedGeneration") == found["metadata"]["generation"]

        wait_until("the controller has acted on the manifest", is_observed)

    def form(self, manifest):
        self.apply(manifest, OLD)
        wait_until("all pods exist before one is ready", lambda: len(self.pods()) == 3)
        for pod in PODS:
            self.set_ready(pod, True)
        self.wait_for_budget(healthy=3)

    def set_ready(self, pod, is_ready):
        status = {"phase": "Running", "conditions": [{"type": "Ready", "status": str(is_ready)}]}
        status["podIP"] = f"192.0.2.{PODS.index(pod) + 1}"
        self.kubectl("patch", "pod", pod, "--subresource=status", "--patch", json.dumps({"status": status}))

    def lose(self, pod):
        self.set_ready(pod, False)
        self.wait_for_budget(healthy=2)

    def wait_for_budget(self, healthy):
        wait_until(f"{healthy} ready pods", lambda: self.get("pdb/quorate")["status"]["currentHealthy"] == healthy)

    def finish_stopping(self, pod):
        self.kubectl("delete", "pod", pod, "--force", "--wait=false")
        wait_until(f"there is a new {pod}", lambda: len(self.pods()) == 3)

    def rollout(self, timeout=120):
        command = [ROLLOUT, "--namespace", self.namespace]
        environment = {**self.environment, "TIMEOUT": str(timeout)}
        process = subprocess.Popen(
            command, env=environment, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
        )
        self.enterContext(process)
        self.addCleanup(process.kill)
        return process

    def replace_in_order(self, rollout, *pods):
        for pod in pods:
            wait_until(f"{pod} stops", lambda: self.stopping() or rollout.poll() is not None)
            self.assertEqual(self.stopping(), [pod], rollout.poll() is not None and rollout.stdout.read())
            self.finish_stopping(pod)
            self.assertEqual(self.stopping(), [], f"{pod} is not ready yet")
            self.set_ready(pod, True)
        output = rollout.communicate()[0]
        self.assertEqual((rollout.returncode, self.images()), (0, [NEW] * 3), output)
