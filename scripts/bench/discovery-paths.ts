// Sets up the network paths that the discovery benchmark compares: Skein, haproxy and plain
// routing.

import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { nodeId } from "../../src/lib/index.ts";
import { makeAuthority } from "../../test/proxy/fixtures/certificates.ts";
import {
  type ClusterTestbed,
  findProcessOn,
  image,
  importLoad,
  runOn,
  startCluster,
} from "./cluster-testbed.ts";
import { moveToCore, onCore } from "./processes.ts";

/** A path from a client container on host 1 to a server container. */
export type Path = {
  readonly name: string;
  readonly client: string;
  readonly host: string;
  readonly port: number;
  /** The pids of the proxies on the path. */
  readonly proxies: readonly number[];
};

/** "Near" is on the same host, "far" on the other. */
export type Paths = Readonly<
  Record<"oursNear" | "plainNear" | "oursFar" | "plainFar" | "haproxy" | "haproxy12", Path>
>;

const loadPort = 7000;
/** The port of each haproxy pair, by TLS version. */
const pairPorts = { "1.3": 7013, "1.2": 7012 } as const;
const command = ["/load", "serve", `${loadPort}`, "16"];
/** The host of each container. */
const hostByRole = { client: 1, near: 1, far: 2 } as const;
type Role = keyof typeof hostByRole;

/** Each test host gets its own core, since real hosts share none. */
function coreOf(host: number): number {
  return host - 1;
}

export async function setUpPaths(testbed: ClusterTestbed): Promise<Paths> {
  await importLoad(testbed, [1, 2]);
  const ours = await startSkein(testbed);
  const client = await startPlain(testbed, "client");
  const near = await startPlain(testbed, "near");
  const far = await startPlain(testbed, "far");
  await route(testbed, { host: 1, to: far.address, by: 2 });
  await route(testbed, { host: 2, to: client.address, by: 1 });
  const pair = async (name: string, version: keyof typeof pairPorts): Promise<Path> => ({
    name,
    client: client.id,
    host: testbed.hosts.address(1),
    port: pairPorts[version],
    proxies: await startHaproxies(testbed, version, far.address),
  });
  const plain = { name: "plain routing", client: client.id, port: loadPort, proxies: [] };
  return {
    oursNear: { ...ours, host: "near" },
    plainNear: { ...plain, host: near.address },
    oursFar: { ...ours, host: "far" },
    plainFar: { ...plain, host: far.address },
    haproxy: await pair("haproxy", "1.3"),
    haproxy12: await pair("haproxy, TLS 1.2", "1.2"),
  };
}

/** Starts daemons with default settings, and three services that declare no port. */
async function startSkein(testbed: ClusterTestbed): Promise<Omit<Path, "host">> {
  const { skein, directory } = testbed;
  await startCluster(testbed, [[], []]);
  const services = Object.entries(hostByRole).map(([role, host]) => {
    const placement = { constraints: [`node.hostname == m${host}`] };
    return [role, { image, command, labels: { role }, deploy: { placement } }];
  });
  const file = join(directory, "compose.yaml");
  await writeFile(file, JSON.stringify({ name: "bench", services: Object.fromEntries(services) }));
  await runOn(testbed, 1, skein, "up", "-f", file);
  const find = async (role: Role) =>
    pin(
      testbed,
      role,
      await runOn(testbed, hostByRole[role], "docker", "ps", "-qf", `label=role=${role}`),
    );
  const [client] = await Promise.all([find("client"), find("near"), find("far")]);
  const proxies: number[] = [];
  for (const host of [1, 2]) {
    const pid = await findProcessOn(testbed, host, "proxy");
    moveToCore(coreOf(host), pid);
    proxies.push(pid);
  }
  return { name: "ours", client: client.id, port: loadPort, proxies };
}

/** Starts a container outside the cluster. */
async function startPlain(testbed: ClusterTestbed, role: Role) {
  return await pin(
    testbed,
    role,
    await runOn(testbed, hostByRole[role], "docker", "run", "-d", image, ...command),
  );
}

async function pin(testbed: ClusterTestbed, role: Role, id: string) {
  const docker = (...args: readonly string[]) =>
    runOn(testbed, hostByRole[role], "docker", ...args, id);
  await docker("update", `--cpuset-cpus=${coreOf(hostByRole[role])}`);
  const format = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}";
  return { id, address: await docker("inspect", "--format", format) };
}

/** Adds a route without encryption or NAT. */
async function route(
  testbed: ClusterTestbed,
  { host, to, by }: { readonly host: number; readonly to: string; readonly by: number },
): Promise<void> {
  const script = `ip route add ${to} via ${testbed.hosts.address(by)}
iptables -I FORWARD -s ${to} -j ACCEPT
iptables -t nat -I POSTROUTING -d ${to} -j ACCEPT`;
  await runOn(testbed, host, "sh", "-ec", script);
}

/** Uses Skein's key type and cipher, without logging. haproxy resumes sessions by default. */
async function startHaproxies(
  testbed: ClusterTestbed,
  version: keyof typeof pairPorts,
  server: string,
): Promise<readonly number[]> {
  const { directory, hosts } = testbed;
  const { key, cert, ca } = await (await makeAuthority()).issue(nodeId("haproxy"));
  const [own, trusted] = [join(directory, "own.pem"), join(directory, "ca.pem")];
  await writeFile(own, `${cert}\n${key}`);
  await writeFile(trusted, ca);
  const port = pairPorts[version];
  const between = [
    `${hosts.address(2)}:${port} ssl crt ${own} ca-file ${trusted} verify required`,
    `ssl-min-ver TLSv${version} ssl-max-ver TLSv${version}`,
    "ciphersuites TLS_AES_128_GCM_SHA256 ciphers ECDHE-ECDSA-AES128-GCM-SHA256",
  ].join(" ");
  const start = async (host: number, from: string, to: string) => {
    const file = join(directory, `haproxy-${port}.cfg`);
    const settings = `global
  maxconn 1000
defaults
  mode tcp
  timeout connect 5s
  timeout client 1m
  timeout server 1m
listen calls
  bind ${from}
  server next ${to}
`;
    await writeFile(file, settings);
    await runOn(testbed, host, ...onCore(coreOf(host), ["haproxy", "-D", "-f", file]));
    return await findProcessOn(testbed, host, file);
  };
  return [
    await start(1, `${hosts.address(1)}:${port}`, between),
    await start(2, between, `${server}:${loadPort}`),
  ];
}
