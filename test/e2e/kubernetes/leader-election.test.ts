// Leader election with client-go. The candidates are kube-controller-managers without controllers,
// which only hold the election, and exit when they lose their Lease.

import { execFileSync } from "node:child_process";
import t from "tap";
import { KubeCluster, kubeClusterUnavailable } from "./cluster.ts";
import { findKubeTool } from "./tools.ts";

const skip = kubeClusterUnavailable("kube-controller-manager") ?? false;
const timeoutMs = 120_000;
/** The program needs no library, but the dynamic loader, which the image lacks. */
const loader = /\/\S*ld-linux\S*/.exec(
  execFileSync("ldd", [process.execPath], { encoding: "utf8" }),
)?.[0];

const candidates = `
apiVersion: apps/v1
kind: DaemonSet
metadata: { name: candidate }
spec:
  selector: { matchLabels: { app: candidate } }
  template:
    metadata: { labels: { app: candidate } }
    spec:
      containers:
        - name: candidate
          image: skein-test/web:1
          imagePullPolicy: Never
          command:
            - /elect
            - --controllers=-ttl
            - --secure-port=0
            - --leader-elect-resource-namespace=default
            - --leader-elect-resource-name=leader
            - --leader-elect-lease-duration=30s
            - --leader-elect-renew-deadline=20s
          volumeMounts:
            - { name: program, mountPath: /elect, readOnly: true }
            - { name: loader, mountPath: "${loader}", readOnly: true }
      volumes:
        - name: loader
          hostPath: { path: "${loader}" }
        - name: program
          hostPath: { path: "${findKubeTool("kube-controller-manager")}" }`;

type Pod = {
  readonly metadata: { readonly name: string };
  readonly spec: { readonly nodeName: string };
};

t.test("client-go elects one leader among three pods", { skip, timeout: 900_000 }, async (t) => {
  const cluster = await KubeCluster.start(t, 3);
  const { hosts, watch } = cluster;
  const nodes = cluster.targets;
  await cluster.apply(candidates);
  await cluster
    .kubectl("rollout status daemonset/candidate --timeout 150s")
    .catch(async (cause) => {
      throw new Error(await cluster.kubectl("describe pods"), { cause });
    });
  const pods: readonly Pod[] = (await cluster.get("pods")).items;

  const hasAlert = async () =>
    (await hosts.skein(1, "status", "--json")).stdout.includes("pod_api_refused");
  const readLease = async () => (await cluster.get("leases")).items[0]?.spec ?? {};
  const findHolder = async () => {
    const { holderIdentity = "" } = await readLease();
    const pod = pods.find(({ metadata }) => holderIdentity.startsWith(`${metadata.name}_`));
    return Number(pod?.spec.nodeName.slice(1) ?? 0);
  };
  const awaitRenewals = async () => {
    const times = new Set<string>();
    await watch.until(
      "the Lease is renewed",
      timeoutMs,
      async () => times.add((await readLease()).renewTime).size > 3,
    );
  };
  /** The nodes whose running candidate believes that it leads, according to their engines. */
  const listLeaders = () =>
    nodes.filter((node) => {
      const id = hosts
        .docker(node, "ps", "-q", "-f", "label=skein.container=candidate")
        .stdout.trim();
      return (
        id !== "" && /successfully acquired lease/i.test(hosts.docker(node, "logs", id).stderr)
      );
    });

  await watch.until("candidates without a role raise an alert", timeoutMs, hasAlert);
  await cluster.kubectl("create role elect --resource leases --verb get,create,update");
  await cluster.kubectl("create rolebinding elect --role elect --serviceaccount default:default");
  await awaitRenewals();
  t.strictSame(listLeaders(), [await findHolder()], "one candidate leads");
  await watch.until("the alert ends", timeoutMs, async () => !(await hasAlert()));
  const records = (await cluster.skein("audit")).split("\n").filter((line) => /lease/i.test(line));
  t.equal(records.length, 1, "the audit log has the acquisition, and no renewal");
  t.match(records[0], /pod\/candidate-\w+ \(system:serviceaccount:default:default\)/);

  async function cutOff(node: number): Promise<void> {
    const holder = await findHolder();
    cluster.targets = nodes.filter((other) => other !== node);
    const [witness = 0] = cluster.targets;
    hosts.cut(node);
    await watch.until("the majority has a Raft leader", timeoutMs, async () =>
      cluster.targets.includes(await watch.leader(witness)),
    );
    if (node === holder) {
      await watch.until(
        "the Lease passes on",
        timeoutMs,
        async () => (await findHolder()) !== holder,
      );
      t.notOk(listLeaders().includes(holder), "the former holder has given up by then");
    }
    await awaitRenewals();
    const expected = node === holder ? await findHolder() : holder;
    t.strictSame(
      listLeaders(),
      [expected],
      `m${holder} held the Lease, m${node} is cut off, and only m${expected} leads`,
    );
    hosts.heal(node);
    await watch.until(
      "the node is back",
      timeoutMs,
      async () => (await watch.seesAllReady(node)) && (await watch.leader(node)) > 0,
    );
    cluster.targets = nodes;
    await awaitRenewals();
    t.strictSame(listLeaders(), [expected], "the node's return changes nothing");
  }

  const raftLeader = await watch.leader(1);
  const wasHolder = raftLeader === (await findHolder());
  await cutOff(raftLeader);
  await cutOff(wasHolder ? await watch.leader(1) : await findHolder());
});
