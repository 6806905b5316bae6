// A Flask application with PostgreSQL on one node, and its uploads and Redis on another.

import { mkdirSync, writeFileSync } from "node:fs";
import t from "tap";
import { isInstalled } from "../../../scripts/test-tools.ts";
import { notLong } from "../../tier.ts";
import { ClusterObserver } from "../cluster-observer.ts";
import { shortDirectory } from "../directory.ts";
import { buildImageAt } from "../images/build.ts";
import { outputOf } from "../kubernetes/cluster.ts";
import { shortTimeouts } from "../one-node.ts";
import { TestHosts, testHostsUnavailable } from "../test-hosts.ts";

const skip = notLong ?? testHostsUnavailable() ?? (!isInstalled("restic") && "needs restic");
const timeout = 2_400_000;
t.setTimeout(timeout);

const application = `
import os, flask, psycopg2, redis
app = flask.Flask("album")
cache = redis.Redis("cache")

def query(text, *values):
    db = psycopg2.connect(host="db", user="shop", password=open("/run/secrets/password").read())
    with db, db.cursor() as cursor:
        cursor.execute("create table if not exists photos (name text)")
        cursor.execute(text, values)
        return sorted(row[0] for row in cursor.fetchall())

@app.route("/add/<name>")
def add(name):
    for folder in ("/uploads", "/thumbnails"): open(f"{folder}/{name}", "w").write(name)
    cache.set("last", name)
    return query("insert into photos values (%s) returning name", name)

@app.route("/delete/<name>")
def delete(name):
    rows = query("delete from photos where name = %s returning name", name)
    for folder in ("/uploads", "/thumbnails"): os.remove(f"{folder}/{name}")
    return rows

@app.route("/list")
def list_all():
    files = [sorted(os.listdir(folder)) for folder in ("/uploads", "/thumbnails")]
    return [query("select name from photos"), *files, (cache.get("last") or b"").decode()]

app.run("0.0.0.0", 80)
`;

const placed = (label: string) => ({
  ...shortTimeouts,
  deploy: { ...shortTimeouts.deploy, placement: { constraints: [`node.labels.${label} == yes`] } },
});
const project = {
  name: "shop",
  services: {
    db: {
      ...placed("db"),
      stop_grace_period: "30s",
      image: "skein-test/postgres:1",
      environment: { POSTGRES_USER: "shop", POSTGRES_PASSWORD_FILE: "/run/secrets/password" },
      secrets: ["password"],
      volumes: ["data:/var/lib/postgresql/data"],
      healthcheck: { test: "pg_isready -h 127.0.0.1", interval: "2s", start_period: "3m" },
    },
    cache: {
      ...placed("web"),
      stop_grace_period: "30s",
      image: "skein-test/redis:1",
      volumes: ["cache:/data"],
    },
    web: {
      ...placed("web"),
      image: "skein-test/python:1",
      command: ["python3", "-c", application],
      ports: ["8080:80"],
      secrets: ["password"],
      volumes: ["uploads:/uploads", "./thumbnails:/thumbnails"],
      depends_on: { db: { condition: "service_healthy" }, cache: { condition: "service_started" } },
    },
  },
  volumes: { data: {}, uploads: {}, cache: { "x-backup": false } },
  secrets: { password: { file: "./password" } },
};

t.test("one command restores an application", { skip, timeout }, async (t) => {
  await using hosts = await TestHosts.start(3);
  const directory = shortDirectory(t);
  for (const host of [1, 2, 3])
    for (const { image } of Object.values(project.services))
      buildImageAt(hosts.engineSocket(host), image, directory);
  const watch = new ClusterObserver(t, hosts, [1, 2, 3]);
  let home = 1;
  const run = async (words: string) => {
    const result = await hosts.skein(home, ...words.split(" "));
    t.comment(`$ skein ${words}\n${result.stderr}`);
    return outputOf([words], result) + result.stderr;
  };
  async function request(path: string, namespace = "shop"): Promise<unknown> {
    const script = `import urllib.request as r; print(r.urlopen("http://127.0.0.1${path}").read().decode())`;
    let body = "";
    await watch.until(`${namespace} answers ${path}`, 120_000, async () => {
      const result = await hosts.skein(home, "exec", `${namespace}/web`, "python3", "-c", script);
      body = result.stdout;
      return result.status === 0;
    });
    return JSON.parse(body);
  }
  const albumOf = (names: readonly string[], cached = "") => [names, names, names, cached];
  const undo = (output: string) => run(`${output.match(/(?<=to undo this: skein ).*/)} --yes`);

  await watch.startCluster({ flags: ["--runtime=docker"] });
  // The cluster then outlives both other nodes.
  await run("voters 1");
  await watch.until("one node votes", 120_000, async () => (await watch.voters(1)) === 1);
  home = await watch.leader(1);
  const [dbHost = 0, webHost = 0] = [1, 2, 3].filter((host) => host !== home);
  await run(`node label m${dbHost} db=yes`);
  await run(`node label m${webHost} web=yes`);
  for (const name of ["repository", "thumbnails"]) mkdirSync(`${directory}/${name}`);
  writeFileSync(`${directory}/password`, "correct-horse", { mode: 0o600 });
  writeFileSync(`${directory}/compose.yaml`, JSON.stringify(project));
  await run(`up -f ${directory}/compose.yaml --sync ./thumbnails`);
  for (const name of ["a", "b"]) await request(`/add/${name}`);
  await watch.until("the folder has data", 120_000, async () =>
    /thumbnails.* ok /.test((await hosts.skein(home, "volume", "locations")).stdout),
  );
  await run(`secret set backup ${directory}/password`);
  await run(`backup --to ${directory}/repository --secret backup --cron @yearly`);
  const saved = albumOf(["a", "b"]);

  await request("/delete/a");
  await request("/add/c");
  const restored = await run("volume restore shop --yes");
  t.strictSame(await request("/list"), saved, "rows and files are back, and the cache is empty");
  const undone = await undo(restored);
  t.strictSame(await request("/list"), albumOf(["b", "c"], "c"), "the restore is undone");
  await undo(undone);
  t.strictSame(await request("/list"), saved, "and so is that");

  await run("volume restore shop --as staging --yes");
  t.strictSame(await request("/list", "staging"), saved, "staging has the rows and their files");
  await request("/delete/a", "staging");
  t.strictSame(await request("/list"), saved, "it shares nothing with the original");
  t.notMatch(
    await run("backup --status"),
    /staging_\S+ .*(?:pending|backed up)/,
    "nor its backups",
  );
  await run("ns rm staging --yes");

  for (const [host, label] of [
    [webHost, "web"],
    [dbHost, "db"],
  ] as const) {
    await hosts.kill(host);
    await watch.until(`m${host} has failed`, 180_000, async () =>
      new RegExp(`m${host}.*failed`).test((await hosts.skein(home, "node", "ls")).stdout),
    );
    await run(`node rm --force m${host} --yes`);
    await run(`node label m${home} ${label}=yes`);
    await run("volume restore shop --yes");
    t.strictSame(await request("/list"), saved, `it returns after the loss of m${host}`);
  }
});
