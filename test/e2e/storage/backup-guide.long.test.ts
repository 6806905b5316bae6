// Follows docs/how-to/backup-and-restore.md with real databases: migrations, backups and restores.
// A directory takes the place of the S3 bucket.

import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { isInstalled } from "../../../scripts/test-tools.ts";
import { findTranscriptRunBy } from "../../printed/transcripts/find.ts";
import { checkTranscript } from "../../printed/transcripts/report.ts";
import { runTranscript } from "../../printed/transcripts/run.ts";
import { notLong } from "../../tier.ts";
import { GuideHosts, postgresImage } from "../guide-hosts.ts";
import { exampleRepository } from "../replication/disaster-files.ts";
import { testHostsUnavailable } from "../test-hosts.ts";

const skip = notLong ?? testHostsUnavailable() ?? (!isInstalled("restic") && "needs restic");
const timeout = 900_000;
t.setTimeout(timeout);

/** By the version of the guide's application. */
const migrations = {
  1: "create table if not exists orders (item text)",
  2: "alter table order_list add column total integer",
  3: "alter table orders add column if not exists total integer",
};

/** The application needs psql, but not the volume that the image of PostgreSQL declares. */
const dockerfile = `FROM scratch
COPY --from=${postgresImage} / /
COPY manage.py /
ARG SQL
ENV SQL=$SQL
STOPSIGNAL SIGKILL
CMD ["sleep", "infinity"]
`;
const migrate = `#!/bin/sh
PGPASSWORD=$(cat /run/secrets/db_password) exec psql -h db -U shop -c "$SQL"
`;
const notes = 'FROM sqlite\nSTOPSIGNAL SIGKILL\nCMD ["sleep", "infinity"]';
const wiki = `name: wiki
services:
  app: {image: "skein-test/web:1", volumes: ["pages:/pages"], deploy: {update_config: {monitor: 1s}}}
volumes: {pages: {}}
`;

t.test("the guide to backups works as printed", { skip, timeout }, async (t) => {
  const cluster = await GuideHosts.boot(t, 1);
  const { folder } = cluster;
  const repository = join(folder, "repository");
  for (const name of ["repository", "app"]) mkdirSync(join(folder, name));
  writeFileSync(join(folder, "app/Dockerfile"), dockerfile);
  writeFileSync(join(folder, "app/manage.py"), migrate, { mode: 0o755 });
  writeFileSync(join(folder, "wiki.yaml"), wiki);
  await Promise.all([cluster.startCluster(), cluster.loadPostgres()]);
  await cluster.loadImage("skein-test/mariadb:1", "mariadb:11");
  await cluster.loadImage("skein-test/sqlite:1", "sqlite");
  await cluster.must(`printf '${notes}' | docker build -t example/notes:1 -`);
  for (const [version, sql] of Object.entries(migrations))
    await cluster.must(`docker build -t example/shop:${version} --build-arg 'SQL=${sql}' app`);
  await cluster.must("skein up -f wiki.yaml; skein exec wiki/app sh -c 'echo first >/pages/start'");

  const psql = "skein exec shop/db psql -U shop -At -c";
  const mariadb = "skein exec blog/db mariadb -N -h 127.0.0.1 -u blog -pchange-me blog -e";
  const sqlite = "skein exec notes/app sqlite3 /data/app.db";
  const loseRow = (project: string, sql: string) => ({
    command: new RegExp(`^skein volume restore ${project}_data `),
    before: [
      `${sql} "create table pages (title text); insert into pages values ('kept')"`,
      `skein volume backup ${project}_data; ${sql} 'delete from pages'`,
    ],
    after: [`${sql} 'select title from pages' | grep kept`],
  });
  const transcript = findTranscriptRunBy(import.meta.filename, "docs/how-to/backup-and-restore.md");
  const results = await runTranscript(transcript.blocks, {
    type: cluster.type,
    context: undefined,
    replace: { [exampleRepository]: repository },
    repeatReadOnlyMs: 30_000,
    rules: [
      {
        command: /^skein volume restore wiki(?:_pages)? /,
        before: ["skein exec wiki/app sh -c 'echo mistake >/pages/start'"],
        after: ["skein exec wiki/app cat /pages/start | grep first"],
      },
      { command: /^skein up/, prose: /version 2 has a mistake/, status: 1 },
      {
        command: /^skein volume restore shop_data /,
        before: [`${psql} 'delete from orders'`],
        after: [`${psql} 'select total from orders'`, "skein exec shop/web true"],
      },
      // The backups that follow the last restores would take a minute.
      {
        command: /^skein backup --status/,
        before: ["skein volume backup blog/; skein volume backup notes/"],
      },
      loseRow("blog", mariadb),
      loseRow("notes", sqlite),
    ],
  });
  checkTranscript(t, transcript, results);
});
