// A service address behaves alike wherever its server runs. Each case probes every combination of
// protocol, node, network and kind of address. m1 uses nftables, and m2 iptables.

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import t, { type Test } from "tap";
import { KubeCluster, kubeClusterUnavailable } from "./cluster.ts";

const image = "skein-test/python:1";
const program = [
  "python3",
  "-c",
  readFileSync(join(import.meta.dirname, "service-matrix.py"), "utf8"),
];
const nodes = [1, 2];
const protocols = ["tcp", "udp"];
const ports = { listening: 7000, closed: 7001 };
/** Differs from the pods' ports, with which it shares the host network. */
const composePort = 7002;

/** Each place has a client, a server pod and a Compose server. */
const places = nodes.flatMap((node) => [
  { name: `pod${node}`, node, hostNetwork: false },
  { name: `host${node}`, node, hostNetwork: true },
]);
type Place = (typeof places)[number];

function podSpec({ node, hostNetwork }: Place, container: object) {
  return {
    nodeName: `m${node}`,
    hostNetwork,
    terminationGracePeriodSeconds: 600,
    containers: [{ name: "main", image, ...container }],
  };
}

function service(name: string, spec: object) {
  const mapped = Object.entries(ports).flatMap(([state, targetPort], i) =>
    protocols.map((protocol) => ({
      name: `${state}-${protocol}`,
      protocol: protocol.toUpperCase(),
      port: 70 + i,
      targetPort,
    })),
  );
  return {
    apiVersion: "v1",
    kind: "Service",
    metadata: { name },
    spec: { type: "NodePort", ports: mapped, ...spec },
  };
}

function listManifests(place: Place): readonly object[] {
  const { name, hostNetwork } = place;
  const labels = { server: name, network: hostNetwork ? "host" : "pod" };
  const server = podSpec(place, {
    command: [...program, "serve", `${ports.listening}`],
    lifecycle: { preStop: { exec: { command: ["sh", "-c", "touch /stopping; sleep 600"] } } },
  });
  return [
    {
      apiVersion: "apps/v1",
      kind: "StatefulSet",
      metadata: { name },
      spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec: server } },
    },
    {
      apiVersion: "v1",
      kind: "Pod",
      metadata: { name: `client-${name}` },
      spec: podSpec(place, { command: ["sleep", "9999"] }),
    },
    service(name, { selector: labels }),
    service(`unready-${name}`, { selector: labels, publishNotReadyAddresses: true }),
  ];
}

function composeService({ name, node, hostNetwork }: Place) {
  const settings = {
    image,
    command: [...program, "serve", `${composePort}`],
    deploy: { placement: { constraints: [`node.hostname == m${node}`] } },
    ...(hostNetwork && { network_mode: "host" }),
  };
  return [`compose-${name}`, settings] as const;
}

type Path = {
  readonly server: Place;
  readonly via: string;
  readonly protocol: string;
  readonly address: string;
};

type ServiceSpec = {
  readonly clusterIP: string;
  readonly ports: readonly { name: string; port: number; nodePort: number }[];
};

const options = { skip: kubeClusterUnavailable() ?? false, timeout: 900_000 };

t.setTimeout(options.timeout);
t.test("service addresses", options, async (t) => {
  const cluster = await KubeCluster.start(t, 2);
  const { hosts, watch } = cluster;
  await hosts.signalDaemon(2, "SIGTERM");
  hosts.startDaemon(2, "--names", "iptables");
  await cluster.loadImage(image);
  await watch.until(
    "m2 uses iptables",
    60_000,
    async () =>
      /SKEIN-.*-DOORS/.test(hosts.exec(2, ["iptables-save"]).stdout) &&
      (await watch.seesAllReady(2)),
  );
  await cluster.apply(
    ...places.flatMap(listManifests),
    service("sticky", {
      selector: { network: "pod" },
      sessionAffinity: "ClientIP",
      sessionAffinityConfig: { clientIP: { timeoutSeconds: 2 } },
    }),
  );
  const file = join(cluster.directory, "compose.yaml");
  writeFileSync(file, JSON.stringify({ services: Object.fromEntries(places.map(composeService)) }));
  await cluster.skein("up", "-f", file, "-n", "default");
  await cluster.kubectl("wait --for=condition=Ready pod --all --timeout=180s");
  const services = new Map<string, ServiceSpec>();
  for (const { metadata, spec } of (await cluster.get("services")).items)
    services.set(metadata.name, spec);

  function listAddresses(name: string, portName: string) {
    const spec = services.get(name);
    const { port, nodePort } = spec?.ports.find((mapped) => mapped.name === portName) ?? {};
    return [
      { via: "cluster IP", address: `${spec?.clusterIP}:${port}` },
      ...nodes.map((node) => ({
        via: `node port of m${node}`,
        address: `${hosts.address(node)}:${nodePort}`,
      })),
    ];
  }

  const servicePaths = (state: keyof typeof ports, prefix = ""): readonly Path[] =>
    places.flatMap((server) =>
      protocols.flatMap((protocol) =>
        listAddresses(prefix + server.name, `${state}-${protocol}`).map((way) => ({
          ...way,
          server,
          protocol,
        })),
      ),
    );

  const composePaths = (port: number): readonly Path[] =>
    places.flatMap((server) => {
      const address = `${services.get(`compose-${server.name}`)?.clusterIP}:${port}`;
      return protocols.map((protocol) => ({ server, via: "Compose", protocol, address }));
    });

  const runIn = async (pod: string, ...args: readonly string[]) =>
    JSON.parse(await cluster.kubectl(`exec ${pod} --`, ...program, ...args));

  /** Probes each path from each client. Repeats, since a change takes a moment to reach all nodes. */
  async function expectOpen(
    t: Test,
    paths: readonly Path[],
    isOpen: (path: Path, client: Place) => boolean,
  ) {
    const targets = paths.map(({ protocol, address }) => `${protocol}:${address}`);
    const listFaults = async (client: Place) => {
      const outcomes = await runIn(`client-${client.name}`, "probe", ...targets);
      return paths.flatMap((path, i) => {
        const closed = path.protocol === "tcp" ? "refused" : "unanswered";
        if (outcomes[i] === (isOpen(path, client) ? "answered" : closed)) return [];
        return `${client.name} to ${path.server.name}, ${path.protocol}, ${path.via}: ${outcomes[i]}`;
      });
    };
    const probeAll = async () => (await Promise.all(places.map(listFaults))).flat();
    let faults = await probeAll();
    for (let retry = 0; retry < 5 && faults.length > 0; retry += 1)
      faults = await sleep(1_000).then(probeAll);
    t.strictSame(faults, [], `${paths.length * places.length} combinations`);
  }

  await t.test("a listening port answers", options, async (t) => {
    await expectOpen(t, [...servicePaths("listening"), ...composePaths(composePort)], () => true);
  });

  await t.test("a closed port is refused, and its node port stays bound", options, async (t) => {
    await expectOpen(t, [...servicePaths("closed"), ...composePaths(ports.closed)], () => false);
    const nodePort = services
      .get("pod1")
      ?.ports.find(({ name }) => name === "closed-tcp")?.nodePort;
    const bind = `net.createServer().listen(${nodePort}, process.exit)`;
    for (const node of nodes)
      t.match((await hosts.execAsync(node, [process.execPath, "-e", bind])).stderr, "EADDRINUSE");
  });

  await t.test("a port that is opened late answers", options, async (t) => {
    for (const { name } of places) await cluster.sh(`${name}-0`, "kill -USR1 1");
    await expectOpen(t, servicePaths("closed"), () => true);
  });

  await t.test("affinity holds, and expires after a pause", options, async (t) => {
    const checks = listAddresses("sticky", "listening-tcp").map(async ({ via, address }) => {
      const sessions: string[][] = await runIn("client-pod1", "affinity", ...address.split(":"));
      t.strictSame(
        sessions.filter((servers) => servers.length !== 1),
        [],
        via,
      );
      t.strictNotSame(sessions.at(-1), sessions[0], via);
    });
    await Promise.all(checks);
  });

  await t.test("a denied port is refused, and raises an event", options, async (t) => {
    const deny = (direction: string) =>
      cluster.apply({
        apiVersion: "networking.k8s.io/v1",
        kind: "NetworkPolicy",
        metadata: { name: "deny" },
        spec: { podSelector: {}, policyTypes: [direction] },
      });
    await deny("Egress");
    const clusterIps = servicePaths("listening").filter(({ via }) => via === "cluster IP");
    // Only TCP goes to the Compose servers, so the kernel alone can have counted those refusals.
    const compose = composePaths(composePort).filter(({ protocol }) => protocol === "tcp");
    await expectOpen(t, compose, (_, client) => client.hostNetwork);
    await watch.until("the refusals are events", 90_000, async () =>
      /compose-pod2: no NetworkPolicy/.test(await cluster.skein("events")),
    );
    await expectOpen(t, clusterIps, (_, client) => client.hostNetwork);
    await deny("Ingress");
    await expectOpen(t, servicePaths("listening"), ({ server, via }, client) => {
      const isFromOwnNode = client.hostNetwork && client.node === server.node;
      return server.hostNetwork || (isFromOwnNode && via === "cluster IP");
    });
  });

  await t.test("deleting the policy opens every port again", options, async (t) => {
    await cluster.kubectl("delete networkpolicy deny");
    await expectOpen(t, servicePaths("listening"), () => true);
  });

  await t.test(
    "a terminating pod answers only with publishNotReadyAddresses",
    options,
    async (t) => {
      await cluster.kubectl("delete pod -l server --wait=false");
      for (const { name } of places)
        await cluster.sh(`${name}-0`, "until [ -e /stopping ]; do sleep 0.2; done");
      await expectOpen(t, servicePaths("listening"), () => false);
      await expectOpen(t, servicePaths("listening", "unready-"), () => true);
    },
  );
});
