// When the data of a release returns by itself, and which data belongs to an earlier release.

import t from "tap";
import {
  selectRelease,
  toRestoredData,
} from "../../../../src/features/backups/restore-plan/release-data.ts";
import { toPublicAlert, withWayBack } from "../../../../src/features/notifications/public-alert.ts";
import { assert, serviceKey } from "../../../../src/lib/index.ts";
import { withoutEffectOnData } from "../../../../src/model/state/fsm/apply-restore-points.ts";
import { describeNewerData } from "../../../../src/model/state/restore-points/describe.ts";
import { findDefaultTarget } from "../../../../src/model/state/restore-points/find-sources.ts";
import { isReturnDue } from "../../../../src/model/state/restore-points/progress.ts";
import { compileProject } from "../../../scheduler/fake-project.ts";
import { AlertHarness } from "../../alerts/alert-harness.ts";
import { db, notes, SavingProject, web } from "./saving-project.ts";

const stopsFirst = "deploy: {update_config: {order: stop-first}}";
const published = `${db()}, ports: ["5432:5432"]`;

type Services = Readonly<Record<string, string>>;

const rows: readonly (readonly [string, Services, Services, boolean])[] = [
  ["a version that has never served", { notes: notes("1") }, { notes: notes("bad") }, true],
  [
    "the only client of a database, which has stopped first",
    { db: db(), web: web("1", stopsFirst) },
    { web: web("bad", stopsFirst) },
    true,
  ],
  [
    "a version beside which the old one served",
    { db: db(), web: web("1") },
    { web: web("bad") },
    false,
  ],
  [
    "one client of a database, while another ran",
    { db: db(), web: web("1", stopsFirst), worker: "worker:1" },
    { web: web("bad", stopsFirst) },
    false,
  ],
  [
    "the client of a database that has a published port",
    { db: published, web: web("1", stopsFirst) },
    { web: web("bad", stopsFirst) },
    false,
  ],
  [
    "a service whose volume another writes to",
    { notes: notes("1"), sync: 'sync:1 volumes: ["files:/data"]' },
    { notes: notes("bad") },
    false,
  ],
];

for (const [name, before, change, isDue] of rows) {
  t.test(`the data ${isDue ? "returns" : "stays"} after the failure of ${name}`, async (t) => {
    await using project = new SavingProject();
    await project.up(before);
    await project.up({ ...before, ...change });
    const { release, servingImages } = project;
    t.equal(release && isReturnDue(release), isDue);
    t.equal(release?.outcome, isDue ? "active" : "rolled_back");
    const [changed = ""] = Object.keys(change);
    t.equal(servingImages.includes(`${changed}:1`), !isDue, "no version starts before the return");
    if (!isDue) t.match(describeNewerData(project.state, "shop", 1), "rollback --to 1 --data");
  });
}

t.test("the data stays if the new version has listened on a port", async (t) => {
  await using project = new SavingProject();
  await project.up({ notes: notes("1") });
  await project.up({ notes: notes("bad") }, 0);
  const key = serviceKey("shop", "notes");
  const findNew = () => project.running(key).find(({ revision }) => revision === 2);
  for (let steps = 0; !findNew() && steps < 60; steps += 1) await project.pass(500);
  await project.pass(500);
  const network = { tcp: [80], udp: [] };
  for (const { id } of project.running(key)) project.setStatus(id, { network } as never);
  await project.pass(30_000);
  t.strictSame([project.release?.outcome, project.servingImages], ["rolled_back", ["notes:1"]]);
});

t.test("a return that fails leaves the data, and takes the images back", async (t) => {
  await using project = new SavingProject();
  await project.up({ notes: notes("1") });
  await project.up({ notes: notes("bad") });
  const change = { step: "not_returned", error: "The copy is gone." } as const;
  const releaseIndex = project.release?.index ?? 0;
  project.submit({ kind: "record_release_data", namespace: "shop", releaseIndex, change });
  await project.pass(15_000);
  t.strictSame(project.servingImages, ["notes:1"]);
  t.equal(findDefaultTarget(project.state, "shop"), 1);
});

t.test("each volume returns from the first later release that has run on it", async (t) => {
  await using project = new SavingProject();
  const versions = (app: string, own: string) => ({ db: db(), web: web(app), notes: notes(own) });
  for (const services of [versions("1", "1"), versions("2", "1"), versions("3", "3")])
    await project.up(services);
  const select = (to: number) =>
    selectRelease(project.state, "shop", to).points.flatMap(({ release, data }) =>
      data.map(({ volume }) => `${release} ${volume}`),
    );
  t.strictSame(select(1), ["2 shop_data", "3 shop_files"]);
  t.strictSame(select(2).sort(), ["3 shop_data", "3 shop_files"]);
  const id = project.state.restorePoints?.[0]?.id ?? "";
  project.submit({ kind: "drop_restore_point", namespace: "other", id });
  t.equal(project.points.length, 2, "another project cannot delete it");
  project.submit({ kind: "drop_restore_point", namespace: "shop", id });
  t.throws(() => select(1), /No restore point from before release 2 is kept/);
});

t.test("a release without a point blocks only the data that no earlier one has", async (t) => {
  await using project = new SavingProject();
  const declines = "x-restore-point: false";
  await project.up({ db: db(), web: web("1"), notes: notes("1") });
  await project.up({ db: db(), web: web("2"), notes: notes("1") });
  await project.up({ db: db(), web: web("3", declines), notes: notes("1") });
  t.equal(selectRelease(project.state, "shop", 1).points.length, 1);
  await project.up({ db: db(), web: web("3", declines), notes: notes("2", declines) });
  t.throws(() => selectRelease(project.state, "shop", 1), /from before release 4 is kept/);
});

t.test("the release of an undone upgrade is no target, and has not run on the data", async (t) => {
  await using project = new SavingProject();
  await project.up({ db: db("15") });
  const specs = compileProject({ db: db("18") });
  project.submit({ kind: "put_services", specs, release: { restore: "r1" }, nowMs: project.now });
  await project.pass(15_000);
  project.state = withoutEffectOnData(project.state, { id: "r1" });
  t.equal(describeNewerData(project.state, "shop", 1), undefined);
  await project.up({ db: db("18.1") });
  t.equal(findDefaultTarget(project.state, "shop"), 1);
});

t.test("attempts at a repair do not push out the point from before the fault", async (t) => {
  await using project = new SavingProject();
  await project.up({ db: db(), web: web("1") });
  for (const name of ["a", "b", "c", "d"])
    await project.up({ db: db(), web: `${name}/web:bad depends_on: [db]` });
  t.strictSame(
    project.points,
    [2, 4, 5].map((release) => `${release}, copy shop_data`),
  );
});

t.test(
  "an old version that fails on the newer data names the command, which resumes it",
  async (t) => {
    await using project = new SavingProject();
    await project.up({ db: db(), web: web("1") });
    await project.up({ db: db(), web: web("bad", "deploy: {replicas: 2}") });
    const key = serviceKey("shop", "web");
    const { services } = project.state;
    const service = services.get(key);
    assert(service, "web is deployed");
    const paused = { ...service, rollout: "paused", pauseCause: "failed" } as const;
    project.state = { ...project.state, services: new Map(services).set(key, paused) };
    const alerts = new AlertHarness(project).query();
    const command = "skein rollback --to 1 --data -n shop";
    t.match(alerts.map(({ remedy }) => remedy).join(), command);
    const sent = alerts.map((alert) => withWayBack(project.state, toPublicAlert(alert)));
    t.match(sent.map(({ summary }) => summary).join(), command);
    const [point] = project.state.restorePoints ?? [];
    assert(point, "the release has a restore point");
    const restore = {
      ...{ id: "r1", attempt: 1, scope: "shop", databases: [], clients: [{ key }], migrations: [] },
      data: point.data.map((saved) => toRestoredData(project.state, point, saved)),
    };
    const nowMs = project.now;
    for (const phase of ["downloading", "replacing", "ending"] as const)
      project.submit({ kind: "record_restore", restore: { ...restore, phase }, nowMs });
    const ending = { ...restore, phase: "ending" } as const;
    project.submit({ kind: "record_restore", restore: ending, hasEnded: true, nowMs });
    t.equal(project.state.services.get(key)?.rollout, "normal");
    t.equal(describeNewerData(project.state, "shop", 1), undefined);
  },
);
