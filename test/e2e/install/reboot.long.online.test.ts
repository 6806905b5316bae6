// Three systemd hosts reboot under load. `SKEIN_LOGS=DIRECTORY` keeps their journals.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import { debianHostPackagesMissing } from "../../../scripts/test-tools.ts";
import { formatSeconds } from "../../../src/lib/units.ts";
import { unattendedLimitMs } from "../../../src/proxy/io/listeners/impairment.ts";
import { notLong } from "../../tier.ts";
import { until } from "../../until.ts";
import { type DebianHost, DebianHosts, queryApi, startCluster } from "../debian-host.ts";
import { shortDirectory } from "../directory.ts";
import { databaseImage, skip as poolsUnavailable } from "../replication/cluster.ts";
import { checks, findMissing } from "../replication/databases.ts";
import type { Sample } from "../test-hosts.ts";
import { OutsideClients, webPort } from "./reboot-clients.ts";
import { findOrBuildPackage } from "./workstation.ts";

const timeout = 1_800_000;
t.setTimeout(timeout);
const skip = notLong ?? debianHostPackagesMissing() ?? poolsUnavailable;

/** Incompressible, so that a full copy shows in the network's counters. */
const ballastBytes = 128 << 20;
const receivedBytes = "/sys/class/net/eth0/statistics/rx_bytes";
/** The counter starts again with each boot, so this unit saves it after Skein has stopped. */
const counterUnit = `[Unit]
Before=skein.service
[Service]
RemainAfterExit=yes
ExecStop=sh -c "cat ${receivedBytes} >>/root/received"
[Install]
WantedBy=multi-user.target`;

const manifest = {
  name: "shop",
  services: {
    web: { image: "hello:1", ports: [`${webPort}:80`], deploy: { replicas: 2 } },
    db: {
      image: databaseImage,
      command: "serve-postgres",
      hostname: "{{.Node.Hostname}}",
      ports: ["5432:5432"],
      volumes: ["pg:/pg"],
    },
  },
  volumes: { pg: { "x-copies": 2 } },
};

async function deployShop(t: Test) {
  const directory = shortDirectory(t);
  const deb = findOrBuildPackage(directory);
  const resources = new AsyncDisposableStack();
  t.teardown(() => resources.disposeAsync());
  const hosts = resources.use(new DebianHosts("server"));
  const add = async (name: string) => {
    const host = await hosts.add(name);
    resources.defer(() => saveJournal(name, host));
    await host.copy(deb, "/root/skein.deb");
    await host.must("mkdir -p .ssh; apt-get install -y ./skein.deb btrfs-progs keepalived");
    return host;
  };
  const [laptop, ...nodes] = await Promise.all([add("laptop"), add("m1"), add("m2"), add("m3")]);
  const [first] = nodes;
  for (const node of nodes) {
    await node.loadImage(databaseImage);
    await node.must(`echo '${counterUnit}' >/etc/systemd/system/counter.service
      touch received; systemctl enable --now counter`);
  }
  await startCluster(nodes);

  const key = await laptop.must(`ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519
    ssh-keyscan ${first.address} >.ssh/known_hosts; cat .ssh/id_ed25519.pub`);
  await first.must(`echo '${key}' >.ssh/authorized_keys
    echo '${JSON.stringify(manifest)}' >compose.yaml; skein up
    skein node address set ${hosts.spareAddress}`);

  const clients = resources.use(new OutsideClients(await hosts.addNeighbour()));
  clients.startHaproxy(
    directory,
    nodes.map(({ address }) => address),
  );
  clients.watchAddress(hosts.spareAddress);
  clients.startWriter(hosts.spareAddress);
  const cluster = { laptop, nodes, first, clients, address: hosts.spareAddress };
  await awaitRecovery(cluster);
  await first.must(
    `skein exec db sh -c 'head -c ${ballastBytes} /dev/urandom >/pg/ballast; sync /pg/ballast'`,
  );
  // The standby has the ballast once it has a snapshot that is newer.
  const writtenMs = Date.now();
  const hasBallast = async () => {
    const [volume] = JSON.parse(await first.must(queryApi("/v1/protected-volumes")));
    return Date.parse(volume.copies[1].snapshotAt) > writtenMs;
  };
  await until("the standby has the ballast", hasBallast, { pollMs: 500 });
  return cluster;
}

type Cluster = {
  readonly nodes: readonly DebianHost[];
  readonly first: DebianHost;
  readonly clients: OutsideClients;
  readonly address: string;
};

async function saveJournal(name: string, host: DebianHost): Promise<void> {
  const logs = process.env["SKEIN_LOGS"];
  if (!logs) return;
  const { stdout } = await host.shell("journalctl --merge --output=short-precise; skein events");
  writeFileSync(join(logs, `${name}.log`), stdout);
}

async function awaitRecovery({ first, clients }: Cluster): Promise<void> {
  await first.eventually(`${queryApi("/v1/reboot")} | grep -F '"blockers":[]'`);
  const count = clients.commits.length;
  await until("the database commits a row", () => clients.commits.length > count);
}

/** The total of all boots. */
async function countReceivedBytes(node: DebianHost): Promise<number> {
  const counters = await node.must(`cat received ${receivedBytes}`);
  return counters.split("\n").reduce((sum, line) => sum + Number(line), 0);
}

async function expectNoDataLoss(t: Test, cluster: Cluster, work: () => Promise<unknown>) {
  const { nodes, first, clients } = cluster;
  const receivedBefore = await Promise.all(nodes.map(countReceivedBytes));
  const earlier = clients.commits.length;
  await work();
  await awaitRecovery(cluster);
  const commits = [...clients.commits];
  const rows = await first.must(`skein exec db sh -ec "${checks.postgres}"`);
  t.strictSame(findMissing(commits, "postgres", rows), [], `all ${commits.length} rows are there`);
  for (const [index, node] of nodes.entries()) {
    const bytes = (await countReceivedBytes(node)) - (receivedBefore[index] ?? 0);
    t.ok(bytes < ballastBytes, `m${index + 1} got no full copy: it received ${bytes >> 20} MiB`);
  }
  for (const [index, { atMs, server }] of commits.entries().drop(earlier)) {
    const last = commits[index - 1];
    if (last === undefined || atMs - last.atMs < 2_000) continue;
    const pause = `${formatSeconds(atMs - last.atMs)} from ${new Date(last.atMs).toISOString()}`;
    t.comment(`the database paused for ${pause} (m${last.server}, then m${server})`);
  }
}

async function expectNoOutage(t: Test, cluster: Cluster, work: () => Promise<unknown>) {
  const { clients, address } = cluster;
  const stopDirect = await clients.startLoad(address);
  const stopBalanced = await clients.startLoad("127.0.0.1");
  await t.resolves(expectNoDataLoss(t, cluster, work), "the cluster recovers");
  const [direct, balanced] = await Promise.all([stopDirect(), stopBalanced()]);
  const hasFailed = ({ status }: Sample) => status !== 200;
  // The two times are taken by different processes.
  const toleranceMs = 500;
  const spansMove = ({ atMs, tookMs }: Sample) =>
    clients.addressMovesMs.some(
      (moveMs) => atMs < moveMs + toleranceMs && moveMs < atMs + tookMs + toleranceMs,
    );
  const failed = direct.filter(hasFailed);
  t.comment(`${failed.length} of ${direct.length} requests to the floating address failed`);
  t.strictSame(
    failed.filter((sample) => !spansMove(sample)).slice(0, 10),
    [],
    "requests to the address fail only as it moves",
  );
  t.strictSame(
    balanced.filter(hasFailed).slice(0, 10),
    [],
    `none of ${balanced.length} fails through HAProxy`,
  );
}

t.test("three hosts reboot under load", { skip, timeout }, async (t) => {
  const cluster = await deployShop(t);
  const { laptop, nodes, first } = cluster;

  await t.test("a restart of the daemon moves nothing", { timeout }, async (t) => {
    const list =
      "docker inspect -f '{{.Id}} {{.State.StartedAt}}' $(docker ps -q) || true; hostname -I";
    const observe = () => Promise.all(nodes.map((node) => node.must(list)));
    const before = await observe();
    await expectNoOutage(t, cluster, async () => {
      for (const node of nodes) {
        await node.must("systemctl restart skein");
        await awaitRecovery(cluster);
      }
    });
    t.strictSame(await observe(), before, "containers and addresses stay");
  });

  await t.test("a stop of the daemon moves only the database", { timeout }, async (t) => {
    const primary = nodes[Number(cluster.clients.commits.at(-1)?.server) - 1];
    if (primary === undefined) throw new Error("No row names the database's node.");
    const list = (service: string) =>
      primary.must(`docker ps -q -f label=skein.service=shop/${service}`);
    const web = await list("web");
    t.not(await list("db"), "");
    await expectNoOutage(t, cluster, async () => {
      await primary.must("systemctl stop skein");
      t.equal(await list("db"), "");
      t.equal(await list("web"), web);
      const count = cluster.clients.commits.length;
      // If this node holds the address, its outdated routes apply until the address leaves it.
      await until("the database commits again", () => cluster.clients.commits.length > count, {
        timeoutMs: 2 * unattendedLimitMs,
      });
      await primary.must("systemctl start skein");
    });
  });

  await t.test("in turn, by a command that talks to one of them", { timeout }, async (t) => {
    const remote = (script: string) =>
      laptop.must(`export SKEIN_HOST=ssh://${first.address}; ${script} 2>&1`);
    const plan = await remote("skein node reboot --all --dry-run");
    t.match(plan, "shop/db pauses while it moves");
    t.notMatch(plan, "shop/web");
    const bootIds = await Promise.all(nodes.map((node) => node.bootId()));
    await expectNoOutage(t, cluster, async () => {
      t.comment(await remote("skein node reboot --all --yes --wait 3m"));
    });
    for (const node of nodes) t.notOk(bootIds.includes(await node.bootId()), "it has rebooted");
    t.equal(await first.must("skein audit | grep -cw reboot"), "3", "each reboot is audited");
  });

  await t.test("in turn, by a plain reboot", { timeout }, (t) =>
    expectNoOutage(t, cluster, async () => {
      for (const node of nodes) {
        await node.rebootFromInside();
        await awaitRecovery(cluster);
      }
    }),
  );

  await t.test("all at once", { timeout }, (t) =>
    expectNoDataLoss(t, cluster, () => Promise.all(nodes.map((node) => node.rebootFromInside()))),
  );

  await t.test("by a command on the host itself", { timeout }, async (t) => {
    const [, second] = nodes;
    await second.must("systemctl stop skein-shutdown");
    t.match(await second.shell("skein node reboot m2 --yes"), {
      status: 7,
      stderr: "is not active",
    });
    await second.must("systemctl restart skein");
    await second.eventually("systemctl is-active skein-shutdown");
    await awaitRecovery(cluster);
    const bootId = await second.bootId();
    await expectNoOutage(t, cluster, async () => {
      t.match(await second.must("skein node reboot m2 --yes"), "this host, m2, is rebooting");
    });
    t.not(await second.bootId(), bootId);
  });
});
