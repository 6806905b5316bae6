// Services, cluster DNS and node ports, with real pods on two Docker nodes.

import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { collect } from "../test-hosts.ts";
import { KubeCluster, kubeClusterUnavailable } from "./cluster.ts";

const timeout = 300_000;
t.setTimeout(timeout);

const zone = "default.svc.cluster.local";

/** Serves its name and version, and the client's address. */
const server = `
  mkdir -p /www/cgi-bin
  printf '#!/bin/sh\\necho; echo $REMOTE_ADDR' > /www/cgi-bin/peer
  busybox chmod +x /www/cgi-bin/peer
  echo "$(hostname) $VERSION" > /www/index.html
  trap "exit 0" TERM
  httpd -f -p 0.0.0.0:8081 -h /www &
  httpd -f -p 0.0.0.0:8080 -h /www & wait`;

function workload(kind: string, name: string, readyPath: string, more: object = {}) {
  const container = {
    name: "main",
    image: "skein-test/web:1",
    command: ["sh", "-c", server],
    ports: [{ name: "http", containerPort: 8080 }],
    readinessProbe: {
      httpGet: { path: readyPath, port: "http" },
      periodSeconds: 1,
      timeoutSeconds: 5,
    },
  };
  const labels = { app: name };
  const template = { metadata: { labels }, spec: { containers: [container] } };
  return {
    apiVersion: "apps/v1",
    kind,
    metadata: { name },
    spec: { replicas: 2, selector: { matchLabels: labels }, template, ...more },
  };
}

function service(name: string, spec: object) {
  return { apiVersion: "v1", kind: "Service", metadata: { name }, spec };
}

const http = { name: "http", port: 80, targetPort: "http" };
const manifests = [
  workload("Deployment", "server", "/"),
  workload("StatefulSet", "db", "/never", {
    serviceName: "peers",
    podManagementPolicy: "Parallel",
  }),
  service("web", {
    type: "LoadBalancer",
    selector: { app: "server" },
    ports: [
      { ...http, nodePort: 30_080 },
      { name: "undeclared", port: 81, targetPort: 8081, nodePort: 30_081 },
      { name: "echo", protocol: "UDP", port: 54, targetPort: 5353, nodePort: 30_054 },
    ],
  }),
  service("sticky", { selector: { app: "server" }, ports: [http], sessionAffinity: "ClientIP" }),
  service("db", { selector: { app: "db" }, ports: [http] }),
  service("peers", {
    selector: { app: "db" },
    ports: [http],
    clusterIP: "None",
    publishNotReadyAddresses: true,
  }),
  service("alias", { type: "ExternalName", externalName: `web.${zone}` }),
];

await t.test("Services", { skip: kubeClusterUnavailable() ?? false, timeout }, async (t) => {
  const cluster = await KubeCluster.start(t, 2);
  const { hosts, watch } = cluster;
  const targets = [1, 2].flatMap((node) =>
    [80, 30_080, 30_081].map((port) => ({ host: hosts.address(node), port })),
  );
  /** Returns the distinct responses to eight requests. */
  async function fetchFrom(pod: string, url: string): Promise<string> {
    const script = `for i in 1 2 3 4 5 6 7 8; do busybox timeout 5 wget -qO- http://${url} || echo failed; done`;
    const output = await cluster.sh(pod, script).catch(String);
    return [...new Set(output.split("\n"))].sort().join();
  }
  const bothServers = /^server-\S+ 1,server-\S+ 1$/;
  await cluster.apply(...manifests);
  await cluster.kubectl("rollout status deployment/server --timeout=90s");
  for (const pod of ["db-0", "db-1"])
    await watch.until(
      `${pod} reaches all pods`,
      60_000,
      async () =>
        bothServers.test(await fetchFrom(pod, "web")) &&
        (await fetchFrom(pod, "db-1.peers:8080")) === "db-1 1",
    );

  await t.test("a cluster IP maps its ports to the ready pods", { timeout }, async (t) => {
    const { items } = await cluster.get("pods -l app=server");
    t.not(items[0].spec.nodeName, items[1].spec.nodeName);
    for (const url of ["web.default:81", `web.${zone}`, "alias"])
      t.match(await fetchFrom("db-0", url), bothServers, url);
    t.match(await fetchFrom("deployment/server", "web"), bothServers, "a pod reaches itself");
    t.match(await fetchFrom("db-0", "sticky"), /^server-\S+ 1$/);
    for (const url of ["db", "web:8080", `server.${zone}:8080`])
      t.equal(await fetchFrom("db-0", url), "failed", url);
    t.match(await cluster.skein("why", "default/db", "--to", "web:80"), "listens on 80/tcp");
  });

  await t.test(
    "unready pods find each other, and see each other's podIP",
    { timeout },
    async (t) => {
      const { podIP } = (await cluster.get("pod db-0")).status;
      for (const host of ["db-1.peers:8080", "web"])
        t.equal(await fetchFrom("db-0", `${host}/cgi-bin/peer`), podIP, host);
      const lookUp = (words: string) =>
        cluster.sh("db-1", `busybox nslookup ${words} kube-dns.kube-system`);
      t.match(await lookUp(`-type=srv _http._tcp.peers.${zone}`), `8080 db-0.peers.${zone}`);
      t.match(await lookUp(podIP), `db-0.peers.${zone}`);
    },
  );

  await t.test("UDP reaches both pods, also through a node port", { timeout }, async (t) => {
    /** The image has no UDP programs, so the script runs in the pod's network namespace. */
    function runIn({ spec, status }: Awaited<ReturnType<typeof cluster.get>>, script: string) {
      const node = Number(spec.nodeName.slice(1));
      const id = status.containerStatuses[0].containerID.replace(/^.*\//, "");
      const pid = hosts.docker(node, "inspect", "-f", "{{.State.Pid}}", id).stdout.trim();
      return hosts.open(node, ["nsenter", "-n", "-t", pid, process.execPath, "-e", script]);
    }
    for (const pod of (await cluster.get("pods -l app=server")).items) {
      const child = runIn(
        pod,
        `const socket = dgram.createSocket("udp4", (_, from) => socket.send("${pod.spec.nodeName}", from.port, from.address));
        socket.bind(5353, () => console.log("bound"));
        process.stdin.resume().on("end", () => socket.close());`,
      );
      t.teardown(() => void child.stdin.end());
      await once(child.stdout, "data");
    }
    const client = await cluster.get("pod db-0");
    const { clusterIP } = (await cluster.get("service web")).spec;
    for (const [address, port] of [
      [clusterIP, 54],
      [hosts.address(2), 30_054],
    ]) {
      const script = `const socket = dgram.createSocket("udp4", (reply) => socket.close(() => console.log(String(reply))));
        socket.connect(${port}, "${address}", () => socket.send("?"));
        setTimeout(() => socket.close(), 2000).unref();`;
      const replies = new Set<string>();
      await watch.until(`both pods reply at ${address}`, 30_000, async () => {
        replies.add((await collect(runIn(client, script))).stdout.trim());
        return replies.has("m1") && replies.has("m2");
      });
      t.equal(replies.size, 2, "no datagram is lost");
    }
  });

  await t.test("an init container connects, and is reachable", { timeout }, async (t) => {
    const image = "skein-test/web:1";
    const command = ["sh", "-c", "wget -qO /www/index.html http://web && httpd -f -p 80 -h /www"];
    await cluster.apply({
      apiVersion: "v1",
      kind: "Pod",
      metadata: { name: "early" },
      spec: {
        initContainers: [{ name: "init", image, command }],
        containers: [{ name: "main", image }],
      },
    });
    for (const pod of ["db-0", "db-1"])
      await watch.until(`${pod} reaches it`, 60_000, async () => {
        const { podIP } = (await cluster.get("pod early")).status;
        return podIP !== undefined && /^server-\S+ 1$/.test(await fetchFrom(pod, podIP));
      });
    t.equal((await cluster.get("pod early")).status.initContainerStatuses[0].restartCount, 0);
  });

  await t.test("only the Compose services of their namespace meet pods", { timeout }, async (t) => {
    const file = join(cluster.directory, "compose.yaml");
    writeFileSync(file, "services: { native: { image: skein-test/web:2 } }");
    for (const namespace of ["default", "apart"])
      await cluster.skein("up", "-f", file, "-n", namespace);
    t.match(await fetchFrom("deployment/native", "web"), bothServers);
    t.match(await fetchFrom("db-0", "native"), /^\S+ 2$/);
    const addressOf = async (words: string) =>
      (await cluster.get(`service ${words}`)).spec.clusterIP;
    t.equal(await fetchFrom("deployment/native -n apart", await addressOf("web")), "failed");
    t.equal(await fetchFrom("db-0", await addressOf("native -n apart")), "failed");
  });

  await t.test(
    "a rolling update fails no request, from inside or outside",
    { timeout },
    async (t) => {
      const load = hosts.startLoad({ targets, intervalMs: 20, keepAlive: true });
      await load.started;
      const inside = cluster.sh(
        "db-0",
        "until [ -e /done ]; do wget -qO- http://web 2>&1; sleep 0.02; done",
      );
      await cluster.kubectl("set image deployment/server main=skein-test/web:2");
      await cluster.kubectl("rollout status deployment/server --timeout=120s");
      await watch.until(
        "the old pods are gone",
        60_000,
        async () => (await cluster.get("pods -l app=server")).items.length === 2,
      );
      await cluster.sh("db-0", "echo > /done");
      const versions = (await inside).split("\n").map((line) => line.replace(/^server-\S+ /, ""));
      t.strictSame([...new Set(versions)], ["1", "2"]);
      t.strictSame(
        (await load.stop()).filter(({ status }) => status !== 200),
        [],
      );
    },
  );
});
