"""Does a kubelet's work for one pod: prepares its volumes, runs it in runc and asks its probes."""

import json
import os
import re
import shutil
import subprocess
import tempfile
import uuid
from pathlib import Path

from broker import ROOT, binary, wait_until

POD_IP = "10.244.0.7"
# The settings of deploy/container/Containerfile that a pod inherits.
IMAGE_ENVIRONMENT = ["PATH=/usr/bin", "HOME=/var/lib/rapidmq", "RAPIDMQ_CONTAINER=true"]
# The part of a runtime's default profile that matters to the broker.
RUNTIME_DEFAULT = {"defaultAction": "SCMP_ACT_ALLOW",
                   "syscalls": [{"names": ["io_uring_setup", "io_uring_enter", "io_uring_register"], "action": "SCMP_ACT_ERRNO"}]}


def seccomp(profile):
    if profile["type"] == "RuntimeDefault":
        return RUNTIME_DEFAULT
    return json.loads((ROOT / "deploy/container" / profile["localhostProfile"]).read_text())


def bind(source, destination, mode="ro"):
    return {"type": "bind", "source": os.path.abspath(source), "destination": destination, "options": ["bind", mode]}


def expand(text, variables):
    return re.sub(r"\$\((\w+)\)", lambda found: variables[found[1]], text)


class Pod:
    def __init__(self, cluster, pod, place=None):
        """`place` is a network of its own and the address in it."""
        self.network, self.address = place or (cluster.network, POD_IP)
        self.cluster, self.spec, self.metadata = cluster, pod["spec"], pod["metadata"]
        [self.container] = self.spec["containers"]
        self.ports = {port["name"]: port["containerPort"] for port in self.container["ports"]}
        self.host = f"{self.spec['hostname']}.{self.spec['subdomain']}.{self.metadata['namespace']}.svc.cluster.local"
        self.folder = Path(tempfile.mkdtemp(dir=cluster.home))
        self.runc, self.id = ["runc", "--root", str(self.folder / "state")], f"rapidmq-test-{uuid.uuid4().hex}"
        (self.folder / "root").mkdir()
        self.resolve([self])
        (self.folder / "config.json").write_text(json.dumps(self._bundle()))
        with open(self.folder / "log", "w") as log:
            self.process = subprocess.Popen([*self.runc, "run", self.id], cwd=self.folder, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def resolve(self, pods):
        """The hosts file stands in for the DNS of the headless service."""
        lines = "".join(f"{pod.address}\t{pod.host}\t{pod.spec['hostname']}\n" for pod in pods)
        (self.folder / "hosts").write_text(f"# Kubernetes-managed hosts file.\n127.0.0.1\tlocalhost\n{lines}")

    def _variables(self):
        fields = {"metadata.name": self.metadata["name"]} | {f"metadata.labels['{key}']": value for key, value in self.metadata["labels"].items()}
        variables = {}
        for one in self.container["env"]:
            variables[one["name"]] = expand(one["value"], variables) if "value" in one else fields.get(one["valueFrom"]["fieldRef"]["fieldPath"], "")
        return variables

    def _bundle(self):
        security = self.spec["securityContext"] | self.container["securityContext"]
        limits, volumes = self.container["resources"]["limits"], self.project_volumes() | self._claim_volumes()
        variables = self._variables()
        return {
            "ociVersion": "1.0.2",
            "root": {"path": "root", "readonly": security["readOnlyRootFilesystem"]},
            "process": {
                "args": ["/usr/bin/rapidmq", *(expand(one, variables) for one in self.container["args"])], "cwd": "/var/lib/rapidmq",
                "env": [*IMAGE_ENVIRONMENT, *self._service_links(), *(f"{name}={value}" for name, value in variables.items())],
                "user": {"uid": security["runAsUser"], "gid": security["runAsGroup"], "additionalGids": [security["fsGroup"]]},
                "capabilities": {}, "noNewPrivileges": not security["allowPrivilegeEscalation"],
            },
            "mounts": [
                *({"type": kind, "source": kind, "destination": path, "options": [mode]} for kind, path, mode in
                  [("proc", "/proc", "rw"), ("tmpfs", "/dev", "mode=755"), ("sysfs", "/sys", "ro"), ("cgroup", "/sys/fs/cgroup", "ro")]),
                *(bind(path, path) for path in ("/lib", "/lib64") if os.path.exists(path)),
                bind(binary(), "/usr/bin/rapidmq"), bind(self.folder / "hosts", "/etc/hosts"),
                *(bind(volumes[one["name"]], one["mountPath"], "ro" if one.get("readOnly") else "rw") for one in self.container["volumeMounts"]),
            ],
            "linux": {
                "namespaces": [*({"type": kind} for kind in ("pid", "mount", "ipc", "cgroup")),
                               {"type": "network", "path": f"/proc/{self.network.holder.pid}/ns/net"}],
                "resources": {"memory": {"limit": int(limits["memory"].removesuffix("Gi")) << 30},
                              "cpu": {"quota": int(limits["cpu"]) * 100_000, "period": 100_000}},
                "seccomp": seccomp(security["seccompProfile"]),
            },
        }

    def _service_links(self):
        for service in self.cluster.get("services")["items"] if self.spec["enableServiceLinks"] else []:
            name, ip, ports = service["metadata"]["name"].upper().replace("-", "_"), service["spec"]["clusterIP"], service["spec"]["ports"]
            if ip == "None":
                continue
            yield from (f"{name}_SERVICE_HOST={ip}", f"{name}_SERVICE_PORT={ports[0]['port']}", f"{name}_PORT=tcp://{ip}:{ports[0]['port']}")
            for label, port in ((one["name"].upper(), one["port"]) for one in ports):
                yield f"{name}_SERVICE_PORT_{label}={port}"
                yield from (f"{name}_PORT_{port}_TCP{end}" for end in (f"=tcp://{ip}:{port}", "_PROTO=tcp", f"_PORT={port}", f"_ADDR={ip}"))

    def _claim_volumes(self):
        [volume] = [one for one in self.spec["volumes"] if "persistentVolumeClaim" in one]
        folder = self.cluster.home / volume["persistentVolumeClaim"]["claimName"]
        (folder / "lost+found").mkdir(mode=0o700, parents=True, exist_ok=True)
        # The worst case: a volume driver that ignores fsGroupChangePolicy.
        self._apply_group(folder, 0o660)
        return {volume["name"]: folder}

    def project_volumes(self):
        return {one["name"]: self._project(one) for one in self.spec["volumes"] if "persistentVolumeClaim" not in one}

    def _project(self, volume):
        """The files are links through ..data, which an update replaces in one step."""
        source = volume.get("secret") or volume["configMap"]
        files = self.cluster.secret(source["secretName"]) if "secret" in volume else self.cluster.get("configmap", source["name"])["data"]
        folder = self.folder / volume["name"]
        version = folder / f"..{uuid.uuid4()}"
        version.mkdir(parents=True)
        for name, text in files.items():
            (version / name).write_text(text)
            (version / name).chmod(source["defaultMode"])
            if not (folder / name).is_symlink():
                (folder / name).symlink_to(f"..data/{name}")
        self._apply_group(version, 0o440)
        (folder / "..next").symlink_to(version.name)
        (folder / "..next").replace(folder / "..data")
        return folder

    def _apply_group(self, folder, mask):
        for path in [folder, *folder.rglob("*")]:
            os.chown(path, -1, self.spec["securityContext"]["fsGroup"])
            path.chmod(path.stat().st_mode | mask | (0o2110 if path.is_dir() else 0))

    def probe(self, name):
        """Like the kubelet, it asks the pod's address, has no login and verifies no certificate."""
        assert self.process.poll() is None, self.log()
        get = self.container[name]["httpGet"]
        url = f"{get['scheme']}://{self.address}:{self.ports[get['port']]}{get['path']}"
        return subprocess.run(self.cluster.network.inside("curl", "--noproxy", "*", "-fsk", "-m30", url), capture_output=True).returncode == 0

    def exec(self, *command):
        done = subprocess.run([*self.runc, "exec", self.id, *command], stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=300)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def log(self):
        return (self.folder / "log").read_text()

    def said(self, message):
        def find():
            lines = [json.loads(line)["fields"] for line in self.log().split("\n")[:-1] if line.startswith("{")]
            return next((fields for fields in lines if message in fields["message"]), None)

        return wait_until(message, find)

    def stop(self):
        subprocess.run([*self.runc, "kill", self.id, "TERM"], check=True)
        assert self.process.wait(timeout=self.spec["terminationGracePeriodSeconds"]) == 0, self.log()

    def remove(self):
        subprocess.run([*self.runc, "delete", "--force", self.id], capture_output=True)
        self.process.wait()
        print(self.log())
        shutil.rmtree(self.folder)
