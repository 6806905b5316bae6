import { execFileSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { composeProgram } from "../../../scripts/compose-tool.ts";
import { skein } from "../../../scripts/run.ts";
import { notLong } from "../../tier.ts";
import { clusterUnavailable, ProbeCluster } from "../discovery/cluster.ts";
import { buildImage } from "../images/build.ts";

/** `SKEIN_COMPOSE` names another Compose program than the one that `setup:test` installs. */
const compose = process.env["SKEIN_COMPOSE"] ?? composeProgram;
const skip = notLong ?? clusterUnavailable() ?? (!existsSync(compose) && `needs ${compose}`);
const timeout = 1_200_000;
const postgres = "skein-test/postgres:1";
/** Not the first node, which placement would choose anyway. */
const origin = 2;

const file = `
services:
  db:
    image: ${postgres}
    restart: always
    labels: [role=db]
    environment: {POSTGRES_PASSWORD: secret}
    volumes: ["db:/var/lib/postgresql/data"]
  app:
    image: skein-test/web:1
    restart: unless-stopped
    labels: [role=app]
    ports: ["8080:80"]
    volumes: ["./data:/data", "/sessions"]
    depends_on: [db]
  seed:
    image: skein-test/web:1
    command: sh -c "echo run >> /data/seeded"
    volumes: ["./data:/data"]
volumes: {db: {}}
`;

t.setTimeout(timeout);

t.test(
  "a PostgreSQL application moves from Compose to three nodes and back",
  { skip, timeout },
  async (t) => {
    const cluster = await ProbeCluster.start(t);
    const { hosts, directory, watch } = cluster;
    const [project, clone] = [join(directory, "shop"), join(directory, "clone", "shop")];
    mkdirSync(project);
    writeFileSync(join(project, "compose.yaml"), file);
    cpSync(project, clone, { recursive: true });
    buildImage(postgres, directory);
    execFileSync("docker", ["save", "--output", join(directory, "image.tar"), postgres]);

    const run = (...argv: string[]) => cluster.run(origin, "env", "-C", project, ...argv);
    const fromClone = (...args: string[]) => cluster.run(3, "env", "-C", clone, skein, ...args);
    const running = async (label: string) =>
      (await run("docker", "ps", "-qf", `label=${label}`)).split("\n").filter(Boolean);
    const exec = async (role: string, ...argv: string[]) =>
      await run("docker", "exec", (await running(`role=${role}`)).join(), ...argv);
    const sql = (query: string) =>
      exec("db", "psql", "postgres://postgres:secret@127.0.0.1", "-Atc", query);
    const sh = (script: string) => exec("app", "sh", "-c", script);
    const stages: string[] = [];
    const writeAndCheck = async (stage: string) => {
      await watch.until("the application responds", 120_000, () =>
        Promise.all([
          sql("create table if not exists stages (id serial, name text)"),
          sh("true"),
        ]).then(
          () => true,
          () => false,
        ),
      );
      stages.push(stage);
      await sql(`insert into stages (name) values ('${stage}')`);
      t.equal(
        await sql("select name from stages order by id"),
        stages.join("\n"),
        `${stage}: all rows`,
      );
      for (const path of ["/data/stages", "/sessions/stages"])
        t.equal(
          await sh(`echo ${stage} >> ${path}; cat ${path}`),
          stages.join("\n"),
          `${stage}: all of ${path}`,
        );
    };

    await run("docker", "load", "--input", join(directory, "image.tar"));
    await run(compose, "up", "-d");
    await writeAndCheck("compose");
    const digest = await run("sh", "-c", "head -c 500M /dev/urandom | tee data/large | md5sum");

    t.match(await run(skein, "plan"), /would stop the Compose container shop.db.1 on m2/);
    await t.rejects(run(skein, "up"), /shop.app.1 on m2.*--take-over/s, "a script needs the flag");
    t.equal((await running("com.docker.compose.project")).length, 2, "Compose still runs");
    t.notMatch(await run(skein, "volume", "locations"), /shop/, "nothing is recorded");

    const taken = await run(skein, "up", "--take-over");
    t.comment(taken);
    t.match(taken, "./data is used in place");
    await writeAndCheck("skein");
    await watch.until("the port that Compose had responds", 60_000, async () => {
      const [sample] = await hosts.request([{ host: hosts.address(origin), port: 8080 }], 1);
      return sample?.status === 200;
    });

    const app = await running("role=app");
    t.match(await fromClone("up"), `./data stays ${project}/data on m2`);
    t.strictSame(await running("role=app"), app, "a clone on another node replaces nothing");

    await hosts.restartEngine(origin);
    await writeAndCheck("restarted");
    t.strictSame(await running("com.docker.compose.project"), [], "Compose stays stopped");
    t.equal(
      await sh("cat /data/seeded"),
      "run\nrun\nrun",
      "the seed ran under Compose and with each up, but not after the restart",
    );

    await fromClone("down");
    await fromClone("up");
    await writeAndCheck("redeployed");

    const down = await run(skein, "down", "--volumes");
    t.comment(down);
    t.match(down, `kept the data of ./data in ${project}/data on m2`);
    t.match(down, /at \/sessions of app in the anonymous volume [0-9a-f]{64} on m2/);
    await run(skein, "volume", "prune", "--yes");
    t.match(down, "on m2: docker compose up -d --force-recreate");
    await run(compose, "up", "-d", "--force-recreate");
    await writeAndCheck("back");
    t.equal(await sh("busybox md5sum < /data/large"), digest, "the 500 MB are intact");
    const policy = ["inspect", "-f", "{{.HostConfig.RestartPolicy.Name}}"];
    t.equal(await run("docker", ...policy, ...(await running("role=db"))), "always");

    await run(compose, "down");
    await run(skein, "volume", "prune", "--yes");
    await run(skein, "up");
    await writeAndCheck("again");

    await run(skein, "stop", "db");
    await run(compose, "up", "-d", "db");
    await run(skein, "start", "db", "--detach");
    await watch.until("the node refuses a second writer", 60_000, async () =>
      JSON.stringify(await cluster.tasks("shop/db")).includes("Compose runs db on the same data"),
    );
    t.equal((await running("role=db")).length, 1);
  },
);
