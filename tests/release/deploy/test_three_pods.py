"""The chart as a cluster. The real StatefulSet controller paces the pods, and each pod has a network of its own."""

import json
import shutil

import pytest

from broker import wait_until
from cluster import control_plane
from kubelet import Pod
from machine import documented
from network import Network

UPGRADE = "helm upgrade --install --create-namespace --reuse-values rapidmq deploy/helm/rapidmq --set resources.limits.cpu=1,config.storage.ballast=0"


class Kubelets:
    """Runs the pods that the controller makes, and reports their readiness. A new pod gets a new address."""

    def __init__(self, cluster):
        self.cluster, self.pods, self.ready, self.made, self.hooks = cluster, {}, set(), 0, []
        for words in ("link add pods type bridge", "address add 10.245.0.254/24 dev pods", "link set pods up"):
            cluster.network.ip(*words.split())

    def start(self, described):
        self.made += 1
        network, port, address = self.cluster.stack.enter_context(Network()), f"pod{self.made}", f"10.245.0.{self.made}"
        self.cluster.network.ip("link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", network.holder.pid)
        self.cluster.network.ip("link", "set", port, "master", "pods", "up")
        network.ip("address", "add", f"{address}/24", "dev", "eth0")
        network.ip("link", "set", "eth0", "up")
        pod = self.pods[described["metadata"]["name"]] = Pod(self.cluster, described, (network, address))
        self.cluster.stack.callback(pod.remove)
        for one in self.pods.values():
            one.resolve(self.pods.values())

    def stop(self, name):
        pod = self.pods[name]
        if hook := pod.container.get("lifecycle"):
            self.hooks.append((name, pod.exec(*hook["preStop"]["exec"]["command"]).strip()))
        self.pods.pop(name).stop()

    def turn(self):
        described = {one["metadata"]["name"]: one for one in self.cluster.get("pods")["items"]}
        for name, pod in list(self.pods.items()):
            if name not in described or described[name]["metadata"]["uid"] != pod.metadata["uid"]:
                self.stop(name)
        for name in described.keys() - self.pods.keys():
            self.start(described[name])
        for name, pod in self.pods.items():
            if pod.metadata["uid"] not in self.ready and pod.probe("startupProbe") and pod.probe("readinessProbe"):
                self.ready.add(pod.metadata["uid"])
                status = {"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}
                self.cluster.sh(f"kubectl patch pod {name} --subresource=status --patch-file=/dev/stdin || true", input=json.dumps(status))

    def roll_out(self):
        def is_done():
            self.turn()
            owner = self.cluster.get("statefulset", "rapidmq")
            status, pods = owner["status"], self.pods.values()
            return status.get("observedGeneration") == owner["metadata"]["generation"] and len(pods) == owner["spec"]["replicas"] and all(
                one.metadata["uid"] in self.ready and one.metadata["labels"]["controller-revision-hash"] == status["updateRevision"] for one in pods)

        wait_until("the rollout ends", is_done, 300, 1)

    def rapidmq(self, number, *words):
        return self.pods[f"rapidmq-{number}"].exec("rapidmq", *words)

    def statuses(self):
        return [json.loads(self.rapidmq(number, "cluster", "status", "--output", "json")) for number in range(len(self.pods))]

    def assert_one_cluster(self, cluster_id, records):
        assert [(one["cluster"], one["broker"]) for one in self.statuses()] == [(cluster_id, 1), (cluster_id, 2), (cluster_id, 3)]
        assert self.rapidmq(0, "consume", "hello", "-o", "start", "-n", str(len(records))).split() == records


@pytest.fixture
def kubelets(tmp_path):
    with control_plane(tmp_path) as cluster:
        yield Kubelets(cluster)


def test_the_documented_cluster_forms_rolls_and_survives_a_wiped_first_pod(kubelets):
    cluster = kubelets.cluster
    cluster.sh(*documented("kubernetes.md"))
    kubelets.roll_out()
    cluster_id = kubelets.statuses()[0]["cluster"]
    kubelets.rapidmq(1, "produce", "hello", "one")

    cluster.sh("kubectl rollout restart statefulset/rapidmq")
    kubelets.roll_out()
    assert kubelets.hooks == [(f"rapidmq-{number}", "the broker may stop") for number in (2, 1, 0)]
    kubelets.rapidmq(2, "produce", "hello", "two")

    for name in list(kubelets.pods):
        kubelets.stop(name)
    shutil.rmtree(cluster.home / "data-rapidmq-0")
    cluster.sh("kubectl delete pods --all")
    kubelets.roll_out()
    kubelets.assert_one_cluster(cluster_id, ["one", "two"])
    assert "cannot shrink" in cluster.sh(f"{UPGRADE} --set replicas=1", fails=True)


def test_a_single_broker_grows_to_three_and_refuses_kubectl_scale(kubelets):
    cluster = kubelets.cluster
    cluster.sh(UPGRADE)
    kubelets.roll_out()
    cluster_id = kubelets.statuses()[0]["cluster"]
    kubelets.rapidmq(0, "produce", "hello", "old")

    cluster.sh("kubectl scale statefulset/rapidmq --replicas=2")
    kubelets.start(wait_until("a second pod", lambda: cluster.get("pod", "rapidmq-1")))
    stray = kubelets.pods.pop("rapidmq-1")
    assert stray.process.wait(60) == 1 and "not one of the seeds" in stray.log()
    cluster.sh("kubectl scale statefulset/rapidmq --replicas=1")
    wait_until("it is gone", lambda: not cluster.get("pod", "rapidmq-1"))

    cluster.sh(f"{UPGRADE} --force-conflicts --set replicas=3,external.host=mq.example")
    kubelets.roll_out()
    kubelets.assert_one_cluster(cluster_id, ["old"])
    assert "rapidmq-2.mq.example" in kubelets.rapidmq(2, "config", "get")
    wait_until("the old topic has three replicas", lambda: kubelets.statuses()[0]["nodes"][2]["in_sync"] == kubelets.statuses()[0]["nodes"][0]["in_sync"], 60, 1)


def test_three_pods_join_with_client_certificates(kubelets):
    names = " ".join(f"--host rapidmq-{number}.rapidmq-headless.rapidmq.svc.cluster.local" for number in range(3))
    kubelets.cluster.sh(f"""rapidmq certs dev {names}
        kubectl create namespace rapidmq
        kubectl create secret generic broker --from-file=tls.{{crt,key}}=certs/broker.pem --from-file=ca.crt=certs/authority.pem
        kubectl create secret generic admin --from-file=tls-combined.pem=certs/client.pem
        {UPGRADE} --set replicas=3,security.mode=certificate,security.tlsSecret=broker,security.adminSecret=admin,config.super-users=User:CN=client""")
    kubelets.roll_out()
    kubelets.rapidmq(1, "produce", "hello", "one")
    kubelets.assert_one_cluster(kubelets.statuses()[0]["cluster"], ["one"])
