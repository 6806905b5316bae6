// Which PostgreSQL can get a new major version, and which deploys its upgrade lets through.

import t from "tap";
import { chooseUpgrade } from "../../../src/features/backups/restore-plan/upgrade.ts";
import { assert } from "../../../src/lib/index.ts";
import type { RestorePhase } from "../../../src/model/state/backups/restore-record.ts";
import { parseValid } from "../../compose/parse.ts";
import { restoreOf } from "../../model/state/restore-records.ts";
import { FakeCluster } from "../../scheduler/fake-cluster.ts";

const old = 'image: "postgres:15", volumes: ["data:/var/lib/postgresql/data"]';
const next = 'image: "postgres:18", volumes: ["data:/var/lib/postgresql"]';

function specOf(keys: string) {
  const manifest = `{name: shop, services: {db: {${keys}}}, volumes: {data: {}, other: {}}}`;
  const [spec] = parseValid(manifest).services;
  assert(spec, "the file has a service");
  return spec;
}

function deploy(keys: string) {
  const world = new FakeCluster(["n1"]);
  world.submit({ kind: "put_services", specs: [specOf(keys)], nowMs: world.now });
  world.run(10_000, undefined, 1_000);
  return world;
}

t.test("an upgrade keeps the volume, also across a moved mount", async (t) => {
  const { state } = deploy(old);
  t.match(chooseUpgrade(state, specOf(next)), {
    volume: "shop_data",
    revision: { from: 1, image: "postgres:18" },
    upgrade: { target: "/var/lib/postgresql" },
  });
  t.equal(chooseUpgrade(state, specOf(old.replace("15", "15.9"))), undefined, "a minor update");
});

t.test("what would leave data behind is refused", async (t) => {
  const cases = [
    [old, next.replace("data:", "other:"), /has to mount .*shop_data/],
    [next, old, /postgres:15 is older than postgres:18/],
    [`${old}, deploy: {replicas: 2}`, next, /several replicas/],
    [old, next.replace("postgres:18", "mariadb:11"), /no PostgreSQL/],
  ] as const;
  for (const [before, after, refusal] of cases)
    t.throws(() => chooseUpgrade(deploy(before).state, specOf(after)), refusal);
  const world = deploy(old);
  world.submit({ kind: "put_services", specs: [specOf(next)], nowMs: world.now });
  t.throws(() => chooseUpgrade(world.state, specOf(next)), /last update has not finished/);
});

t.test("only the upgrade changes the database, and only while that is stopped", async (t) => {
  const world = deploy(old);
  const enter = (phase: RestorePhase) =>
    world.submit({ kind: "record_restore", restore: { ...restoreOf("shop"), phase }, nowMs: 0 });
  const specs = [{ ...specOf(next), isStopped: true } as const];
  const update = (restore: string) =>
    world.submit({ kind: "put_services", specs, release: { restore }, nowMs: 0 });
  t.throws(() => update("shop"), /taken over/, "it has ended");
  enter("downloading");
  enter("dumping");
  t.throws(() => update("shop"), /has not finished/);
  enter("replacing");
  t.throws(() => world.submit({ kind: "put_services", specs, nowMs: 0 }), /has not finished/);
  update("shop");
  t.throws(() => enter("dumping"), /taken over/, "the new files are never dumped");
});
