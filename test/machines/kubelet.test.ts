import { afterAll, expect, test } from "bun:test";
import { condaPrograms } from "../e2e/outside/programs.ts";
import { cleanUp } from "../e2e/processes.ts";
import { Guest } from "./guest.ts";
import { packImages } from "./images.ts";

afterAll(cleanUp);

const keys = "/etc/kubernetes/pki";
const etcdctl = `etcdctl --endpoints https://10.9.0.1:2379 --cacert ${keys}/etcd/ca.crt \\
  --cert ${keys}/apiserver-etcd-client.crt --key ${keys}/apiserver-etcd-client.key`;
const untilReady = (restarts) =>
  `until grep -q '"ready":true,"restartCount":${restarts}' <(curl -s 127.0.0.1:10255/pods); do sleep 2; done`;

test("kubeadm's static pod becomes Ready under a kubelet, and keeps its keys through a crash", async () => {
  const programs = await condaPrograms("kubernetes-server=1.34", "kubernetes-client=1.34");
  const images = await packImages({
    "registry.example.org/etcd:3.7.0-kvraft": ["kvraft"],
    "registry.example.org/pause:1": ["busybox", "sleep", "86400"],
  });
  await using guest = await Guest.start({
    files: [images, `${programs}/kubeadm`, `${programs}/kubelet`, `${import.meta.dir}/node`],
  });
  // kubeadm wants an address with a default route. A dummy device drops all packets.
  await guest.run(`ip link add node up type dummy; ip address add 10.9.0.1/24 dev node; ip route add default dev node
    cp /opt/node/containerd.toml /etc/containerd/config.toml
    systemctl start containerd
    ctr -n k8s.io images import /opt/images.tar
    for phase in 'certs all' 'etcd local'; do kubeadm init phase $phase --config /opt/node/kubeadm.yml; done
    systemd-run -q -u kubelet /opt/kubelet --config /opt/node/kubelet.yml
    ${untilReady(0)}`);
  expect(await guest.run(`${etcdctl} put a 1`)).toBe("OK");
  await guest.run(`kill -KILL $(pgrep -x etcd); ${untilReady(1)}`);
  expect(await guest.run(`${etcdctl} get a; stat -c %F /srv/etcd/member/snap/db`)).toBe("a\n1\ndirectory");
});
