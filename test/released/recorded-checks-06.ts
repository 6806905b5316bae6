// Checks of what recordings have had since release 0.6. `recording/populate.sh` creates it.

import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { SignJWT } from "jose";
import type { Test } from "tap";
import { createApiClient } from "../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../src/api/client/io/http-transport.ts";
import { defaultSocket } from "../e2e/cluster-observer.ts";
import { outputOf } from "../e2e/kubernetes/cluster.ts";
import { neighbour } from "../e2e/test-hosts.ts";
import { createKey } from "../features/oidc/ci-issuer.ts";
import { hasWhole } from "../match-whole.ts";
import { untilValue } from "../until.ts";
import type { DockerCluster } from "./docker-cluster.ts";
import { untilServed } from "./recorded-checks-05.ts";
import { readFiles, readRecorded, untilRunning } from "./recorded-cluster.ts";

/** A Compose route and an Ingress. Their Git sources list the users ann and bob. */
const passwordHosts = ["site.test", "wiki.test"];

const publicClient = "203.0.113.9";

/** Of the three releases of `press`, the second has failed. */
export async function checkReleases(t: Test, cluster: DockerCluster): Promise<void> {
  const releases = await cluster.hosts.skeinJson(1, "history", "-n", "press");
  t.strictSame(releases, readRecorded(cluster, "releases"));
  const readPages = () =>
    Promise.all(["press/front", "press/back"].map((name) => readFiles(cluster, name, "/page")));
  t.strictSame(await readPages(), ["edition 3", "edition 3"]);

  t.match(await cluster.sh(1, "skein rollback -n press 2>&1"), "back to release 1");
  t.strictSame(await readPages(), ["edition 1", "edition 1"]);
}

/** Runs the command that the failed update of `updated/db` has printed. */
export async function checkRestorePoint(t: Test, cluster: DockerCluster): Promise<void> {
  const printed = readFileSync(join(cluster.directory, "before", "update.txt"), "utf8");
  const [command] = /skein volume restore updated_data [\w -]+/.exec(printed) ?? [];
  await cluster.sh(1, `${command} --yes`);
  t.equal(await readRow(cluster, "updated"), "in the restore point");
  const task = (await cluster.watch.tasks(1)).find(
    ({ namespace, service }) => namespace === "updated" && service === "db",
  );
  t.match(task, { status: "running", image: /files:1/ }, "the earlier image is back too");
}

/** The restore of `restored_data` has replaced the files, and has not yet started the client. */
export async function checkHeldClient(t: Test, cluster: DockerCluster): Promise<void> {
  const tasks = (await cluster.watch.tasks(1)).filter(({ namespace }) => namespace === "restored");
  t.strictSame(
    tasks.map(({ service }) => service),
    ["db"],
  );
  await t.rejects(
    cluster.sh(1, "skein start restored/client"),
    /The restore of restored_data has not finished/,
  );
}

export async function checkContinuedRestore(t: Test, cluster: DockerCluster): Promise<void> {
  t.match(await cluster.sh(1, "skein volume restore restored_data 2>&1"), "continuing the restore");
  await untilRunning(cluster, ["restored/db", "restored/client"]);
  t.equal(await readRow(cluster, "restored"), "in the backup");
}

/** Only the files that the restore has kept have this row. */
export async function checkAbortedRestore(t: Test, cluster: DockerCluster): Promise<void> {
  await cluster.sh(1, "skein volume restore restored_data --abort");
  await untilRunning(cluster, ["restored/db", "restored/client"]);
  t.equal(await readRow(cluster, "restored"), "before the restore");
}

function readRow(cluster: DockerCluster, namespace: string): Promise<string> {
  return readFiles(cluster, `${namespace}/db`, "/data/db/row");
}

/** The rule's issuer is on the loopback address of m1, so the test can take its place. */
export async function checkTrustRule(t: Test, cluster: DockerCluster): Promise<void> {
  const { hosts } = cluster;
  const { rules, fingerprint } = await hosts.skeinJson<{ rules: unknown; fingerprint: string }>(
    1,
    "token",
    "trust",
    "ls",
  );
  const recorded = readRecorded(cluster, "trust-rules").rules;
  t.strictSame(rules, recorded);

  const sign = await startIssuer(cluster, recorded[0].issuer);
  const api = createApiClient(socketTransport(hosts.pathOf(1, defaultSocket)));
  const exchange = async (repository: string) =>
    api.call("exchangeToken", {
      body: { idToken: await sign({ sub: "job", aud: fingerprint, repository_id: repository }) },
      signal: AbortSignal.timeout(60_000),
    });
  hasWhole(t, await exchange("74"), { role: "deploy", namespaces: ["press"], ttlMs: 30 * 60_000 });
  await t.rejects(exchange("75"), /No trust rule admits/, "another repository is refused");
}

/** Publishes a new key on m1. Returns a function that signs ID tokens with it. */
async function startIssuer(cluster: DockerCluster, issuer: string) {
  const { kid, alg, privateKey, jwk } = await createKey("first", "ES256");
  const folder = join(cluster.directory, "issuer");
  mkdirSync(join(folder, ".well-known"), { recursive: true });
  const metadata = { issuer, jwks_uri: `${issuer}/keys` };
  writeFileSync(join(folder, ".well-known", "openid-configuration"), JSON.stringify(metadata));
  writeFileSync(join(folder, "keys"), JSON.stringify({ keys: [jwk] }));
  await cluster.sh(1, `busybox httpd -p ${new URL(issuer).host} -h issuer`);
  return (claims: Record<string, string>) =>
    new SignJWT({ iss: issuer, ...claims })
      .setProtectedHeader({ alg, kid })
      .setIssuedAt()
      .setExpirationTime("1h")
      .sign(privateKey);
}

/** bob was removed, and the last commit has put him back into the files. */
export async function checkRevokedUser(t: Test, cluster: DockerCluster): Promise<void> {
  await untilRunning(cluster, ["site/web", "wiki/wiki"]);
  for (const number of cluster.numbers) {
    for (const host of passwordHosts) {
      const request = (user: string) => signIn(cluster, number, host, user);
      await untilServed(`m${number} serves ${host} to ann`, () => request("ann"));
      await t.rejects(request("bob"), /401 Unauthorized/, `m${number} refuses bob for ${host}`);
    }
  }
}

/** Call it after a new commit, which need not change the files. */
export async function checkAdmittedUser(cluster: DockerCluster): Promise<void> {
  for (const host of passwordHosts)
    await untilServed(`m1 serves ${host} to bob`, () => signIn(cluster, 1, host, "bob"));
}

function signIn(cluster: DockerCluster, number: number, host: string, user: string) {
  return cluster.sh(
    1,
    `busybox wget -q -O - --header 'Host: ${host}' http://${user}:secret@${cluster.hosts.address(number)}/`,
  );
}

/** The Ingress of `gate` is deleted. Its LoadBalancer has port 8080, and its pod the host port 8081. */
export async function checkPrivatePorts(t: Test, cluster: DockerCluster): Promise<void> {
  const { hosts, numbers, watch } = cluster;
  await untilRunning(cluster, ["gate/gate"]);
  const task = (await watch.tasks(1)).find(({ namespace }) => namespace === "gate");
  const ports = [
    ...numbers.map((number) => ({ host: hosts.address(number), port: 8080 })),
    { host: hosts.address(Number(task?.node.slice(1))), port: 8081 },
  ];
  await untilValue(
    "the ports answer a private client",
    () => hosts.request(ports, ports.length),
    (responses) => responses.every(({ body }) => body === "served"),
  );

  await using _address = await usePublicAddress(cluster);
  const proxies = numbers.map((number) => ({ host: hosts.address(number), port: 80 }));
  for (const { target, status } of await hosts.request(proxies, proxies.length))
    t.equal(status, 404, `a public client reaches the proxy of ${target}`);
  await Promise.all(
    ports.map(async (target) => {
      const [response] = await hosts.request([target], 1, { timeoutMs: 2_000 });
      const name = `${target.host}:${target.port}`;
      t.match(response?.error, /timed out|ECONNREFUSED|ECONNRESET/, `but not ${name}`);
    }),
  );
}

/** Until it is disposed, the neighbour connects to the hosts from a public address. */
async function usePublicAddress({ hosts, numbers }: DockerCluster): Promise<AsyncDisposable> {
  const run = async (lines: readonly string[]) =>
    outputOf(lines, await hosts.execAsync(neighbour.number, ["sh", "-ec", lines.join("\n")]));
  const address = `${publicClient}/32 dev lo`;
  const routes = numbers.map((number) => `${hosts.address(number)} dev lan src ${publicClient}`);
  await run([`ip addr add ${address}`, ...routes.map((route) => `ip route add ${route}`)]);
  return {
    [Symbol.asyncDispose]: async () => {
      await run([...routes.map((route) => `ip route del ${route}`), `ip addr del ${address}`]);
    },
  };
}

/** What both kinds of cluster backup restore. */
export async function checkRestoredAccess(t: Test, cluster: DockerCluster): Promise<void> {
  await checkRevokedUser(t, cluster);
  await checkPrivatePorts(t, cluster);
  await checkTrustRule(t, cluster);
}
