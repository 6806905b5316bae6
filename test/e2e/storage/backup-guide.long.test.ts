// Follows docs/how-to/backup-and-restore.md with a real PostgreSQL: migrations, dumps and a restore.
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
  for (const [version, sql] of Object.entries(migrations))
    await cluster.must(`docker build -t example/shop:${version} --build-arg 'SQL=${sql}' app`);
  await cluster.must("skein up -f wiki.yaml; skein exec wiki/app sh -c 'echo first >/pages/start'");

  const psql = "skein exec shop/db psql -U shop -At -c";
  const expectRefusedRestore = async () => {
    const restore = "skein volume restore shop_data --from backup --replace";
    t.match(await cluster.type(restore, {}), { status: 2, output: /skein stop shop\/web$/m });
  };
  const transcript = findTranscriptRunBy(import.meta.filename, "docs/how-to/backup-and-restore.md");
  const results = await runTranscript(transcript.blocks, {
    type: cluster.type,
    context: undefined,
    replace: { [exampleRepository]: repository },
    repeatReadOnlyMs: 30_000,
    rules: [
      {
        command: /^skein volume restore wiki_pages /,
        before: ["skein exec wiki/app sh -c 'echo mistake >/pages/start'"],
        after: ["skein exec wiki/app cat /pages/start | grep first"],
      },
      { command: /^skein up/, prose: /version 2 has a mistake/, status: 1 },
      { prose: /deleted all orders/, before: [`${psql} 'delete from orders'`] },
      { command: /^skein stop -n shop web/, before: [expectRefusedRestore] },
      {
        command: /^skein cp shop\/db/,
        before: [() => cluster.untilPrinted("skein status --json || true", /dump_not_loaded/)],
      },
      { command: /^skein job run /, after: [`${psql} 'select total from orders'`] },
    ],
  });
  checkTranscript(t, transcript, results);
});
