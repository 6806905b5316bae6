// Removes a voter whose disk was copied, and rotates the cluster key under load.

import { cpSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import { openEnvelope } from "../../../src/features/secrets/io/envelope.ts";
import { decodeCommand } from "../../../src/model/state/fsm/command-codec.ts";
import { decodeProposal } from "../../../src/raft/proposal.ts";
import { clusterKeySeed, loadClusterKey } from "../../../src/transport/io/pki/cluster-key.ts";
import { loadCredentials } from "../../../src/transport/io/pki/credentials.ts";
import { KubeCluster, kubeClusterUnavailable, outputOf } from "../kubernetes/cluster.ts";
import { logEntries } from "../secret-search.ts";
import { collect, neighbour } from "../test-hosts.ts";

const skip = kubeClusterUnavailable() ?? false;
const timeoutMs = 90_000;
// Each thread of a proxy has its own TLS contexts.
process.env["SKEIN_PROXY_WORKERS"] = "2";

/** `caller` keeps one connection to the other node open, and opens a new one for each request. */
const shop = `
name: shop
services:
  web:
    image: skein-test/web:1
    x-ingress: [{ host: shop.test, port: 80, tls: "off" }, "shop.localhost:80"]
    deploy: { placement: { constraints: [node.hostname == m1] } }
  echo:
    image: skein-test/web:1
    command: busybox nc -ll -p 7 -e busybox cat
    deploy: { placement: { constraints: [node.hostname == m1] } }
  caller:
    image: skein-test/web:1
    command:
      - sh
      - -c
      - |
        until [ -e /start ]; do sleep 0.1; done
        (while echo echoed; do sleep 0.2; done | busybox nc echo 7; echo disconnected) >>/results &
        while sleep 0.1; do
          busybox wget -qO /dev/null http://web/ && echo fetched || echo failed
        done >>/results
    deploy: { placement: { constraints: [node.hostname == m2] } }`;

const vault = (secret: string) => `
name: vault
services:
  reader:
    image: skein-test/web:1
    secrets: [${secret}]
    deploy: { placement: { constraints: [node.hostname == m2] } }
secrets:
  ${secret}: { external: true }`;

function write(cluster: KubeCluster, name: string, text: string): string {
  const path = join(cluster.directory, name);
  writeFileSync(path, text, { mode: 0o600 });
  return path;
}

function backupArguments(cluster: KubeCluster, name: string): readonly string[] {
  const phrase = write(cluster, "phrase", "a b c");
  return [join(cluster.directory, `${name}.backup`), "--passphrase-file", phrase];
}

async function deployAndBackUp(cluster: KubeCluster, secret: string): Promise<void> {
  await cluster.skein("secret", "set", secret, write(cluster, secret, `${secret} value`));
  await cluster.skein("up", "-f", write(cluster, "vault.yaml", vault(secret)));
  await cluster.skein("backup", ...backupArguments(cluster, secret));
}

/** Creates a token, a kubeconfig and a scrape job, and returns their clients for m2. */
async function createClients(cluster: KubeCluster, name: string) {
  const { hosts } = cluster;
  const token = await cluster.skein("token", "create", "--role=admin", `--name=${name}`);
  const tokenFile = write(cluster, `${name}.token`, token);
  const kubeconfig = write(cluster, `${name}.kubeconfig`, await cluster.skein("kubeconfig"));
  const skein = [hosts.program, "ls", "--host", hosts.address(2), "--token-file", tokenFile];
  const kubectl = ["kubectl", "get", "nodes", "--kubeconfig", kubeconfig, "--context=skein-m2"];
  const scrape = await createScrapeCommand(cluster, join(cluster.directory, name));
  return {
    scrape: () => collect(cluster.open(...scrape)),
    skein: () => collect(cluster.open(...skein)),
    kubectl: (...flags: readonly string[]) => collect(cluster.open(...kubectl, ...flags)),
  };
}

async function createScrapeCommand(cluster: KubeCluster, folder: string): Promise<string[]> {
  await cluster.skein("prometheus", folder);
  const read = (name: string) => readFileSync(join(folder, name), "utf8").trim();
  const server = `${/server_name: (\S+)/.exec(read("skein-job.yaml"))?.[1]}:7946`;
  const tls = [
    "--cacert",
    join(folder, "skein-ca.pem"),
    "--resolve",
    `${server}:${cluster.hosts.address(2)}`,
  ];
  return [
    "curl",
    "-fsS",
    ...tls,
    "--oauth2-bearer",
    read("skein-token"),
    `https://${server}/metrics`,
  ];
}

async function presentCertificates({ hosts, watch }: KubeCluster, copy: string): Promise<unknown> {
  const id = (await watch.nodes(1)).find(({ name }) => name === "m1")?.id ?? "";
  const ca = loadCredentials(hosts.dataPath(1))?.caPem ?? "";
  const program = join(import.meta.dirname, "former-voter.ts");
  const argv = [process.execPath, program, copy, id, `${hosts.address(1)}:7946`, ca];
  return JSON.parse(outputOf(argv, await hosts.execAsync(neighbour.number, argv)));
}

/** For each secret that was set, its value if the key in `copy` opens it. */
async function openSecrets(t: Test, { hosts }: KubeCluster, copy: string) {
  const key = loadClusterKey(copy);
  if (key === undefined) throw new Error("the copy has no cluster key");
  const opened: Record<string, string> = {};
  for (const entry of await logEntries(t, hosts.dataPath(1))) {
    const proposal = decodeProposal(entry);
    const command = proposal && decodeCommand(proposal.data);
    if (command?.kind !== "put_value" || command.body?.kind !== "sealed") continue;
    const { name } = command.value;
    try {
      const plain = openEnvelope({ kind: "secret", name }, command.body, clusterKeySeed(key));
      opened[name] = plain.toString();
    } catch {
      opened[name] = "unreadable";
    }
  }
  return opened;
}

function listContainerStarts({ hosts }: KubeCluster): readonly string[] {
  return [1, 2].flatMap((node) => {
    const ids = hosts.docker(node, "ps", "-aq").stdout.trim().split("\n");
    const args = ["inspect", "--format={{.Name}} {{.State.StartedAt}} {{.State.Status}}", ...ids];
    return outputOf(args, hosts.docker(node, ...args)).split("\n");
  });
}

t.test(
  "the cluster key is rotated after a voter's removal",
  { skip, timeout: 900_000 },
  async (t) => {
    const cluster = await KubeCluster.start(t, 3);
    const { hosts, watch, directory } = cluster;
    const server = `--server=https://${hosts.address(2)}:7946`;
    const seed = `--join=${hosts.address(2)}:7946`;
    const hasOnlyRoot = (node: number, expected: number) => {
      const { generation, otherRoots } = loadCredentials(hosts.dataPath(node)) ?? {};
      return generation === expected && otherRoots?.length === 0;
    };
    await cluster.skein("up", "-f", write(cluster, "shop.yaml", shop));
    await deployAndBackUp(cluster, "early");
    const oldClients = await createClients(cluster, "old-pipeline");
    const oldJoinToken = await cluster.skein("token", "create");
    t.has(await oldClients.kubectl(server), { status: 0, stderr: "" }, "kubectl --server works");

    const copy = join(directory, "copy");
    await hosts.signalDaemon(3, "SIGTERM");
    cpSync(hosts.dataPath(3), copy, {
      recursive: true,
      filter: (path) => !statSync(path).isSocket(),
    });
    const removal = await hosts.skein(1, "node", "rm", "m3", "--force", "--yes");
    t.match(removal.stdout + removal.stderr, "skein node rotate-key");
    const beforeRotation = await presentCertificates(cluster, copy);
    t.strictSame(beforeRotation, { daemon: true, proxy: true }, "the removal alone is not enough");

    const containers = listContainerStarts(cluster);
    const targets = [1, 2].map((node) => ({
      host: hosts.address(node),
      port: 80,
      hostHeader: "shop.test",
    }));
    await cluster.skein("exec", "shop/caller", "busybox", "touch", "/start");
    const load = hosts.startLoad({ targets, intervalMs: 50, timeoutMs: 15_000 });
    t.teardown(() => load.stop());
    await load.started;

    await t.test("old and new clients overlap until an admin agrees to the lockout", async (t) => {
      const paused = await hosts.skein(1, "node", "rotate-key");
      t.match(paused.stdout + paused.stderr, "old-pipeline");
      const newClients = await createClients(cluster, "new-pipeline");
      const warning = /^warning: The token \w+ stops working when .*\n$/i;
      for (const client of ["skein", "kubectl"] as const) {
        t.match(await oldClients[client](), { status: 0, stderr: warning }, `old ${client}`);
        t.has(await newClients[client](), { status: 0, stderr: "" }, `new ${client}`);
      }
      for (const { scrape } of [oldClients, newClients]) t.has(await scrape(), { status: 0 });
      t.match(await cluster.skein("node", "rotate-key", "--yes"), /secret +early/);
      await watch.until("the old root is gone", timeoutMs, async () =>
        [1, 2].every((node) => hasOnlyRoot(node, 1)),
      );
      t.match((await oldClients.skein()).stderr, "cluster key was rotated");
      t.match((await oldClients.kubectl()).stderr, "unknown authority");
      t.has(await newClients.scrape(), { status: 0 });
      t.has(await newClients.skein(), { status: 0, stderr: "" });
      t.has(await newClients.kubectl(), { status: 0, stderr: "" });
      t.has(await newClients.kubectl(server), { status: 0, stderr: "" });
    });

    await t.test("the removed voter's directory neither joins nor passes as a node", async (t) => {
      t.strictSame(await presentCertificates(cluster, copy), { daemon: false, proxy: false });
      t.match((await hosts.skein(3, "daemon")).stderr, /was removed/);
      for (const name of readdirSync(hosts.dataPath(3)))
        rmSync(join(hosts.dataPath(3), name), { recursive: true });
      const joined = await hosts.skein(3, "daemon", seed, `--token=${oldJoinToken}`);
      t.match(joined.stderr, "has been rotated");
      t.strictSame(
        (await watch.nodes(1)).map(({ name }) => name),
        ["m1", "m2"],
      );
    });

    await t.test("a new voter joins, misses a second rotation and returns", async (t) => {
      await watch.joinCluster([2, 1], [3]);
      await hosts.signalDaemon(3, "SIGTERM");
      t.match(await cluster.skein("node", "rotate-key", "--yes"), /until they have caught up: m3/);
      hosts.startDaemon(3);
      await watch.until("m3 has the new root", timeoutMs, async () => hasOnlyRoot(3, 2));
      await watch.untilReady();
      const target = { host: hosts.address(3), port: 80, hostHeader: "shop.test" };
      await watch.until(
        "m3 reaches m1",
        timeoutMs,
        async () => (await hosts.request([target], 1))[0]?.status === 200,
      );
      t.ok(hasOnlyRoot(1, 2));
    });

    await t.test("no request has failed, and no container has restarted", async (t) => {
      const samples = await load.stop();
      t.ok(samples.length > 100, `${samples.length} requests through the ingress`);
      t.strictSame(
        samples.filter(({ status }) => status !== 200),
        [],
      );
      const results = (await cluster.skein("exec", "shop/caller", "cat", "/results")).split("\n");
      t.strictSame(new Set(results), new Set(["echoed", "fetched"]), `${results.length} results`);
      t.strictSame(new Set(results.slice(-20)), new Set(results), "both kinds ran to the end");
      t.strictSame(listContainerStarts(cluster), containers);
    });

    await t.test("the local CA of the ingress is replaced without a gap", async (t) => {
      const verifiesWith = async (ca: string) => {
        const target = `-connect ${hosts.address(2)}:443 -servername shop.localhost`;
        const trust = `-verify_return_error -x509_strict -CAfile ${write(cluster, "ca.pem", ca)}`;
        const script = `openssl s_client ${target} ${trust} </dev/null`;
        return (await collect(cluster.open("sh", "-c", script))).status === 0;
      };
      const oldCa = await cluster.skein("ca", "--pem");
      t.match((await hosts.skein(1, "ca", "--rotate")).stderr, "add --yes");
      const newCa = await cluster.skein("ca", "--rotate", "--yes", "--pem");
      t.ok(await verifiesWith(oldCa));
      await cluster.skein("certificate", "renew", "shop.localhost");
      await watch.until("the new CA has signed", timeoutMs, () => verifiesWith(newCa));
      t.notOk(await verifiesWith(oldCa));
    });

    await t.test("the copy does not decrypt a later secret", async (t) => {
      await deployAndBackUp(cluster, "late");
      t.strictSame(await openSecrets(t, cluster, copy), {
        early: "early value",
        late: "unreadable",
      });
    });

    await t.test("the backups from before and after restore", async (t) => {
      let stored = ["early", "late"];
      for (const secret of ["early", "late"]) {
        await cluster.skein("down", "-n", "vault");
        await cluster.skein("secret", "rm", ...stored);
        await cluster.skein("restore", ...backupArguments(cluster, secret));
        const value = await cluster.skein("exec", "vault/reader", "cat", `/run/secrets/${secret}`);
        t.equal(value, `${secret} value`);
        stored = [secret];
      }
    });
  },
);
