// Follows docs/how-to/backup-and-restore.md with real databases: they are backed up under load, their
// host is destroyed, and another one takes over.

import { execFileSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import t from "tap";
import { parse } from "yaml";
import { isInstalled } from "../../../scripts/test-tools.ts";
import type { CoverageRow } from "../../../src/api/contract/cluster/cluster-backup.ts";
import { notLong } from "../../tier.ts";
import { ClusterObserver } from "../cluster-observer.ts";
import { shortDirectory } from "../directory.ts";
import { buildImage } from "../images/build.ts";
import { outputOf } from "../kubernetes/cluster.ts";
import { fromGuide } from "../replication/disaster-files.ts";
import { TestHosts, testHostsUnavailable } from "../test-hosts.ts";

const skip = notLong ?? testHostsUnavailable() ?? (!isInstalled("restic") && "needs restic");
const timeout = 1_200_000;
t.setTimeout(timeout);

/** The exit status of a volume's backup that has failed. */
const conflictStatus = 7;
const postgresImage = "skein-test/postgres:1";
const clientsImage = "skein-test/sql-clients:1";
const quick = { stop_grace_period: "5s", deploy: { update_config: { monitor: "1s" } } };
const createTable = "create table if not exists commits (id integer primary key, padding text)";
const migration = `#!/bin/sh
PGPASSWORD=$(cat /run/secrets/db_password) exec psql -h db -U shop -c '${createTable}'`;
const idle = { ...quick, entrypoint: ["sleep"], command: ["infinity"], init: true };

/**
 * `services` replaces the guide's images. `client` reads SQL from its input. `load` selects the
 * guide's code blocks that load and check the dump.
 */
const databases = [
  {
    project: "shop",
    services: {
      db: { ...quick, image: postgresImage },
      web: {
        ...quick,
        image: postgresImage,
        command: ["sleep", "infinity"],
        init: true,
        volumes: ["./manage.py:/manage.py:ro"],
      },
    },
    client: "skein exec -T shop/db psql -qAt -v ON_ERROR_STOP=1 -U shop",
    load: [
      "tar -cT /dev/null | skein volume import shop_data - --replace --force --yes",
      `skein exec -T shop/db sh -c 'psql -q -o /dev/null -h 127.0.0.1 -U`,
      "skein exec shop/db pg_amcheck -U shop --install-missing --heapallindexed shop",
    ],
    verdict: /^(?!.*(?:heap table|btree index))/s,
  },
  {
    project: "blog",
    services: { db: { ...quick, image: clientsImage } },
    client: "skein exec -T blog/db mariadb -N -h 127.0.0.1 -u blog -pchange-me blog",
    load: [`skein exec -T blog/db sh -c 'MYSQL_PWD="$MARIADB_PASSWORD" mariadb -h 127.0.0.1 -u`],
    verdict: /blog.commits +OK/,
  },
  {
    project: "notes",
    services: { app: { ...idle, image: clientsImage } },
    client: "skein exec -T notes/app sqlite3 -bail -cmd '.timeout 60000' /data/app.db",
    load: ["skein exec notes/app sqlite3 -cmd"],
    verdict: /^ok$/m,
  },
];

/** Each insert commits alone, and the updates keep changing earlier pages. */
const writeForever = `awk -v q="'" 'BEGIN { for (i = 1; ; i++) {
  printf "insert into commits values (%d, %s%0500d%s);\\n", i, q, i, q
  printf "update commits set padding = %s%0500d%s where id = %d;\\n", q, i, q, 1 + rand() * i } }'`;

/** Makes a script of the guide comparable with its form on one line. */
const toOneLine = (script: string) =>
  script
    .trim()
    .replace(/\\\n */g, "")
    .replace("\n", "; ");

t.test("databases on plain volumes survive a rebuild", { skip, timeout }, async (t) => {
  const directory = shortDirectory(t);
  for (const image of [postgresImage, clientsImage]) buildImage(image, directory);
  execFileSync("docker", [
    "save",
    "-o",
    join(directory, "images.tar"),
    postgresImage,
    clientsImage,
  ]);
  const hosts = await TestHosts.start(2);
  t.teardown(() => hosts[Symbol.asyncDispose]());
  const watch = new ClusterObserver(t, hosts, [1, 2]);
  let host = 1;
  const toArgv = (script: string) => [
    "sh",
    "-ec",
    `exec 2>&1; cd ${directory}; skein() { ${hosts.program} "$@"; }
    ${script.replaceAll("URL", join(directory, "repository"))}`,
  ];
  const attempt = async (script: string) => {
    const result = await hosts.execAsync(host, toArgv(script));
    t.comment(`$ ${script}\n${result.stdout}`);
    return result;
  };
  const sh = async (script: string) => outputOf([script], await attempt(script));
  const query = (client: string, sql: string) => sh(`echo "${sql};" | ${client}`);
  const write = (name: string, text: string) => {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), text, { mode: 0o755 });
  };
  const listCoverage = async (): Promise<CoverageRow[]> => {
    const { coverage } = await hosts.skeinJson<{ coverage: CoverageRow[] }>(
      host,
      "backup",
      "--status",
    );
    return databases.flatMap(({ project }) =>
      coverage.filter(({ name }) => name === `${project}_data`),
    );
  };
  const deployAll = () =>
    Promise.all(databases.map(({ project }) => sh(`cd ${project}; skein up`)));

  mkdirSync(join(directory, "repository"));
  write("cluster-backup.env", "RESTIC_PASSWORD=correct-horse\n");
  write("shop/db-password.txt", "battery-staple");
  write("shop/manage.py", migration);
  for (const { project, services } of databases) {
    const withoutDump = { ...parse(fromGuide(`name: ${project}\n`)), volumes: { data: {} } };
    write(`${project}/compose.yaml`, JSON.stringify(withoutDump));
    write(`${project}/compose.override.yaml`, JSON.stringify({ services }));
  }
  await Promise.all([
    watch.startCluster({ flags: ["--runtime=docker"], members: [1] }),
    sh("docker load -q -i images.tar"),
  ]);
  await deployAll();
  await query(databases[1]?.client ?? "", createTable);
  await query(databases[2]?.client ?? "", `pragma journal_mode = wal; ${createTable}`);

  t.match(await sh(fromGuide("--secret cluster-backup")), /uploading the image .* of \d/);
  t.match(await sh("skein status || true"), /PostgreSQL while they were in use/);
  const unsafe = await listCoverage();
  for (const [i, { project }] of databases.entries()) {
    const { before, dump } = parse(fromGuide(`name: ${project}\n`)).volumes.data["x-backup"];
    const suggested = parse(unsafe[i]?.remedy?.split("`")[1] ?? "")?.["x-backup"];
    t.equal(unsafe[i]?.state, "unsafe", `${project} has no dump yet`);
    t.strictSame(
      suggested,
      { before: toOneLine(before), dump },
      "the remedy has the guide's lines",
    );
  }

  const listContainers = () => sh("docker ps -q | sort");
  const containers = await listContainers();
  const withCommand = (project: string, settings: object) => {
    const file = parse(fromGuide(`name: ${project}\n`));
    Object.assign(file.volumes.data["x-backup"], settings);
    write(`${project}/compose.yaml`, JSON.stringify(file));
    return attempt(`cd ${project}; skein up; skein volume backup ${project}_data`);
  };
  t.match(await withCommand("shop", { before: "pg_dumpall -U nobody" }), {
    status: conflictStatus,
  });
  t.match(await sh("skein status || true"), /role "nobody" does not exist/);
  const noDump = await withCommand("blog", { before: "true" });
  t.match(noDump, { status: conflictStatus, stdout: /did not write the file/ });
  const slow = await withCommand("notes", { before: "sleep 4321", timeout: "2s" });
  t.match(slow, { status: conflictStatus, stdout: /did not finish within 2s/ });
  await watch.until("the slow command has ended", 30_000, async () => {
    return !(await sh("skein exec notes/app ps")).includes("sleep 4321");
  });
  for (const { project } of databases)
    t.match(await withCommand(project, {}), { status: 0, stdout: /with the dump/ }, project);
  t.equal(await listContainers(), containers, "changing the command restarts nothing");

  for (const { client } of databases) {
    const writer = hosts.open(1, toArgv(`${writeForever} | ${client}`));
    writer.stdout.resume();
  }
  const countRows = () =>
    Promise.all(
      databases.map(async ({ client }) =>
        Number(await query(client, "select count(*) from commits")),
      ),
    );
  await watch.until("all databases are under load", 120_000, async () =>
    (await countRows()).every((count) => count > 1_000),
  );
  const committed = await countRows();
  await sh("skein backup --now");
  const later = await countRows();
  for (const [i, row] of (await listCoverage()).entries()) {
    t.has(row, { state: "backed_up", method: "dump" }, row.name);
    t.ok(Number(later[i]) > Number(committed[i]), `${row.name} was written to meanwhile`);
  }

  await hosts.kill(1);
  host = 2;
  await watch.startCluster({ flags: ["--runtime=docker"], members: [2] });
  // It fails if a database does not start on the files that were read while in use.
  const { stdout: steps } = await attempt(fromGuide("--secret-file cluster-backup.env\n"));
  // Those files may be intact by luck, and must not be what passes the check.
  await sh(
    "skein exec notes/app sh -c 'sqlite3 /data/app.db \"pragma wal_checkpoint(truncate)\"; dd if=/dev/urandom of=/data/app.db bs=4096 seek=1 count=20 conv=notrunc'",
  );
  for (const [i, { project, client, load, verdict }] of databases.entries()) {
    t.match(steps, new RegExp(`${project}_data was read while in use.* Load the dump /`));
    const script = [...new Set(load.map(fromGuide))].join("");
    for (const line of script.match(/^(?:skein cp|tar|skein exec -T) .*/gm) ?? [])
      t.match(steps, line, "the restore prints the guide's step");
    t.match(await sh(script), verdict, `${project} passes its integrity check`);
    const kept = await query(client, `select count(*) from commits where id <= ${committed[i]}`);
    t.equal(Number(kept), committed[i], `${project} has every row from before the backup`);
  }
  await sh(fromGuide("skein backup --resume"));
  await sh("skein backup --now");
  for (const row of await listCoverage()) t.has(row, { state: "backed_up", method: "dump" });
});
