// Opens what two Docker nodes of release 0.3 stored. `recording/populate.sh` shows what that is.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import { skein } from "../../scripts/run.ts";
import { isInstalled, sshdWithoutHome } from "../../scripts/test-tools.ts";
import type { ServiceView } from "../../src/api/contract/index.ts";
import { skip as poolsUnavailable } from "../e2e/replication/cluster.ts";
import { matchWhole } from "../match-whole.ts";
import { notFull } from "../tier.ts";
import { DockerCluster } from "./docker-cluster.ts";
import { extractArchive } from "./release.ts";

const missing = ["restic", "git", "/usr/sbin/sshd"].find((program) => !isInstalled(program));
const skip = missing ? `needs ${missing}` : poolsUnavailable;
const timeout = 800_000;

const runningServices = ["ledger/db", "notes/notes", "site/web", "wiki/wiki"];

async function bootWithArchive(t: Test): Promise<DockerCluster> {
  const cluster = await DockerCluster.boot(t, [skein, skein]);
  extractArchive("98ce1d67", cluster.directory);
  return cluster;
}

function readRecorded({ directory }: DockerCluster, name: string) {
  return JSON.parse(readFileSync(join(directory, "before", `${name}.json`), "utf8"));
}

function readFiles(cluster: DockerCluster, service: string, paths: string): Promise<string> {
  return cluster.sh(1, `skein exec ${service} /files read ${paths}`);
}

function untilRunning(cluster: DockerCluster, services: readonly string[]): Promise<void> {
  return cluster.until("the services run", async () => {
    const running = (await cluster.watch.tasks(1))
      .filter(({ status }) => status === "running")
      .map(({ namespace, service }) => `${namespace}/${service}`);
    return services.every((service) => running.includes(service));
  });
}

/** What the data directories and both kinds of cluster backup have in common. */
async function checkSettings(t: Test, cluster: DockerCluster): Promise<void> {
  const { hosts } = cluster;
  t.equal(await readFiles(cluster, "site/web", "/page"), "first edition");
  t.equal(await readFiles(cluster, "wiki/wiki", "/pages/start"), "welcome");
  const { objects } = JSON.parse(await cluster.sh(1, "skein plan -f notes.yaml --json"));
  matchWhole(
    t,
    objects,
    Array(6).fill({ action: "none" }),
    "the objects are as their manifest says",
  );
  t.equal(await cluster.sh(1, "skein source key"), await cluster.sh(1, "cat before/age-recipient"));
  const [{ name, spec }] = readRecorded(cluster, "policies");
  matchWhole(t, await hosts.skeinJson(1, "policy", "ls"), [{ name, spec }]);
  matchWhole(t, await hosts.skeinJson(1, "notify", "ls"), { receivers: [{ name: "pager" }] });
}

t.test("the data of 98ce1d67 loads completely", { skip, timeout }, async (t) => {
  const cluster = await bootWithArchive(t);
  const { hosts, watch } = cluster;
  // The cluster adds to its repository, and deletes backups by their age.
  await cluster.sh(1, "cp --archive volume-backups recorded-backups");
  await cluster.sh(
    1,
    `mkdir /run/sshd; /usr/sbin/sshd -f /run/shared/sshd_config -o ${sshdWithoutHome}`,
  );
  await Promise.all(
    cluster.numbers.map(async (number) => {
      await cluster.sh(
        number,
        `docker load --input image.tar
        engine=$(docker info --format '{{.DockerRootDir}}')
        cp --archive --remove-destination m${number}/volumes "$engine"
        cp --archive m${number}/skein /var/lib`,
      );
      await hosts.restartEngine(number);
    }),
  );
  for (const number of cluster.numbers) hosts.startDaemon(number);
  await cluster.untilReady();
  await cluster.untilVersionRaised();
  await untilRunning(cluster, runningServices);

  await t.test("tasks read their pool, claim, secrets and configs", async (t) => {
    t.equal(await readFiles(cluster, "ledger/db", "/rows/row /run/secrets/pin"), "live\n1234");
    t.equal(
      await readFiles(cluster, "notes/notes", "/data/row /secret/word"),
      "in the claim\nsealed",
    );
    await checkSettings(t, cluster);
  });

  await t.test("the sources sync a new commit without replacing anything", async (t) => {
    const containers = watch.allContainers();
    const commit = await cluster.sh(
      1,
      "cd repository; git commit -q --allow-empty -m Next; git rev-parse HEAD",
    );
    await Promise.all(["site", "wiki"].map((name) => cluster.sh(1, `skein source sync ${name}`)));
    matchWhole(t, await hosts.skeinJson(1, "source", "ls"), [
      { synced: { commit } },
      { synced: { commit } },
    ]);
    const revisionsOf = (services: readonly ServiceView[]) =>
      services.map(({ name, revision, spec }) => ({ name, revision, spec }));
    t.strictSame(
      revisionsOf(await hosts.skeinJson(1, "ls")),
      revisionsOf(readRecorded(cluster, "services")),
    );
    t.strictSame(watch.allContainers(), containers);
  });

  await t.test(
    "the standby takes over with the latest data",
    { skip: notFull ?? false },
    async (t) => {
      const task = (await watch.tasks(1)).find(({ namespace }) => namespace === "ledger");
      await cluster.sh(1, "skein exec ledger/db /files write /rows/new upgraded");
      await cluster.sh(
        1,
        `skein volume move ledger_rows --to ${task?.node === "m1" ? "m2" : "m1"}`,
      );
      t.equal(await readFiles(cluster, "ledger/db", "/rows/row /rows/new"), "live\nupgraded");
    },
  );

  await t.test("the snapshot and the volume's backup are restored", async (t) => {
    const restore = async (flags: string) => {
      await cluster.sh(1, `skein volume restore ledger_rows --yes ${flags}`);
      await untilRunning(cluster, ["ledger/db"]);
      return await readFiles(cluster, "ledger/db", "/rows/row");
    };
    t.equal(await restore(`--snapshot ${readRecorded(cluster, "snapshot").id}`), "in the snapshot");
    t.equal(
      await restore("--from /run/shared/recorded-backups --secret-file restic.env"),
      "in the backup",
    );
  });
});

t.test(
  "a cluster is rebuilt from the repositories of 98ce1d67",
  { skip: notFull ?? skip, timeout },
  async (t) => {
    const cluster = await bootWithArchive(t);
    await cluster.form();
    await t.rejects(
      cluster.sh(1, "skein restore --from /run/shared/cluster-backups --secret-file restic.env"),
      /except for notes_data-notes-0-\w+\./,
      "only the claim has no backup",
    );
    await untilRunning(cluster, ["ledger/db", "site/web", "wiki/wiki"]);
    t.equal(
      await readFiles(cluster, "ledger/db", "/rows/row /run/secrets/pin"),
      "in the backup\n1234",
    );
    await checkSettings(t, cluster);
  },
);

t.test(
  "one namespace is restored from the repositories of 98ce1d67",
  { skip: notFull ?? skip, timeout },
  async (t) => {
    const cluster = await bootWithArchive(t);
    await cluster.form();
    await cluster.sh(
      1,
      "skein restore --from /run/shared/cluster-backups --secret-file restic.env -n ledger",
    );
    await untilRunning(cluster, ["ledger/db"]);
    t.equal(
      await readFiles(cluster, "ledger/db", "/rows/row /run/secrets/pin"),
      "in the backup\n1234",
    );
    t.notMatch(
      await cluster.sh(1, "skein ls; skein secret ls; skein notify ls"),
      /wiki|cluster-backup|pager/,
    );
    t.notMatch(await cluster.sh(1, "skein backup --status"), /paused/);
  },
);

t.test(
  "a backup file of 98ce1d67 is restored into a new cluster",
  { skip: notFull ?? skip, timeout },
  async (t) => {
    const cluster = await bootWithArchive(t);
    await cluster.sh(1, "docker load --input image.tar");
    await cluster.form();
    await cluster.sh(1, "skein restore --detach backup.json --passphrase-file passphrase");
    await untilRunning(cluster, ["site/web", "wiki/wiki"]);
    await checkSettings(t, cluster);
  },
);
