import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { matchWhole } from "../../match-whole.ts";
import { ClusterObserver } from "../cluster-observer.ts";
import { shortDirectory } from "../directory.ts";
import { TestHosts, testHostsUnavailable } from "../test-hosts.ts";

/**
 * Two of three nodes are permanently lost. The third recovers the cluster without a split brain.
 */

const skip = testHostsUnavailable() ?? false;
const numbers = [1, 2, 3];

t.test("permanent loss of quorum", { skip, timeout: 600_000 }, async (t) => {
  await using hosts = await TestHosts.start(3);
  const watch = new ClusterObserver(t, hosts, numbers);
  const directory = shortDirectory(t);
  const composeFile = join(directory, "compose.yaml");
  const backupFile = join(directory, "backup.json");
  writeFileSync(
    composeFile,
    `name: shop
services:
  web:
    image: skein-test/web:1
    ports: ["8080:80"]
    environment: { COLOUR: red }
    deploy: { replicas: 3 }
`,
  );

  await t.test("three nodes run a service, and a backup is taken", async (t) => {
    await watch.startCluster({ members: [2, 1, 3] });
    const up = await hosts.skein(1, "up", "-f", composeFile);
    t.equal(up.status, 0, up.stderr);
    const backup = await hosts.skein(3, "backup", backupFile, "--no-secrets");
    t.equal(backup.status, 0, backup.stderr);
    t.match(backup.stdout, /1 services? as of log index \d+/);
    const refused = await hosts.skein(2, "recover", "--yes");
    t.equal(refused.status, 7, "recovery is refused while there is a leader");
    t.match(refused.stderr, /nothing to recover/);
  });

  const own = watch.containers([2]).get(2) ?? [];
  await t.test(
    "without a quorum, the survivor's tasks keep running and the others are Unknown",
    async (t) => {
      await Promise.all([hosts.kill(1), hosts.kill(3)]);
      await watch.until("m2 reports the lost quorum", 30_000, async () => {
        const { stderr } = await hosts.skein(2, "ls");
        return stderr.includes("degraded: 1 of 3 voters");
      });
      t.strictSame(watch.containers([2]).get(2), own);
      await watch.until("the other nodes' tasks are Unknown", 20_000, async () => {
        const phases = (await watch.tasks(2)).map(({ node, phase }) => `${node} ${phase}`);
        return phases.toSorted().join() === "m1 Unknown,m2 Running,m3 Unknown";
      });
      t.equal((await hosts.skein(2, "scale", "--detach", "--no-queue", "web=4")).status, 5);
      const target = { host: hosts.address(2), port: 8080 };
      const responses = await hosts.request([target], 30);
      t.strictSame([...new Set(responses.map(({ status }) => status))], [200]);
    },
  );

  await t.test("recover previews the possible loss, then restores the quorum", async (t) => {
    const unconfirmed = await hosts.skein(2, "recover");
    t.equal(unconfirmed.status, 2, "it cannot confirm without a terminal");
    t.match(unconfirmed.stdout, /goes +m1, m3/);
    t.match(unconfirmed.stdout, /May be lost: .* after log index \d+/);
    t.match(unconfirmed.stdout, /A token that was revoked, also by a key rotation, works again/);
    const recovered = await hosts.skein(2, "recover", "--yes");
    t.equal(recovered.status, 0, recovered.stderr);
    matchWhole(t, await watch.nodes(2), [{ name: "m2", role: "leader", status: "ready" }]);
    const scaled = await hosts.skein(2, "scale", "web=4");
    t.equal(scaled.status, 0, scaled.stderr);
    const now = watch.containers([2]).get(2) ?? [];
    t.equal(now.length, 4);
    t.ok(
      own.every((id) => now.includes(id)),
      "the running containers were kept",
    );
  });

  await t.test("restarted lost nodes cause no split brain", async (t) => {
    await Promise.all([hosts.start(1), hosts.start(3)]);
    const ended = [1, 3].map((number) => {
      const daemon = hosts.startDaemon(number);
      return new Promise((resolve) => daemon.once("exit", resolve));
    });
    t.strictSame(await Promise.all(ended), [8, 8], "both exit as not admitted");
    for (const number of [1, 3]) {
      t.match(hosts.daemonLog(number), /removed from its cluster, according to m2.*--join/);
      t.strictSame(watch.containers([number]).get(number), [], "its containers are removed");
    }
    t.equal((await watch.nodes(2)).length, 1);
    const again = hosts.startDaemon(1);
    const status = await new Promise((resolve) => again.once("exit", resolve));
    t.equal(status, 8, "a second start is refused immediately");
  });

  await t.test("they rejoin as new members", async (t) => {
    for (const number of [1, 3]) hosts.exec(number, ["sh", "-c", "rm -rf /var/lib/skein/*"]);
    await watch.joinCluster([2], [1, 3]);
    t.ok(existsSync(backupFile));
  });

  await t.test("restore redeploys the services of a backup", async (t) => {
    t.equal((await hosts.skein(1, "down", "-f", composeFile)).status, 0);
    const damaged = join(directory, "damaged.json");
    writeFileSync(damaged, readFileSync(backupFile, "utf8").replace("red", "rot"));
    const refused = await hosts.skein(1, "restore", damaged);
    t.equal(refused.status, 2);
    t.match(refused.stderr, /checksum does not match/);
    const restored = await hosts.skein(3, "restore", backupFile);
    t.equal(restored.status, 0, restored.stderr);
    t.equal(watch.allContainers().length, 3);
    t.match(await hosts.skein(1, "up", "-f", composeFile), { stdout: /no changes/ });
  });
});
