// A change that would leave a database's files behind is refused, and the printed command moves them.

import { mkdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { until } from "../../until.ts";
import { GuideHosts } from "../guide-hosts.ts";
import { shortTimeouts } from "../one-node.ts";
import { testHostsUnavailable } from "../test-hosts.ts";

const skip = testHostsUnavailable() ?? false;
const timeout = 900_000;
t.setTimeout(timeout);

const data = "/var/lib/postgresql/18/docker";
const dockerfile = `FROM skein-test/web:1
ENV PG_MAJOR=18 PGDATA=${data}
VOLUME /var/lib/postgresql`;

t.test("the command of a refusal moves a database's files", { skip, timeout }, async (t) => {
  const cluster = await GuideHosts.boot(t, 1);
  const { folder } = cluster;
  await cluster.startCluster(["--runtime=docker"]);
  await cluster.must(`echo '${dockerfile}' | docker build -q -t postgres:18 -`);
  const deploy = (name: string, mount: string, flags = "") => {
    const db = { ...shortTimeouts, image: "postgres:18", restart: "always", volumes: [mount] };
    const project = { name, services: { db }, volumes: { data: {} } };
    writeFileSync(join(folder, "compose.yaml"), JSON.stringify(project));
    return cluster.type(`skein up ${flags}`, {});
  };
  const inside = (script: string) => cluster.must(`skein exec db sh -c '${script}'`);
  const fill = () => inside(`mkdir -p ${data}; cd ${data}; echo 18 >PG_VERSION; echo kept >rows`);
  const listContainers = () => cluster.must("docker ps -q --filter name=db");
  async function move(refusal: string, project: string) {
    t.comment(refusal);
    const [, from, to] = /volume export (\S+) - .* import (\S+) - --node n1/.exec(refusal) ?? [];
    await cluster.must(`skein stop ${project}/db`);
    await cluster.must(
      `skein volume export ${from} - --node n1 | skein volume import ${to} - --node n1`,
    );
  }

  await t.test("out of an anonymous volume, while the database keeps running", async (t) => {
    t.match(await deploy("shop", "data:/var/lib/postgresql/data"), { status: 0 });
    await fill();
    // With a file in the volume, only the check of the database finds the fault.
    await inside("touch /var/lib/postgresql/data/note");
    const before = await listContainers();
    const refused = await deploy("shop", "data:/var/lib/postgresql");
    t.match(refused, { status: 1, output: /its files are in .* of the anonymous volume/ });
    t.equal(await listContainers(), before);
    t.match(refused.output, "the check of its files refused the new version");
    await until("status names the cause", async () => {
      const { output } = await cluster.type("skein status", {});
      return /the check of its files\s+refused it/.test(output);
    });
    await inside("rm /var/lib/postgresql/data/note");
    await move(refused.output, "shop");
    t.match(await deploy("shop", "data:/var/lib/postgresql"), { status: 0 });
    t.match(await inside(`cat ${data}/rows`), "kept");
  });

  await t.test("out of the volume of a local folder that was moved", async (t) => {
    mkdirSync(join(folder, "old"));
    t.match(await deploy("blog", "./old:/var/lib/postgresql", "--sync ."), { status: 0 });
    await fill();
    renameSync(join(folder, "old"), join(folder, "new"));
    const refused = await deploy("blog", "./new:/var/lib/postgresql", "--sync .");
    t.match(refused.output, "would start without its data");
    await move(refused.output, "blog");
    t.match(await deploy("blog", "./new:/var/lib/postgresql", "--sync ."), { status: 0 });
    t.match(await inside(`cat ${data}/rows`), "kept");
  });

  await t.test("between volumes and folders in place, with renames and down", async (t) => {
    const up = (service: string, source: string | undefined, more = {}) => {
      const volumes = source === undefined ? [] : [`${source}:/var/lib/postgresql`];
      const db = { ...shortTimeouts, image: "postgres:18", restart: "always", volumes, ...more };
      const project = { name: "wiki", services: { [service]: db }, volumes: { data: {} } };
      writeFileSync(join(folder, "compose.yaml"), JSON.stringify(project));
      return cluster.type("skein up --remove-orphans --yes", {});
    };
    async function change(service: string, source: string) {
      const { status, output } = await up(service, source);
      t.match({ status, output }, { status: 7, output: "would start without its data" }, source);
      const [, stop] = /`(skein stop \S+)`/.exec(output) ?? [];
      if (stop !== undefined) await cluster.must(stop);
      await cluster.must(/deploy again: (.*)/.exec(output)?.[1] ?? "false");
      t.match(await up(service, source), { status: 0 });
      t.match(await cluster.must(`skein exec ${service} cat ${data}/rows`), "kept");
    }
    t.match(await up("db", "data"), { status: 0 });
    await fill();
    mkdirSync(join(folder, "first"));
    writeFileSync(join(folder, "first/.gitkeep"), "");
    await change("db", "./first");
    await cluster.must("skein down --yes");
    await change("postgres", "./second");

    await cluster.must(
      `echo '${dockerfile.replaceAll("18", "19")}' | docker build -q -t postgres:19 -`,
    );
    const running = await cluster.must("docker ps -q --filter name=postgres");
    const upgraded = await up("db", "./second", { image: "postgres:19" });
    t.match(upgraded, { status: 7, output: /has PostgreSQL 19, but .* are of version 18/ });
    t.equal(await cluster.must("docker ps -q --filter name=postgres"), running);

    const { output } = await up("postgres", undefined);
    t.match(output, /are in \S+\/second on n1, which it does not mount/);
    const labels = [/`(skein.leave-data: .*?)`/.exec(output)?.[1]?.replace(": ", "=")];
    t.match(await up("postgres", undefined, { deploy: { labels } }), { status: 0 });
  });
});
