import t from "tap";
import { historyView } from "../../../src/api/views/history-view.ts";
import { describeHaltedRollout } from "../../../src/api/views/status-view.ts";
import { deriveCommittedEvents } from "../../../src/features/events/committed-events.ts";
import { assert, serviceKey } from "../../../src/lib/index.ts";
import type { Command } from "../../../src/model/state/index.ts";
import { planRollback } from "../../../src/model/state/releases/plan-rollback.ts";
import { resolveAlertAction } from "../../../src/ui/model/index.ts";
import { awaits, FakeProject } from "../../scheduler/fake-project.ts";
import { AlertHarness } from "./alert-harness.ts";

const first = {
  web: `web:1 ${awaits("migrate")}`,
  worker: "worker:1",
  migrate: "tool:1",
  db: "postgres:16",
};
const second = {
  ...first,
  web: `web:2 ${awaits("migrate")}`,
  worker: "worker:2",
  migrate: "tool:2",
};
const badWeb = { web: `web:bad ${awaits("migrate")}` };

/** Deploys the first version, and then the second with a fault, while the leader records alerts. */
function fail(fault: Readonly<Record<string, string>>, shop = new FakeProject()) {
  const harness = new AlertHarness(shop);
  shop.deploy(first);
  shop.deploy({ ...second, ...fault }, 0);
  harness.record(120);
  return { shop, harness };
}

const listIds = (harness: AlertHarness) => harness.query().map(({ id }) => id);

for (const [name, fault, cause] of [
  ["web", badWeb, /^The update to revision 2 was rolled back: .* with migrate and worker\.$/],
  ["migrate", { migrate: "tool:bad" }, /^Run 2 of the job failed: .* with web and worker\.$/],
  ["seed", { seed: "seed:bad deploy: {mode: replicated-job}" }, /^Run 1 of the job failed/],
  ["extra", { extra: "extra:bad" }, /^The new service was stopped: .* Release 2 went back/],
] as const) {
  t.test(`a release that fails at ${name} raises one alert, until the next succeeds`, async (t) => {
    const { shop, harness } = fail(fault);
    t.strictSame(listIds(harness), [`service/shop/${name}:update_rolled_back`]);
    t.match(harness.query()[0]?.cause, cause);
    t.notMatch(harness.texts().join(), /job run/);
    shop.deploy(second, 0);
    t.equal(harness.record(60).at(-1), "");
  });
}

t.test("the alert ends when the old file is deployed, which lacks the new job", async (t) => {
  const { shop, harness } = fail({ seed: "seed:bad deploy: {mode: replicated-job}" });
  const rollouts = Object.keys(first).map(
    (name) => ({ service: serviceKey("shop", name), state: "normal" }) as const,
  );
  shop.submit({ kind: "update_tasks", basedOn: {}, create: [], stop: [], forget: [], rollouts });
  t.equal(harness.record(5).at(-1), "");
});

t.test("a paused database says why it stays, and no alert offers its rollback", async (t) => {
  const { shop, harness } = fail({ db: "postgres:bad" });
  t.strictSame(listIds(harness), ["service/shop/db:update_failed"]);
  const [cause, remedy, ...commands] = harness.texts()[0] ?? [];
  t.match(
    cause,
    /not rolled back, because the new image may have converted .* Release 2 went back/,
  );
  t.match(remedy, /old image only with a backup from before the update/);
  t.notMatch(commands.join(), /rollback/);
  const plan = planRollback(shop.state, { namespace: "shop", to: 1, nowMs: shop.now });
  t.strictSame(plan.kind === "ready" && plan.databases, [{ name: "db", revision: 1 }]);
});

t.test("status does not blame tasks for a refusal of a database's files", async (t) => {
  const { harness } = fail({ db: "postgres:unfit" });
  const details = { summary: "The files are older" };
  harness.inputOverrides = {
    findPastFailure: () => ({ reason: "data_unusable", message: "", details }),
  };
  t.match(harness.query()[0]?.cause, /rolled back: the check of its files refused it: .he files/);
});

t.test("the alert names a database that stays on its new image", async (t) => {
  const { harness } = fail({ ...badWeb, db: "postgres:17" });
  t.match(harness.query()[0]?.cause, /Not rolled back: db\.$/);
});

t.test("status, history and events blame only the service that failed", async (t) => {
  const events: string[] = [];
  const shop = new FakeProject();
  const submit = shop.submit.bind(shop);
  shop.submit = (command: Command) => {
    const before = shop.state;
    submit(command);
    for (const { reason, object, message } of deriveCommittedEvents(
      { before, after: shop.state, command },
      { timeMs: 0 },
    ))
      if (/^Release|^RolledBack/.test(reason)) events.push(`${reason} ${object.name}: ${message}`);
  };
  fail(badWeb, shop);
  t.strictSame(events.filter((each) => !each.startsWith("RolledBack web:")).sort(), [
    "ReleaseRolledBack 2: web failed, so release 2 goes back.",
    "ReleaseStarted 1: Release 1 changes db, migrate, web, worker.",
    "ReleaseStarted 2: Release 2 changes migrate, web, worker.",
    "ReleaseSucceeded 1: Release 1 succeeded.",
    "RolledBackWithRelease migrate: web failed. Revision 3 is revision 1 again, and does not run.",
    "RolledBackWithRelease worker: web failed. Revision 3 is revision 1 again.",
  ]);
  const describe = (name: string) => {
    const key = serviceKey("shop", name);
    const service = shop.state.services.get(key);
    assert(service !== undefined, "the service exists");
    const blamed = historyView(shop.state, service).find(
      ({ revision }) => revision === 2,
    )?.failedService;
    return [describeHaltedRollout(key, service, shop.state), blamed];
  };
  t.strictSame(describe("web"), ["the update was rolled back: the new version failed", undefined]);
  t.strictSame(describe("worker"), [
    "the update was rolled back with its release: web failed",
    "web",
  ]);
});

t.test(
  "the alert of a rollback leads to the changes, and to the failed version's output",
  async (t) => {
    const [alert] = fail(badWeb).harness.query();
    const routes = alert?.actions.map((action) => resolveAlertAction(action).route);
    t.strictSame(routes?.slice(1), [
      { kind: "logs", objects: ["shop/web/revision=2"] },
      { kind: "history", service: "shop/web" },
    ]);
  },
);
