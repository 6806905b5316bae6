import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { openEnvelope } from "../../../src/features/secrets/io/envelope.ts";
import { decodeCommand } from "../../../src/model/state/index.ts";
import { decodeProposal } from "../../../src/raft/proposal.ts";
import { clusterKeySeed, loadClusterKey } from "../../../src/transport/io/pki/cluster-key.ts";
import { loadOrCreateIdentity } from "../../../src/transport/io/pki/identity.ts";
import { notLong } from "../../tier.ts";
import { ClusterObserver } from "../cluster-observer.ts";
import { shortDirectory } from "../directory.ts";
import { containsSecret, findFilesWithSecret, logEntries } from "../secret-search.ts";
import { TestHosts, testHostsUnavailable } from "../test-hosts.ts";

const skip =
  notLong ??
  testHostsUnavailable() ??
  (spawnSync("which", ["tcpdump"]).status !== 0 && "needs tcpdump");
const voters = [1, 2, 3];
const numbers = [...voters, 4];
const secret = "correct-horse-battery-4711";

const manifestFor = (host: number) => `name: shop
services:
  web:
    image: skein-test/web:1
    x-machines: [m${host}]
    secrets: [db]
    configs: [url]
    deploy: {update_config: {monitor: 0s}}
secrets:
  db: {file: ./password}
configs:
  url: {template_driver: golang, content: 'db://{{secret "db"}}'}
`;

t.test(
  "A secret in a cluster of three voters and one follower",
  { skip, timeout: 300_000 },
  async (t) => {
    await using hosts = await TestHosts.start(4);
    const watch = new ClusterObserver(t, hosts, numbers);
    const directory = shortDirectory(t);
    const at = (name: string) => join(directory, name);
    writeFileSync(at("password"), secret);
    writeFileSync(at("phrase"), "a b c");
    for (const number of numbers) {
      const logFile = at(`${number}.log`);
      const flags = [
        "--immediate-mode",
        "-i",
        "any",
        "-Z",
        "root",
        "-U",
        "-w",
        at(`${number}.pcap`),
      ];
      hosts.spawn(number, ["tcpdump", ...flags], { logFile });
      await watch.until("the capture runs", 10_000, () =>
        readFileSync(logFile).includes("listening on"),
      );
    }
    // The fourth joins last, so that it does not vote.
    await watch.startCluster({ members: [1, 2, 3] });
    await watch.joinCluster([1, 2, 3], [4]);

    /** Deploys the service to a host, always through the non-voter. */
    async function runOn(host: number): Promise<string> {
      writeFileSync(at("compose.yaml"), manifestFor(host));
      const { status, stdout, stderr } = await hosts.skein(4, "up", "-f", at("compose.yaml"));
      if (status !== 0) throw new Error(stderr);
      await watch.until(`m${host} has it`, 60_000, () => hasSecret(host));
      return stdout;
    }
    function hasSecret(host: number): boolean {
      const [id = "none"] = watch.allContainers([host]);
      const line = ["busybox", "cat", "/run/secrets/db", "/url"];
      return hosts.docker(host, "exec", id, ...line).stdout === `${secret}db://${secret}`;
    }
    /** Whether any key in a node's data directory decrypts the envelope in its Raft log. */
    async function canOpen(host: number): Promise<boolean> {
      const data = hosts.dataPath(host);
      const [envelope] = (await logEntries(t, data))
        .map((entry) => decodeCommand(decodeProposal(entry)?.data ?? entry))
        .flatMap((each) =>
          each?.kind === "put_value" && each.body?.kind === "sealed" ? each.body : [],
        );
      if (envelope === undefined) throw new Error(`m${host} has no envelope`);
      const clusterKey = loadClusterKey(data);
      const own = (await loadOrCreateIdentity(data)).privateKey.raw.subarray(0, 32);
      const seeds = [own, ...(clusterKey ? [clusterKeySeed(clusterKey)] : [])];
      const file = join(data, "value-keys.json");
      const grants = existsSync(file) ? JSON.parse(readFileSync(file, "utf8")) : {};
      const tries = [envelope, ...Object.values<{ key: string }>(grants)].flatMap(({ key }) =>
        seeds.map(async (seed) =>
          openEnvelope({ kind: "secret", name: "shop_db" }, { ...envelope, key }, seed),
        ),
      );
      return (await Promise.any(tries).then(String, () => "")) === secret;
    }

    await t.test("a non-voter that runs no task with the secret cannot decrypt it", async (t) => {
      await runOn(2);
      t.match(await runOn(2), "no changes", "it can still detect that the secret is unchanged");
      t.strictSame(await Promise.all(numbers.map(canOpen)), [true, true, true, false]);
      const backup = await hosts.skein(4, "backup", "-", "--passphrase-file", at("phrase"));
      t.match(backup.stderr, "Use a voter");
    });

    await t.test("a non-voter can decrypt the secret only while it runs such a task", async (t) => {
      await runOn(4);
      t.ok(await canOpen(4));
      const memory = hosts.pathOf(4, "/run/skein/values");
      t.equal(findFilesWithSecret(memory, secret).length, 2);
      await runOn(3);
      await watch.until("its files are gone", 30_000, () => !existsSync(memory));
      t.notOk(await canOpen(4));
      await runOn(4);
    });

    await t.test("the plaintext is not on disk, in traffic or in any output", async (t) => {
      const backup = ["backup", "-", "--no-secrets"];
      for (const args of [["events"], ["export"], ["inspect", "web", "--json"], backup]) {
        const { stdout } = await hosts.skein(1, ...args);
        t.ok(stdout.includes("shop_db") && !containsSecret(stdout, secret), args.join(" "));
      }
      for (const number of numbers) {
        const data = hosts.dataPath(number);
        const everyProcess = "cat /proc/[0-9]*/cmdline /proc/[0-9]*/environ";
        const sources = {
          log: Buffer.concat(await logEntries(t, data)),
          traffic: readFileSync(at(`${number}.pcap`)),
          output: hosts.daemonLog(number),
          processes: hosts.exec(number, ["sh", "-c", everyProcess]).stdout,
        };
        for (const [name, bytes] of Object.entries(sources)) {
          t.ok(
            bytes.length > 500 && !containsSecret(bytes, secret),
            `${name} of m${number}, ${bytes.length} bytes`,
          );
        }
        // This includes the engine's files.
        t.strictSame(findFilesWithSecret(join(data, ".."), secret), []);
      }
    });

    await t.test("the task restarts after a power loss, with no voter available", async (t) => {
      for (const number of numbers) await hosts.kill(number);
      await hosts.start(4);
      t.notOk(existsSync(hosts.pathOf(4, "/run/skein/values")));
      hosts.startDaemon(4);
      await watch.until("it runs again", 60_000, () => hasSecret(4));
      t.match(
        (await hosts.skein(4, "up", "--no-wait", "-f", at("compose.yaml"))).stdout,
        "no changes",
      );
    });
  },
);
