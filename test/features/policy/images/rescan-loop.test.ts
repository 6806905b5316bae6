import t from "tap";
import { AlertEvaluator, type AlertInputs } from "../../../../src/features/alerts/index.ts";
import { toPublicAlert } from "../../../../src/features/notifications/public-alert.ts";
import { randomBelow, seededRandom } from "../../../../src/lib/index.ts";
import { matchWhole } from "../../../match-whole.ts";
import { OperatedCluster } from "../../replication/operator.ts";
import { CheckedCluster, hourMs, image, scanner, service } from "./checked-cluster.ts";

function findImageAlerts({ state, clock }: CheckedCluster, more: Partial<AlertInputs>) {
  const { alerts } = new AlertEvaluator().evaluate({
    ...new OperatedCluster().facts,
    state: state.get(),
    nowMs: clock.now(),
    startedAtMs: 0,
    leaderlessSinceMs: undefined,
    warnings: [],
    queuedChanges: [],
    findPastFailure: () => undefined,
    ...more,
  });
  return alerts.filter(({ reason }) => reason.startsWith("image_"));
}

function alertsOf(cluster: CheckedCluster, more: Partial<AlertInputs> = {}): string {
  return findImageAlerts(cluster, more)
    .map(({ id, cause }) => `${id} ${cause}`)
    .join("\n");
}

t.test(
  "new leaders neither repeat nor postpone a rescan, and write nothing before it",
  async (t) => {
    const cluster = new CheckedCluster();
    await cluster.deploy(service(1));
    const { index } = cluster.state.get();
    for (let i = 0; i < 4; i += 1) {
      t.strictSame([cluster.runs.length, cluster.state.get().index], [1, index]);
      await cluster.changeLeader();
      await cluster.clock.advance(hourMs / 4);
    }
    t.equal(cluster.runs.length, 2);
  },
);

t.test("a finding raises an alert, which outlasts an outage and ends with the image", async (t) => {
  const cluster = new CheckedCluster();
  cluster.outcomeOf = () => "denied";
  await cluster.deploy(service(1));
  const alert = alertsOf(cluster);
  t.match(alert, /^service\/shop\/web:image_denied.* CVE-1\.$/);
  t.match(alertsOf(cluster, { audience: "viewer" }), /policy p\.$/);
  cluster.outcomeOf = () => "unavailable";
  await cluster.clock.advance(2 * hourMs);
  t.equal(alertsOf(cluster), alert);
  await cluster.deploy(service(2), service(3, { name: "api" }));
  t.match(alertsOf(cluster), /^cluster:image_check_failed.* 2 images.*$/);
  cluster.setPolicy({});
  await cluster.clock.advance(5_000);
  t.equal(alertsOf(cluster), "");
});

t.test("a notification names the policy, but does not quote the scanner", async (t) => {
  for (const [outcome, summary] of [
    ["denied", /^The image \S+ fails the scanner check of the policy p\.$/],
    ["unavailable", /^The scanner check of the policy p has no verdict on 1 image\.$/],
  ] as const) {
    const cluster = new CheckedCluster();
    cluster.outcomeOf = () => outcome;
    await cluster.deploy(service(1));
    matchWhole(t, findImageAlerts(cluster, { audience: "external" }).map(toPublicAlert), [
      { summary },
    ]);
  }
});

t.test("a scanner that is down is retried with backoff, without log entries", async (t) => {
  const cluster = new CheckedCluster();
  cluster.outcomeOf = () => "unavailable";
  await cluster.deploy(service(1));
  const { index } = cluster.state.get();
  await cluster.clock.advance(hourMs);
  t.strictSame([cluster.runs.length, cluster.state.get().index], [11, index]);
});

t.test("a replaced scanner does not wait for one that hangs", async (t) => {
  const cluster = new CheckedCluster();
  cluster.scanMs = hourMs;
  await cluster.deploy(service(1));
  cluster.setPolicy({ scanner: { hook: { command: ["other"] } } });
  await cluster.clock.advance(5_000);
  t.equal(cluster.runs.length, 2);
});

t.test(
  "after random deploys, outages and leader changes, the findings match the scanner",
  async (t) => {
    for (let seed = 1; seed <= 15; seed += 1) {
      const random = seededRandom(seed);
      const pick = (count: number) => randomBelow(random, count);
      const cluster = new CheckedCluster();
      const bad = new Set([image(0)]);
      let isDown = false;
      cluster.outcomeOf = (each) => (isDown ? "unavailable" : bad.has(each) ? "denied" : "allowed");
      const steps = [
        () => cluster.deploy(service(pick(6), { name: `s${pick(4)}` })),
        () => cluster.changeLeader(),
        () => cluster.setPolicy({ scanner: { ...scanner, ...(pick(2) && { readsSpec: true }) } }),
        () => bad.add(image(pick(6))),
        () => bad.delete(image(1 + pick(5))),
        () => {
          isDown = pick(2) === 0;
          cluster.hasQuorum = pick(3) > 0;
          cluster.scanMs = pick(20_000);
        },
      ];
      for (let i = 0; i < 60; i += 1) {
        await steps[pick(steps.length)]?.();
        await cluster.clock.advance(pick(2 ** pick(22)));
      }
      isDown = false;
      cluster.hasQuorum = true;
      await cluster.clock.advance(1.1 * hourMs);
      const expected = [...cluster.state.get().services.values()].flatMap(({ spec }) =>
        bad.has(spec.template.image) ? `${spec.name} denied` : [],
      );
      t.strictSame(cluster.findings, expected.sort(), `seed ${seed}`);
    }
  },
);

t.test("a finding ends as soon as a deploy is admitted with the same image", async (t) => {
  const cluster = new CheckedCluster();
  cluster.outcomeOf = () => "denied";
  await cluster.deploy(service(1));
  await cluster.clock.advance(hourMs / 2);
  cluster.outcomeOf = () => "allowed";
  t.strictSame(cluster.findings, ["web denied"]);
  t.equal(await cluster.admit(service(1, { name: "api" })), "allowed");
  t.strictSame(cluster.findings, []);
});

t.test("a signature that is added later is found within a minute", async (t) => {
  const identities = [{ issuer: "https://issuer.test", subject: "*" }];
  const cluster = new CheckedCluster({ signature: { keys: [], identities } });
  cluster.outcomeOf = () => "denied";
  await cluster.deploy(service(1));
  await cluster.clock.advance(hourMs / 2);
  t.strictSame(cluster.findings, ["web denied"]);
  cluster.outcomeOf = () => "allowed";
  await cluster.clock.advance(65_000);
  t.strictSame(cluster.findings, []);
});
