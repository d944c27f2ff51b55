"""A real Kubernetes control plane in a network of its own. It enforces the Pod Security Standard `restricted`."""

import base64
import contextlib
import json
import shlex
import shutil
import subprocess

import yaml

from broker import ROOT, wait_until
from deploy_tools import environment, tool
from kubelet import POD_IP, Pod
from network import Network

FILES = {
    ".kube/config": """
        {apiVersion: v1, kind: Config, current-context: test, contexts: [{name: test, context: {cluster: test, user: test, namespace: rapidmq}}],
         clusters: [{name: test, cluster: {server: "https://127.0.0.1:6443", insecure-skip-tls-verify: true}}],
         users: [{name: test, user: {token: test}}]}""",
    "admission.yaml": """
        {apiVersion: apiserver.config.k8s.io/v1, kind: AdmissionConfiguration, plugins: [{name: PodSecurity, configuration:
          {apiVersion: pod-security.admission.config.k8s.io/v1, kind: PodSecurityConfiguration, defaults: {enforce: restricted}}}]}""",
}
API_SERVER = (f"kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address={POD_IP} --cert-dir=api --token-auth-file=tokens "
              "--service-account-issuer=https://test --service-account-key-file=api.key --service-account-signing-key-file=api.key "
              "--service-cluster-ip-range=10.96.0.0/24 --admission-control-config-file=admission.yaml")
CONTROLLERS = ("kube-controller-manager --kubeconfig=.kube/config --leader-elect=false --secure-port=0 "
               "--controllers=statefulset,serviceaccount,garbagecollector")


@contextlib.contextmanager
def control_plane(home):
    (home / ".kube").mkdir()
    (home / "deploy").symlink_to(ROOT / "deploy")
    (home / "tokens").write_text("test,test,1,system:masters\n")
    for name, text in FILES.items():
        (home / name).write_text(json.dumps(yaml.safe_load(text)))
    tool(home, "openssl", "genrsa", "-out", "api.key")
    with contextlib.ExitStack() as stack:
        stack.callback(lambda: [shutil.rmtree(volume) for volume in home.glob("data-rapidmq-*")])
        cluster = Cluster(home, stack)
        cluster.spawn("etcd")
        cluster.spawn(API_SERVER)
        wait_until("the API server is ready", lambda: cluster.sh("kubectl get --raw /readyz || true") == "ok", 300, 1)
        cluster.spawn(CONTROLLERS)
        yield cluster


class Cluster:
    def __init__(self, home, stack):
        self.home, self.stack, self.pod = home, stack, None
        self.network = stack.enter_context(Network())
        self.network.add_interface("eth0", f"{POD_IP}/24")
        self._publish([])

    def spawn(self, command):
        with open(self.home / f"{command.split()[0]}.log", "w") as log:
            process = subprocess.Popen(self.network.inside(*command.split()), cwd=self.home, env=environment(self.home), stdout=log, stderr=log)
        self.stack.enter_context(process)
        self.stack.callback(process.kill)

    def sh(self, script, **options):
        """Runs commands as a client in the cluster. The two that need a kubelet go to ours."""
        before, rollout, after = script.partition("kubectl -n rapidmq rollout status statefulset/rapidmq")
        if rollout:
            self.sh(before)
            self.roll_out()
            return self.sh(after)
        if self.pod:
            script = script.replace("kubectl -n rapidmq exec rapidmq-0 --", shlex.join([*self.pod.runc, "exec", self.pod.id]))
        shell = ["unshare", "--mount", "bash", "-euo", "pipefail", "-c", f"mount --bind dns /etc/hosts\n{script}"]
        return tool(self.home, *self.network.inside(*shell), **options)

    def get(self, *what):
        return json.loads(self.sh(f"kubectl get --ignore-not-found -o json {' '.join(what)}") or "null")

    def secret(self, name):
        return {key: base64.b64decode(value).decode() for key, value in self.get("secret", name)["data"].items()}

    def current_pod(self):
        """The pod that the controller has made from the newest template."""
        def find():
            owner, pod = self.get("statefulset", "rapidmq"), self.get("pod", "rapidmq-0")
            is_current = pod and owner["status"].get("observedGeneration") == owner["metadata"]["generation"] \
                and pod["metadata"]["labels"]["controller-revision-hash"] == owner["status"]["updateRevision"] \
                and pod["metadata"]["ownerReferences"][0]["uid"] == owner["metadata"]["uid"]
            return is_current and pod

        return wait_until("the controller makes the pod", find, 180, 0.5)

    def start_pod(self):
        if self.pod and self.pod.process.poll() is None:
            self.pod.stop()
        self.pod = Pod(self, self.current_pod())
        self.stack.callback(self.pod.remove)
        return self.pod

    def roll_out(self):
        pod = self.start_pod()
        for probe in ("startupProbe", "readinessProbe", "livenessProbe"):
            wait_until(probe, lambda: pod.probe(probe), 120, 0.2)
        names = []
        for service in self.get("services")["items"]:
            name, spec = service["metadata"]["name"], service["spec"]
            # There is no proxy here, so a service must lead straight to the pod's ports.
            assert spec["selector"].items() <= pod.metadata["labels"].items()
            assert all(pod.ports[port["targetPort"]] == port["port"] for port in spec["ports"])
            names.append({"LoadBalancer": "mq.example", "ClusterIP": f"{name}.rapidmq.svc"}[spec["type"]])
            if spec["clusterIP"] == "None" and name == pod.spec["subdomain"]:
                names.append(pod.host)
        self._publish(names)
        return pod

    def _publish(self, names):
        (self.home / "dns").write_text("127.0.0.1 localhost\n" + "".join(f"{POD_IP} {name}\n" for name in names))
