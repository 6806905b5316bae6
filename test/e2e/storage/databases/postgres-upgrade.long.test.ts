// Takes a real PostgreSQL from version 15 to 18 and back, while a client outside the cluster writes.

import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import { databasesUnavailable } from "../../../../scripts/databases.ts";
import { isInstalled } from "../../../../scripts/test-tools.ts";
import { findTranscriptRunBy } from "../../../printed/transcripts/find.ts";
import { checkTranscript } from "../../../printed/transcripts/report.ts";
import { runTranscript } from "../../../printed/transcripts/run.ts";
import { notLong } from "../../../tier.ts";
import { GuideHosts, postgresImage } from "../../guide-hosts.ts";
import { skip as poolsUnavailable } from "../../replication/cluster.ts";
import { testHostsUnavailable } from "../../test-hosts.ts";
import { startRequestTrap } from "./request-trap.ts";

const skip =
  notLong ??
  testHostsUnavailable() ??
  databasesUnavailable() ??
  (!isInstalled("restic") && "needs restic");
const timeout = 2_400_000;
t.setTimeout(timeout);

// The application needs psql, but not the volume that the image of PostgreSQL declares.
const application = `FROM scratch
COPY --from=${postgresImage} / /
STOPSIGNAL SIGKILL
CMD ["sleep", "infinity"]`;

const composeIn = (folder: string, volume = "data", settings = "{}") => `name: shop
services:
  db:
    image: postgres:\${TAG:-17}
    environment: {POSTGRES_USER: shop, POSTGRES_PASSWORD_FILE: /run/secrets/db_password}
    secrets: [db_password]
    ports: ["127.0.0.1:15432:5432"]
    volumes: ["${volume}:\${TARGET:-/var/lib/postgresql/data}"]
    healthcheck: {test: pg_isready -h 127.0.0.1, interval: 1s, start_period: 2m}
    deploy: {update_config: {monitor: 1s}, labels: {skein.leave-data: "${folder}/pgdata,${folder}/host"}}
  web: {image: "example/shop:1", secrets: [db_password], deploy: {update_config: {monitor: 1s}}}
volumes: {data: ${settings}}
secrets: {db_password: {file: ./db-password.txt}}
`;

const setup = String.raw`
create extension citext;
create table orders (id serial primary key, item citext);
insert into orders (item) values ('Teapot');
create table visits (id int);
create database "second one";
set password_encryption = md5;
create role reader login password 'old';
alter system set max_connections = 30;
alter system set shared_preload_libraries = pg_stat_statements;
alter system set vacuum_defer_cleanup_age = 5;
\! printf '%s\n' "timezone = 'Asia/Tokyo'" "log_line_prefix = 'it''s '" >> $PGDATA/postgresql.conf
\! sed -i -e '1i host all intruder all reject' -e '$ s/scram-sha-256/md5/' $PGDATA/pg_hba.conf
\connect "second one"
create table notes as select generate_series(1, 1000) as id;
grant create on schema public to public;
`;

/** What an upgrade and its undo must both keep. */
const facts = String.raw`
select id, item from orders where item = 'TEAPOT';
select last_value from orders_id_seq;
select name, setting from pg_settings
  where name in ('max_connections', 'shared_preload_libraries', 'TimeZone', 'log_line_prefix');
select md5(pg_read_file('pg_hba.conf'));
\connect "second one"
select count(*), has_schema_privilege('public', 'public', 'create') from notes;
`;

/** Notes each row whose write was acknowledged. */
const writer = `until [ -e stop ]; do
  id=$((id + 1))
  ! psql -qw postgres://shop:first@127.0.0.1:15432/shop?connect_timeout=2 -c "insert into visits values ($id)" 2>/dev/null || echo $id >>written
  sleep 0.3
done`;

const next = "TAG=18 TARGET=/var/lib/postgresql";
const upgrade = "up --upgrade-postgres db";
/** Parts of the requests of an upgrade, in their order. */
const requests = [
  ...['"step":"inspect"', '"phase":"dumping"', '"step":"dump"', '"phase":"replacing"'],
  ...['"step":"replace"', "restore=", '"phase":"starting"', '"step":"configure"', '"step":"load"'],
  ...['"step":"compare"', '"phase":"ending"', '"step":"admit"', '"step":"discard"'],
];

t.test("a major upgrade of PostgreSQL", { skip, timeout }, async (t) => {
  const cluster = await GuideHosts.boot(t, 1);
  const { folder, hosts } = cluster;
  const compose = composeIn.bind(undefined, folder);
  const write = (name: string, text: string) => writeFileSync(join(folder, name), text);
  await Promise.all([cluster.startCluster(), cluster.loadPostgres()]);
  await cluster.loadImage("skein-test/postgres-next:1", "postgres:18");
  write("Dockerfile", application);
  await cluster.must("docker build -t example/shop:1 - < Dockerfile");
  write("db-password.txt", "first\n");
  const socket = join(folder, "trap.sock");
  const awaitRequest = await startRequestTrap(t, socket, hosts.pathOf(1, "/run/skein/skein.sock"));

  async function sql(text: string): Promise<string> {
    write("script.sql", text);
    const psql = "skein exec -i shop/db psql -U shop -qAt -v ON_ERROR_STOP=1 < script.sql";
    return (await cluster.must(psql)).trim();
  }
  let expected = "";
  async function deployOld(manifest: string): Promise<void> {
    await cluster.type("skein down -v --yes", {});
    write("compose.yaml", manifest);
    await cluster.must("skein up");
    await sql(setup);
    await cluster.must("skein restart shop/db");
    expected = await sql(facts);
  }
  async function check(t: Test, major: number): Promise<void> {
    await cluster.untilPrinted("skein ls", /db .* 1\/1 [\s\S]* web .* 1\/1 /);
    t.match(await sql("show server_version"), new RegExp(`^${major}\\.`));
    t.equal(await sql(facts), expected);
    const logIn = "skein exec shop/web psql postgres://reader:old@db/shop -Atc 'select 1'";
    await cluster.untilPrinted(logIn, /^1$/m);
  }
  /** Runs the command that an upgrade has printed. */
  async function undo(t: Test, output: string): Promise<void> {
    const [, command = "false"] = /^to undo this: (.*)/m.exec(output) ?? [];
    t.comment(await cluster.must(`${command} --yes`));
    await check(t, 15);
  }
  async function kill(victim: string, request: string): Promise<void> {
    const sprung = awaitRequest(request).then(() => undefined);
    const line = `echo $$ >cli.pid; ${next} exec skein --host unix://${socket} ${upgrade}`;
    const running = cluster.type(line, {});
    const early = await Promise.race([sprung, running]);
    if (early) throw new Error(`The command has ended before ${request}: ${early.output}`);
    if (victim === "CLI") await cluster.must("kill -9 $(cat cli.pid)");
    else await hosts.signalDaemon(1, "SIGKILL");
    await running;
    if (victim === "CLI") return;
    hosts.startDaemon(1, "--name=n1");
    await cluster.untilPrinted("skein node ls", /ready.*leader/);
  }

  await deployOld(compose());

  await t.test("what cannot work is refused before anything stops", async (t) => {
    const started = await cluster.must("docker ps --quiet");
    t.match(await cluster.type(`${next} skein up`, {}), {
      status: 1,
      output: new RegExp(`are of version 15.*\`skein ${upgrade}\``),
    });
    t.match(await cluster.type(`TAG=18 skein ${upgrade}`, {}), {
      output: /Mount shop_data at \/var\/lib\/postgresql, and not at/,
    });
    await sql("create database closed allow_connections false");
    t.match((await cluster.type(`${next} skein ${upgrade}`, {})).output, /ALLOW_CONNECTIONS/);
    await sql("drop database closed");
    t.equal(await cluster.must("docker ps --quiet"), started);
  });

  await t.test("a dump that does not load leaves the old version with its files", async (t) => {
    await sql("create extension hstore");
    const failed = await cluster.type(`${next} skein ${upgrade}`, {});
    t.comment(failed.output);
    t.match(failed, { status: 1, output: /hstore[\s\S]*The upgrade of shop\/db was undone/ });
    await check(t, 15);
    await sql("drop extension hstore");
  });

  await t.test("rows that the new version lacks fail the upgrade", async (t) => {
    // The load refreshes the view, which empties the table without an error.
    await sql(`create table hidden as select 1 as id;
create function hide() returns event_trigger language plpgsql as 'begin delete from public.hidden; end';
create materialized view last as select 1;
create event trigger hide on ddl_command_end execute function hide();`);
    const failed = await cluster.type(`${next} skein ${upgrade}`, {});
    t.match(failed, { status: 1, output: /It lacks shop: public.hidden with 1 rows/ });
    await check(t, 15);
    await sql("drop event trigger hide");
  });

  for (const request of ['"step":"dump"', '"step":"load"']) {
    await t.test(`--abort goes back from ${request}`, async (t) => {
      await kill("CLI", request);
      t.match((await cluster.type("skein up", {})).output, `continue it with \`skein ${upgrade}\``);
      await cluster.must("skein volume restore shop_data --abort");
      await check(t, 15);
      t.notMatch(await cluster.must("skein rollback --to 1 --dry-run 2>&1"), "has run on the data");
    });
  }

  for (const victim of ["CLI", "daemon"]) {
    await t.test(`killing the ${victim} at each step loses no write`, async (t) => {
      await sql("truncate visits");
      await cluster.must("rm -f stop written");
      const writing = cluster.type(writer, {});
      await cluster.untilPrinted("cat written", /^\d/);
      for (const request of requests) await kill(victim, request);
      const output = await cluster.must(`${next} skein ${upgrade}`);
      await check(t, 18);
      write("stop", "");
      await writing;
      const written = readFileSync(join(folder, "written"), "utf8").trim().split("\n");
      const rows = (await sql("table visits")).split("\n");
      t.strictSame([...new Set(written).difference(new Set(rows))], []);
      t.equal(await cluster.must(`ls ${hosts.dataPath(1)}/skein-upgrades`), "");
      if (victim === "CLI") return await undo(t, output);
      await cluster.must("skein rollback --data --yes");
      await check(t, 15);
    });
  }

  const places = [
    ["a synced folder", compose("./pgdata"), false],
    ["a host path", compose(join(folder, "host")), false],
    ["a pool", compose("data", "{x-snapshots: {hourly: 1}}"), poolsUnavailable],
  ] as const;
  for (const [place, manifest, skip] of places) {
    await t.test(`in ${place}`, { skip }, async (t) => {
      await deployOld(manifest);
      const output = await cluster.must(`${next} skein ${upgrade}`);
      t.comment(output);
      t.match(output, /has no setting vacuum_defer_cleanup_age/);
      await check(t, 18);
      await undo(t, output);
    });
  }

  await t.test("the guide works as printed, and the new files get a backup", async (t) => {
    await deployOld(compose());
    mkdirSync(join(folder, "repository"));
    await cluster.must("echo RESTIC_PASSWORD=secret | skein secret set backups");
    // It exits with 1, because it does not cover the host path above.
    await cluster.type(`skein backup --to ${folder}/repository --secret backups`, {});
    const transcript = findTranscriptRunBy(import.meta.filename, "docs/how-to/update-a-service.md");
    const results = await runTranscript(transcript.blocks, {
      type: cluster.type,
      context: undefined,
      repeatReadOnlyMs: 30_000,
    });
    checkTranscript(t, transcript, results);
    await check(t, 18);
    const logIn = (password: string) =>
      `skein exec shop/web sh -c 'PGPASSWORD=${password} psql -h db -U shop -c "table orders"'`;
    t.match(await cluster.must(logIn("$(cat /run/secrets/db_password)")), /Teapot/);
    t.match((await cluster.type(logIn("first"), {})).output, /authentication failed/);
  });
});
