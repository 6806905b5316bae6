// No deploy starts a service on empty storage in place of its data, and no other is refused.

import { join } from "node:path";
import t, { type Test } from "tap";
import { randomBelow, seededRandom, serviceKey } from "../../../src/lib/index.ts";
import { volume } from "../../api/server/admission/fixture.ts";
import { serviceSpec, template } from "../../builders.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { matchWhole } from "../../match-whole.ts";
import { objectFields } from "../../model/state/objects/builders.ts";
import { freshSeed, perTier } from "../../tier.ts";
import { writeFiles } from "../file-sync/files.ts";
import { convertToPool } from "../volumes/convert-to-pool.ts";
import { DeployedProject } from "./deployed-project.ts";

const programs = [
  { images: ["app:1", "app:2"], target: "/data", mayLackMount: false },
  { images: ["mysql:8.4"], target: "/var/lib/mysql", mayLackMount: true },
] as const;
const sources = ["one", "two", "./a", "./b", "./c", "/srv/a", "/srv/b"];

const leaving = (data: string) => ({ deploy: { labels: { "skein.leave-data": data } } });

/** Returns the first violation, after the steps that led to it. */
async function findViolation(folder: string, seed: number): Promise<string[] | undefined> {
  const random = seededRandom(seed);
  const pick = <Item>(items: readonly Item[]) => items[randomBelow(random, items.length)] as Item;
  const project = new DeployedProject(folder);
  const { images, target, mayLackMount } = pick(programs);
  const steps: string[] = [];
  for (let step = 0; step < 6; step += 1) {
    if (pick([true, false, false])) {
      steps.push("down");
      project.down();
    }
    const name = pick(["first", "first", "second", "third"]);
    const source = pick(mayLackMount ? [...sources, undefined, undefined] : sources);
    const service = { image: pick(images), volumes: source ? [`${source}:${target}`] : [] };
    const options = { isOnNode: pick([true, false]) };
    steps.push(JSON.stringify({ name, ...service, ...options }));
    let { refusal } = await project.up({ [name]: service }, options);
    const isCopied = refusal !== undefined && pick([true, false]) && project.copyAsAdvised(refusal);
    if (isCopied) {
      steps.push("copy the data");
      ({ refusal } = await project.up({ [name]: service }, options));
      if (refusal !== undefined) return [...steps, `refused after the copy: ${refusal}`];
    }
    const isConfirmed = refusal !== undefined;
    if (refusal !== undefined) {
      steps.push("confirm");
      const [, left = ""] = /skein\.leave-data: ([^`]+)`/.exec(refusal) ?? [];
      ({ refusal } = await project.up({ [name]: { ...service, ...leaving(left) } }, options));
      if (refusal !== undefined) return [...steps, `refused in spite of the label: ${refusal}`];
    }
    const isEmpty = project.read(name, target) === undefined;
    if (isEmpty && step > 0 && !isConfirmed) return [...steps, "it has started empty"];
    if (!isEmpty && isConfirmed) return [...steps, "it was refused although it has data"];
    project.write(name, target, `row ${step}`);
  }
  return undefined;
}

t.test("a deploy is refused exactly if it would start empty in place of data", async (t) => {
  const folder = shortDirectory(t);
  const firstSeed = freshSeed();
  const count = perTier({ gate: 40, full: 1_000 });
  for (let seed = firstSeed; seed < firstSeed + count; seed += 1) {
    const steps = await findViolation(folder, seed);
    if (steps !== undefined) return void t.fail(`seed ${seed}: ${steps.at(-1)}`, { steps });
  }
  t.pass(`${count} seeds from ${firstSeed}`);
});

const app = (...volumes: readonly string[]) => ({ image: "app:1", volumes });
const postgres = (image: string, mount: string) => ({ image, volumes: [mount] });
const refused = "would start without its data";
const silent = { refusal: undefined, warnings: [] };
const warned = { refusal: undefined, warnings: [/leaves the data .* behind on n1/] };

/** Deploys `first`, which writes at the target of its first mount. */
async function arrange(t: Test, first: { volumes: readonly string[] }, isOnNode = false) {
  const files = { "site/a": "x", "pages/a": "x", "a.conf": "x", "b.conf": "x" };
  const project = new DeployedProject(writeFiles(shortDirectory(t), files));
  await project.up({ first }, { isOnNode });
  project.write("first", first.volumes[0]?.split(":")[1] ?? "/data", "row");
  return project;
}

t.test("a refusal names the data, the command that copies it, and the override", async (t) => {
  const project = await arrange(t, app("one:/data"));
  t.strictSame((await project.up({ second: app("/srv/a:/data") })).refusal?.split("\n  "), [
    "shop/second would start without its data: the files that shop/first has written to /data are in volume shop_one on n1, not in /srv/a.",
    "To copy them, run `skein stop shop/first`, then this as root on n1, and deploy again: skein volume export shop_one - --node n1 | (mkdir -p /srv/a && tar -C /srv/a --numeric-owner -x)",
    "To start without them, add `skein.leave-data: shop_one` to its `deploy.labels`.",
  ]);
  const first = { ...app("two:/data"), ...leaving("shop_other") };
  t.match((await project.up({ first })).refusal, refused, "the label names other data");
});

t.test("a change that may be harmless gets at most a warning", async (t) => {
  const cases: Record<string, readonly [object, object]> = {
    "the old volume moves to another path": [{ first: app("two:/data", "one:/old") }, silent],
    "a second service beside it": [{ first: app("one:/data"), second: app("two:/data") }, silent],
    "one beside its successor": [{ second: app("one:/data"), third: app("two:/data") }, silent],
    "another program": [{ second: { ...app("two:/data"), image: "other:1" } }, silent],
    "a job": [{ second: { ...app("two:/data"), deploy: { mode: "replicated-job" } } }, silent],
    "a mount that is deleted": [{ first: app() }, warned],
    "a rename with another path": [{ second: app("two:/other") }, warned],
    "a volume on a file server": [{ first: app("nfs:/data") }, warned],
    "a local folder that brings files": [{ first: app("./site:/data") }, warned],
  };
  for (const [name, [services, expected]] of Object.entries(cases))
    matchWhole(t, await (await arrange(t, app("one:/data"))).up(services), expected, name);
});

t.test("a service that runs on is not taken for a predecessor", async (t) => {
  const project = await arrange(t, app("one:/data"));
  matchWhole(t, await project.up({ second: app("two:/data") }, { keepsOrphans: true }), warned);
});

t.test("after down, a service that returns is no predecessor of a new one", async (t) => {
  const project = await arrange(t, app("one:/data"));
  project.down();
  matchWhole(t, await project.up({ first: app("one:/data"), second: app("two:/data") }), silent);
});

t.test("storage is not taken for data because a one-off job has mounted it", async (t) => {
  const project = await arrange(t, app("one:/data"));
  const job = { ...app("two:/data"), deploy: { mode: "replicated-job" } };
  await project.up({ first: app("one:/data"), job });
  t.match((await project.up({ first: app("two:/data") })).refusal, refused);
});

t.test("a database's other mounts do not stand in for that of its files", async (t) => {
  const mysql = (...volumes: readonly string[]) => ({ image: "mysql:8.4", volumes });
  const project = await arrange(t, mysql("one:/var/lib/mysql", "two:/dumps"));
  project.write("first", "/dumps", "dump");
  project.write("first", "/anonymous", "settings");
  t.match((await project.up({ first: mysql("two:/dumps") })).refusal, "which it does not mount");
  t.match(await project.up({ first: mysql("one:/var/lib/mysql") }), warned);
});

t.test("a renamed service is recognized by a built image, or a kind of database", async (t) => {
  for (const [before, after] of [
    ["shop-first", "shop-second"],
    ["postgres:17", "pgvector/pgvector:pg17"],
  ] as const) {
    const project = await arrange(t, postgres(before, "one:/data"));
    project.down();
    t.match((await project.up({ second: postgres(after, "two:/data") })).refusal, refused, after);
  }
});

t.test("only a new volume for another major version of PostgreSQL may be empty", async (t) => {
  const project = await arrange(t, postgres("postgres:17", "one:/var/lib/postgresql/data"));
  for (const first of [
    postgres("postgres:17.2", "two:/var/lib/postgresql"),
    postgres("postgres:18", "./moved:/var/lib/postgresql"),
    postgres("pgautoupgrade/pgautoupgrade:18", "two:/var/lib/postgresql"),
    { image: "postgres:18" },
  ])
    t.match((await project.up({ first })).refusal, refused, JSON.stringify(first));
  const first = postgres("postgres:18", "two:/var/lib/postgresql");
  t.match(await project.up({ first }), warned);
});

t.test("a folder that was moved on its node keeps its data", async (t) => {
  const project = await arrange(t, app("./a:/data"), true);
  project.disk.delete(join(project.folder, "a"));
  project.disk.set(join(project.folder, "b"), "row");
  matchWhole(t, await project.up({ first: app("./b:/data") }, { isOnNode: true }), silent);
  t.equal(project.read("first", "/data"), "row");
});

t.test("storage without files may be left, unless its node does not respond", async (t) => {
  const project = await arrange(t, app("one:/data"));
  project.disk.clear();
  project.isNodeSilent = true;
  t.match((await project.up({ first: app("two:/data") })).refusal, refused);
  project.isNodeSilent = false;
  matchWhole(t, await project.up({ first: app("two:/data") }), silent);
});

t.test("the record of a pool counts as data, since its node finds no files", async (t) => {
  const project = await arrange(t, app("one:/data"));
  convertToPool(project.cluster, "shop_one");
  project.disk.clear();
  t.match((await project.up({ first: app("two:/data") })).refusal, refused);
});

t.test("a return to recorded data is not refused while its node does not respond", async (t) => {
  const project = await arrange(t, app("one:/data", "two:/old"));
  project.write("first", "/old", "row");
  await project.up({ first: app("one:/data") });
  project.isNodeSilent = true;
  matchWhole(t, await project.up({ first: app("two:/data") }), silent);
});

t.test("a forced image, or a Kubernetes workload that is new, may start empty", async (t) => {
  const database = await arrange(t, postgres("postgres:17", "one:/var/lib/postgresql/data"));
  const deploy = { labels: { "skein.force-image": "postgres:17.2" } };
  const first = { ...postgres("postgres:17.2", "two:/var/lib/postgresql/data"), deploy };
  t.match(await database.up({ first }), warned);
  const project = await arrange(t, app("one:/data"));
  project.down();
  const mounts = [{ ...volume("two"), target: "/data" }];
  const object = objectFields({ kind: "Deployment", namespace: "shop", name: "first" });
  const owner = { kind: object.kind, name: object.name, uid: object.uid };
  const spec = serviceSpec({ name: "first", owner, template: template({ mounts }) });
  t.match(await project.review({ kind: "put_object", object, spec, basedOn: 0, nowMs: 1 }), warned);
});

t.test("synced files count as data once the service has written to their folder", async (t) => {
  const project = await arrange(t, app("./site:/data"));
  const first = app("./pages:/data");
  t.match((await project.up({ first })).refusal, refused);
  await project.up({ second: app("./pages:/data", "./site:/old") });
  await project.up({ second: first });
  project.down();
  matchWhole(t, await project.up({ second: first }), silent, "an unchanged file after down");
  matchWhole(t, await project.up({ second: app("./other:/data") }), silent, "nothing was written");
});

t.test("a configuration file may be replaced, even if its program has rewritten it", async (t) => {
  const project = await arrange(t, app("./a.conf:/app.conf"));
  matchWhole(t, await project.up({ first: app("./b.conf:/app.conf") }), silent);
});

t.test("anonymous volumes are data where a mount covers them", async (t) => {
  const project = await arrange(t, app());
  t.match((await project.up({ first: app("one:/data") })).refusal, /in volume of-first on n1/);
  matchWhole(t, await project.up({ second: app() }), warned, "a rename leaves scratch space too");
});

t.test("a rollback is not refused", async (t) => {
  const project = await arrange(t, app("one:/data"));
  await project.up({ first: { ...app("two:/data"), ...leaving("shop_one") } });
  project.write("first", "/data", "row");
  const { cluster } = project;
  cluster.submit({
    kind: "reset_storage",
    name: "shop_one",
    nodes: [...cluster.state.nodes.keys()],
  });
  project.disk.delete("shop_one");
  const service = serviceKey("shop", "first");
  const { refusal, warnings } = await project.review({
    kind: "roll_back_service",
    service,
    nowMs: 1,
  });
  matchWhole(t, { refusal, warnings }, warned);
});
