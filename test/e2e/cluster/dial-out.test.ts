import { writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../../src/api/client/io/http-transport.ts";
import type { DoctorView } from "../../../src/api/contract/index.ts";
import { matchWhole } from "../../match-whole.ts";
import { ClusterObserver } from "../cluster-observer.ts";
import { shortDirectory } from "../directory.ts";
import { denyAllBut, dropAllFrom, firewallUnavailable, forgetConnections } from "../firewall.ts";
import { TestHosts, testHostsUnavailable } from "../test-hosts.ts";

/** A node that accepts no inbound connections, as behind NAT, works like any other. */

const skip = testHostsUnavailable() ?? false;
const numbers = [1, 2, 3];
const port = 8080;
const socketPath = "/var/lib/skein/data/skein.sock";

t.test("a dial-out-only node", { skip, timeout: 400_000 }, async (t) => {
  await using hosts = await TestHosts.start(3);
  const unavailable = firewallUnavailable(hosts, 3);
  if (unavailable !== undefined) {
    t.pass(unavailable, { skip: unavailable });
    return;
  }
  const watch = new ClusterObserver(t, hosts, numbers, { socketPath });
  const flags = ["--data-dir=/var/lib/skein/data", "--runtime=docker"];
  const signal = AbortSignal.timeout(390_000);
  const apis = numbers.map((number) =>
    createApiClient(socketTransport(join(hosts.dataPath(number), "data/skein.sock"))),
  );
  const inspect = (from: number, node: string) =>
    apis[from - 1]?.call("getNode", { params: { node }, signal });
  const targets = [1, 2].map((number) => ({ host: hosts.address(number), port }));
  const file = join(shortDirectory(t), "compose.yaml");
  writeFileSync(
    file,
    `name: shop
services:
  web:
    image: skein-test/web:1
    ports: ["${port}:80"]
    deploy: { replicas: 2, placement: { constraints: ["node.hostname == m3"] } }
  talker:
    image: skein-test/web:1
    command: ["sh", "-c", "echo from behind the wall; exec sleep 1000"]
    deploy: { placement: { constraints: ["node.hostname == m3"] } }
`,
  );

  await t.test("joins, and is reported as dial-out only", async (t) => {
    denyAllBut(hosts, 3, []);
    await watch.startCluster({ flags });
    await watch.until("m2 knows it", 30_000, async () => {
      return (await inspect(2, "m3"))?.isDialOutOnly === true;
    });
    t.equal((await inspect(1, "m2"))?.isDialOutOnly, false);
    t.equal(await watch.voters(1), 3, "it votes");
  });

  await t.test("serves its tasks through every other node", async (t) => {
    const up = await watch.skein(2, "up", "-f", file);
    t.equal(up.status, 0, up.stderr);
    const samples = await hosts.request(targets, 40);
    t.strictSame(
      samples.filter(({ status }) => status !== 200),
      [],
    );
    t.equal(new Set(samples.map(({ body }) => body)).size, 2, "both replicas");
    const load = hosts.startLoad({ targets, intervalMs: 100 });
    await load.started;
    t.equal((await watch.skein(1, "scale", "web=4")).status, 0);
    const during = await load.stop();
    t.strictSame(
      during.filter(({ status }) => status !== 200),
      [],
      `of ${during.length} requests while it is scaled`,
    );
  });

  await t.test("serves its logs to other nodes", async (t) => {
    const { status, stdout } = await watch.skein(2, "logs", "talker");
    t.equal(status, 0);
    t.match(stdout, /\(m3\) \| from behind the wall/);
  });

  await t.test("accepts exec from other nodes", async (t) => {
    const ran = await watch.skein(2, "exec", "talker", "sh", "-c", "echo inside; exit 7");
    t.match(ran, { status: 7, stdout: "inside\n" }, ran.stderr);
  });

  await t.test("is reported by doctor without counting as a problem", async (t) => {
    const { status, stdout } = await watch.skein(2, "doctor", "--json");
    t.equal(status, 0, stdout);
    const { links, findings } = JSON.parse(stdout) as DoctorView;
    t.match(
      links.find(({ from, to }) => from === "m1" && to === "m3"),
      { isUp: true, port: "timed_out" },
    );
    t.ok(findings.some(({ message }) => /m1 cannot open a connection to m3/.test(message)));
  });

  await t.test("reconnects to a restarted daemon", async () => {
    await hosts.signalDaemon(2, "SIGKILL");
    hosts.startDaemon(2, ...flags);
    await watch.until("its tasks serve through m2 again", 60_000, async () => {
      const [sample] = await hosts.request(targets.slice(1), 1, { timeoutMs: 2_000 });
      return sample?.status === 200;
    });
  });

  await t.test("raises no alert, unlike a broken link between two other nodes", async (t) => {
    const broken = async () => {
      const alerts = (await apis[2]?.call("status", { signal }))?.attention ?? [];
      return alerts.filter(({ reason }) => reason === "link_broken");
    };
    t.strictSame(await broken(), []);
    // Forces a new connection afterwards.
    forgetConnections(hosts, 2, hosts.address(1));
    const restore = dropAllFrom(hosts, 2, hosts.address(1));
    await watch.until("both ends report it", 90_000, async () => (await broken()).length === 2);
    matchWhole(t, await broken(), [
      { object: "node/m1", cause: /^m1 does not reach m2, though/, remedy: /to 10.98.0.2:7946\.$/ },
      { object: "node/m2", cause: /^m2 does not reach m1, though/, severity: "broken" },
    ]);
    restore();
    await watch.until("the alerts clear", 60_000, async () => (await broken()).length === 0);
  });
});
