// Network policies on real kernels: m1 uses nftables, and m2 iptables.

import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import t, { type Test } from "tap";
import { neighbour } from "../test-hosts.ts";
import { KubeCluster, kubeClusterUnavailable, outputOf } from "./cluster.ts";

const probe = [process.execPath, join(import.meta.dirname, "policy-probe.mjs")];
const nodes = [1, 2];

function pod(role: string, node: number, fields: object = {}) {
  const ports = [{ name: "api", containerPort: 7000 }];
  return {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name: `${role}${node}`, labels: { role, node: `m${node}` } },
    spec: {
      nodeName: `m${node}`,
      terminationGracePeriodSeconds: 300,
      containers: [{ name: "main", image: "skein-test/web:1", ports, ...fields }],
    },
  };
}

function service(node: number) {
  const ports = ["TCP", "UDP"].map((protocol) => ({
    name: protocol.toLowerCase(),
    protocol,
    port: 70,
    targetPort: 7000,
    nodePort: 30_000 + node,
  }));
  return {
    apiVersion: "v1",
    kind: "Service",
    metadata: { name: `server${node}` },
    spec: { type: "NodePort", selector: { role: "server", node: `m${node}` }, ports },
  };
}

const select = (role: string) => ({ podSelector: { matchLabels: { role } } });

function policy(role: string, spec: object) {
  return {
    apiVersion: "networking.k8s.io/v1",
    kind: "NetworkPolicy",
    metadata: { name: role },
    spec: { ...select(role), ...spec },
  };
}

type Place = { readonly node: number; readonly enter: readonly string[] };
type Pod = Place & { readonly name: string; readonly podIp: string; readonly bridgeIp: string };
type Server = Pod & { readonly clusterIp: string };
/** Whether each `PROTOCOL:HOST:PORT` answers. */
type Reach = Record<string, boolean>;

async function locate(cluster: KubeCluster, role: string, node: number): Promise<Pod> {
  const name = `${role}${node}`;
  const { podIP } = (await cluster.get(`pod ${name}`)).status;
  const ids = cluster.hosts.docker(node, "ps", "-q").stdout.trim().split("\n");
  const format =
    "{{.Config.Hostname}} {{.State.Pid}} {{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}";
  const listed = cluster.hosts.docker(node, "inspect", "-f", format, ...ids).stdout;
  const [, pid = "", bridgeIp = ""] = new RegExp(`^${name} (\\d+) (\\S+)`, "m").exec(listed) ?? [];
  return { name, node, podIp: podIP, bridgeIp, enter: ["nsenter", "-t", pid, "-n"] };
}

function both(targets: readonly string[], isOpen: boolean): Reach {
  return Object.fromEntries(
    targets.flatMap((each) => ["tcp", "udp"].map((protocol) => [`${protocol}:${each}`, isOpen])),
  );
}

/** Every way from a pod to the ports 7000 and 7100 of the servers. */
function ways(from: Place, servers: readonly Server[], main: boolean, other: boolean): Reach {
  const direct = servers.flatMap(({ node, podIp, bridgeIp }) =>
    node === from.node ? [podIp, bridgeIp] : podIp,
  );
  return {
    ...both(
      [...servers.map(({ clusterIp }) => `${clusterIp}:70`), ...direct.map((ip) => `${ip}:7000`)],
      main,
    ),
    ...both(
      direct.map((ip) => `${ip}:7100`),
      other,
    ),
  };
}

/** Repeats until the result is as expected, since rules take a moment to reach all nodes. */
async function expectReach(
  t: Test,
  { hosts }: KubeCluster,
  sources: readonly Place[],
  expect: (from: Place) => Reach,
) {
  const measure = async (from: Place): Promise<Reach> => {
    const targets = Object.keys(expect(from));
    const argv = [...from.enter, ...probe, "probe", ...targets];
    const results = JSON.parse(outputOf(argv, await hosts.execAsync(from.node, argv)));
    return Object.fromEntries(targets.map((target, i) => [target, results[i]]));
  };
  const expected = sources.map(expect);
  let actual: Reach[] = [];
  for (let attempt = 0; attempt < 8 && !isDeepStrictEqual(actual, expected); attempt++)
    actual = await Promise.all(sources.map(measure));
  t.strictSame(actual, expected);
}

const options = { skip: kubeClusterUnavailable() ?? false, timeout: 600_000 };

t.setTimeout(options.timeout);
t.test("network policies", options, async (t) => {
  const cluster = await KubeCluster.start(t, 2);
  const { hosts, watch } = cluster;
  await hosts.signalDaemon(2, "SIGTERM");
  hosts.startDaemon(2, "--names", "iptables");
  await watch.until(
    "m2 uses iptables",
    60_000,
    async () =>
      /SKEIN-.*-DOORS/.test(hosts.exec(2, ["iptables-save"]).stdout) &&
      (await watch.seesAllReady(2)),
  );
  // As process 1, `sleep` ignores SIGTERM, so these pods terminate slowly.
  const slow = { command: ["sleep", "9999"] };
  const probed = {
    readinessProbe: { httpGet: { port: 80 }, periodSeconds: 1, timeoutSeconds: 10 },
  };
  await cluster.apply(
    ...nodes.flatMap((node) => [
      service(node),
      pod("server", node),
      pod("friend", node, slow),
      pod("other", node),
    ]),
  );
  await cluster.kubectl("wait --for=condition=Ready pod --all --timeout=120s");
  const find = (role: string) => Promise.all(nodes.map((node) => locate(cluster, role, node)));
  const [friends, others] = [await find("friend"), await find("other")];
  const servers = await Promise.all(
    (await find("server")).map(async (each) => ({
      ...each,
      clusterIp: (await cluster.get(`service ${each.name}`)).spec.clusterIP,
    })),
  );
  const outside = { node: neighbour.number, enter: [] };
  const excepted = hosts.address(253);
  hosts.exec(outside.node, ["ip", "address", "add", `${excepted}/24`, "dev", "lan"]);
  for (const { node, enter } of [
    ...servers,
    outside,
    ...nodes.map((node) => ({ node, enter: [] })),
  ]) {
    const server = hosts.open(node, [...enter, ...probe, "serve", "7000", "7100"]);
    t.teardown(() => void server.kill());
  }
  const nodePorts = nodes.flatMap((node) =>
    nodes.map((each) => `${hosts.address(node)}:${30_000 + each}`),
  );
  const external = ({ node }: Place, isOpen: boolean): Reach => ({
    ...both([`${neighbour.address}:7000`], true),
    ...both([`${neighbour.address}:7100`], isOpen),
    [`tcp:${excepted}:7000`]: isOpen,
    [`tcp:${hosts.address(node)}:7000`]: isOpen,
  });
  const ports = [{ port: "api" }, { protocol: "UDP", port: 6990, endPort: 7010 }];
  const timeout = 120_000;

  await t.test("without a policy, every way is open", { timeout }, async (t) => {
    await expectReach(t, cluster, [...friends, ...others], (from) => ({
      ...ways(from, servers, true, true),
      ...external(from, true),
    }));
    await expectReach(t, cluster, [outside], () => both(nodePorts, true));
  });

  await t.test(
    "ingress admits the selected pods on the listed ports, and closes node ports",
    { timeout },
    async (t) => {
      await cluster.apply(
        policy("server", {
          policyTypes: ["Ingress", "Egress"],
          ingress: [{ from: [select("friend")], ports }],
        }),
      );
      await expectReach(t, cluster, [...friends, ...others], (from) =>
        ways(
          from,
          servers,
          friends.some((each) => each === from),
          false,
        ),
      );
      await expectReach(t, cluster, [outside], () => both(nodePorts, false));
      for (const { name, clusterIp } of servers)
        t.match(
          await cluster.sh(name, `busybox nslookup -type=a ${name}.default.svc.cluster.local`),
          clusterIp,
          "DNS passes",
        );
    },
  );

  await t.test("nftables filters a bridge that bypasses the IP rules", { timeout }, async (t) => {
    t.equal(
      hosts.exec(1, ["sh", "-c", "echo 0 > /proc/sys/net/bridge/bridge-nf-call-iptables"]).status,
      0,
    );
    const local = [...friends, ...others].filter(({ node }) => node === 1);
    await expectReach(t, cluster, local, (from) => ways(from, servers, from === friends[0], false));
  });

  const limited = (from: Place) => ({
    ...ways(from, servers, true, false),
    ...external(from, false),
  });
  await t.test(
    "egress reaches the selected pods, and blocks without their exceptions",
    { timeout },
    async (t) => {
      await cluster.kubectl("delete networkpolicy server");
      const ipBlock = { cidr: `${hosts.address(128)}/25`, except: [`${excepted}/32`] };
      const egress = [
        { to: [select("server")], ports },
        { to: [{ ipBlock }], ports: [{ port: 7000 }, { port: 7000, protocol: "UDP" }] },
      ];
      await cluster.apply(policy("friend", { egress }));
      await expectReach(t, cluster, friends, limited);
      await expectReach(t, cluster, [outside], () => both(nodePorts, true));
    },
  );

  await t.test("a policy holds while its pod terminates", { timeout }, async (t) => {
    await cluster.kubectl("delete pod -l role=friend --wait=false");
    await expectReach(t, cluster, friends, limited);
  });

  await t.test("a policy holds from a pod's first packet", { timeout }, async (t) => {
    const attempt = (port: number) =>
      `echo ${port}=$(busybox nc -w 3 ${neighbour.address} ${port} 2>/dev/null)`;
    const command = [
      "sh",
      "-c",
      `${attempt(7100)}; ${attempt(7000)}; echo ok > /www/index.html; exec httpd -f -h /www`,
    ];
    await cluster.apply(
      policy("new", { egress: [{ ports: [{ port: 7000 }] }] }),
      ...nodes.map((node) => pod("new", node, { command, ...probed })),
    );
    for (const node of nodes) {
      const read = async () => (await cluster.tryKubectl(["logs", `new${node}`])).stdout;
      await watch.until("the pod has tried both ports", 60_000, async () =>
        (await read()).includes("7000="),
      );
      t.equal(await read(), "7100=\n7000=open\n");
    }
    await t.resolves(cluster.kubectl("wait --for=condition=Ready pod -l role=new"), "probes pass");
  });
});
