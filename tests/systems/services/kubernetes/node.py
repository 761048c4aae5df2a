"""A node of Kubernetes in the emulated guest, with the real kubelet, kube-proxy and containerd."""

import json
from contextlib import ExitStack
from pathlib import Path

from ephemeral_port_reserve import reserve

from tests.systems.services.guest import Guest
from tests.systems.services.kubernetes import programs
from tests.systems.services.kubernetes.control_plane import ControlPlane, Shell, wait_for_kubernetes
from tests.systems.services.kubernetes.images import Images
from tests.systems.services.kubernetes.programs import run

ADDRESS = "10.0.2.15"
"""The guest's own address, which only it and its pods reach."""
_NAME = "127.0.0.1"
"""The API server calls a node by its name, for logs and forwarded ports."""
_CONTAINERD = """version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{pause}"
disable_apparmor = true
image_pull_progress_timeout = "15m"
stats_collect_period = 3600
cni.bin_dir = "/usr/lib/cni"
"""
_ADDRESSES_OF_PODS = {"type": "host-local", "subnet": "10.88.0.0/24", "routes": [{"dst": "0.0.0.0/0"}]}
_NETWORK = {"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "ptp", "ipam": _ADDRESSES_OF_PODS}]}


class Node:
    """Boots the guest, and joins it to the control plane. `undo` discards it."""

    def __init__(self, plane: ControlPlane, images: Images, undo: ExitStack) -> None:
        self.guest = guest = undo.enter_context(Guest(megabytes=4096))
        port = reserve()
        guest.forward_to_host(plane.port)
        guest.forward_to_host(images.port)
        run(*guest.ssh("-O", "forward", "-L", f"127.0.0.1:{port}:127.0.0.1:{port}"))
        names = Path(__file__).with_name("name_server.py")
        guest.copy(programs.kubernetes() / "kubelet", names, into="/opt")
        guest.copy(plane.folder / "tls.crt", plane.folder / "kubeconfig", into=str(plane.folder))
        kubelet = {
            "apiVersion": "kubelet.config.k8s.io/v1beta1",
            "kind": "KubeletConfiguration",
            "address": "127.0.0.1",
            "port": port,
            "authentication": {"webhook": {"enabled": False}, "x509": {"clientCAFile": f"{plane.folder}/tls.crt"}},
            "authorization": {"mode": "AlwaysAllow"},
            "clusterDNS": [ADDRESS],
            "syncFrequency": "20s",
            "runtimeRequestTimeout": "15m",
            # Emulated, the measuring of disks and containers would take most of the guest's time.
            "localStorageCapacityIsolation": False,
            "volumeStatsAggPeriod": "1h",
            "makeIPTablesUtilChains": False,
        }
        guest.write("/etc/kubelet.json", json.dumps(kubelet))
        guest.write("/etc/containerd/config.toml", _CONTAINERD.format(pause=images.pause))
        guest.write("/etc/cni/net.d/pods.conflist", json.dumps(_NETWORK))
        self._joining = f"--kubeconfig={plane.folder}/kubeconfig --hostname-override={_NAME}"
        options = f"{self._joining} --config=/etc/kubelet.json --node-ip={ADDRESS} --housekeeping-interval=10m"
        # By default, Go would spend much time on collecting garbage and on threads that look for work.
        guest.run("systemctl set-environment GOGC=400 GOMAXPROCS=1; systemctl start containerd")
        guest.run(f"systemd-run --unit kubelet /opt/kubelet {options}")
        wait_for_kubernetes(
            lambda: plane.admin.attempt(f"kubectl wait --for=condition=Ready node/{_NAME}").returncode == 0
        )
        plane.admin.run(f"kubectl taint node {_NAME} node.kubernetes.io/not-ready-")

    def add_volume(self, user: Shell, claim: str) -> str:
        """Provide a volume for the claim of this name, and return its folder in the guest."""
        name = f"{user.namespace}-{claim}"
        self.guest.run(f"mkdir /srv/{name}")
        anywhere = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}
        spec = {
            "accessModes": ["ReadWriteOnce"],
            "capacity": {"storage": "1Gi"},
            "claimRef": {"namespace": user.namespace, "name": claim},
            "local": {"path": f"/srv/{name}"},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [anywhere]}},
        }
        _create(user, "PersistentVolume", name, spec)
        return f"/srv/{name}"

    def add_claim(self, user: Shell, claim: str) -> str:
        """Like `add_volume`, and also create the claim."""
        folder = self.add_volume(user, claim)
        spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
        _create(user, "PersistentVolumeClaim", claim, spec)
        return folder

    def resolve(self, user: Shell, service: str) -> None:
        """Start kube-proxy and a name server, so that pods can connect to this Service by its name."""
        self.guest.copy(programs.kubernetes() / "kube-proxy", into="/opt")
        self.guest.run("modprobe nf_conntrack")
        self.guest.run(f"systemd-run --unit kube-proxy /opt/kube-proxy {self._joining} --conntrack-max-per-core=0")
        address = user.get(f"service {service}")["spec"]["clusterIP"]
        self.guest.run(f"systemd-run --unit names python3 /opt/name_server.py {ADDRESS} {service} {address}")

    def let_pods_reach(self, port: int) -> None:
        """Offer a port of the host's loopback at ADDRESS."""
        self.guest.forward_to_host(port)
        proxy = f"/usr/lib/systemd/systemd-socket-proxyd 127.0.0.1:{port}"
        self.guest.run(f"systemd-run --socket-property=ListenStream={ADDRESS}:{port} {proxy}")


def _create(user: Shell, kind: str, name: str, spec: dict) -> None:
    manifest = {"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, "spec": spec}
    user.run("kubectl create -f -", stdin=json.dumps(manifest))
