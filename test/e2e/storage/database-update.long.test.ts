// Updates a real PostgreSQL: a failing image and its undoing.

import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import { databasesUnavailable } from "../../../scripts/databases.ts";
import { notLong } from "../../tier.ts";
import { GuideHosts, postgresImage } from "../guide-hosts.ts";
import { buildImage } from "../images/build.ts";
import { skip as poolsUnavailable } from "../replication/cluster.ts";
import { testHostsUnavailable } from "../test-hosts.ts";

const skip = notLong ?? testHostsUnavailable() ?? databasesUnavailable() ?? false;
const timeout = 1_200_000;
t.setTimeout(timeout);

const nextImage = "skein-test/postgres-next:1";

const dockerfiles = {
  // The application needs psql, but not the volume that the image of PostgreSQL declares.
  "example/shop:1": `FROM scratch
COPY --from=${postgresImage} / /
STOPSIGNAL SIGKILL
CMD ["sleep", "infinity"]`,
  "postgres:17.9": `FROM postgres:17
ENTRYPOINT ["sh", "-c", "echo converted > $PGDATA/global/pg_control; exit 1"]`,
};

const compose = `name: shop
services:
  db:
    image: postgres:\${TAG:-17}
    environment: {POSTGRES_USER: shop, POSTGRES_PASSWORD_FILE: /run/secrets/db_password}
    secrets: [db_password]
    volumes: ["data:/var/lib/postgresql/data"]
    healthcheck: {test: pg_isready -h 127.0.0.1, interval: 5s, start_period: 2m}
  web: {image: "example/shop:1", secrets: [db_password]}
volumes: {data: {}}
secrets: {db_password: {file: ./db-password.txt}}
`;

t.test("updates of PostgreSQL keep its data", { skip, timeout }, async (t) => {
  const cluster = await GuideHosts.boot(t, 1);
  const { folder } = cluster;
  await Promise.all([cluster.startCluster(), cluster.loadPostgres()]);
  buildImage(nextImage, folder);
  execFileSync("docker", ["save", "--output", join(folder, "next.tar"), nextImage]);
  await cluster.must(`docker load --input next.tar; docker tag ${nextImage} postgres:18`);
  await cluster.must("docker tag postgres:18 postgres:latest");
  for (const [image, dockerfile] of Object.entries(dockerfiles)) {
    writeFileSync(join(folder, "Dockerfile"), dockerfile);
    await cluster.must(`docker build -t ${image} - < Dockerfile`);
  }
  writeFileSync(join(folder, "compose.yaml"), compose);
  writeFileSync(join(folder, "db-password.txt"), "first\n");
  const sql = (text: string) => cluster.must(`skein exec shop/db psql -U shop -At -c "${text}"`);
  const readOrders = async () => (await sql("select item from orders order by 1")).trim();
  await cluster.must("skein up");
  await sql("create table orders as select 'teapot' as item");

  await t.test("a new major version is refused, also under a tag without one", async (t) => {
    const started = await sql("select pg_postmaster_start_time()");
    for (const tag of ["18", "latest"]) {
      const output = /has PostgreSQL 18, but .* are of version 15.*--upgrade-postgres db/;
      t.match(await cluster.type(`TAG=${tag} skein up`, {}), { status: 1, output });
    }
    t.equal(await sql("select pg_postmaster_start_time()"), started, "it was never stopped");
    await cluster.must("skein up");
    t.equal(await readOrders(), "teapot");
  });

  /** Adds an order, and lets an update damage the files. */
  async function failUpdate(t: Test, order: string) {
    await sql(`insert into orders values ('${order}')`);
    const failed = await cluster.type("TAG=17.9 skein up", {});
    t.match(failed, { status: 1, output: /Its data went back too/ });
    t.match(await readOrders(), order);
    t.match(await cluster.must("skein ls"), / db .* 1\/1 .* postgres:17@/);
  }

  await t.test("a failed update returns the files by itself", (t) => failUpdate(t, "cup"));

  await t.test("in a pool, it does so from a snapshot", { skip: poolsUnavailable }, async (t) => {
    const pooled = compose.replace("{data: {}}", "{data: {x-snapshots: {hourly: 1}}}");
    writeFileSync(join(folder, "compose.yaml"), pooled);
    await cluster.must("skein up");
    await failUpdate(t, "saucer");
  });
});
