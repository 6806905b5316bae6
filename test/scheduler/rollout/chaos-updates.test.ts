import t from "tap";
import { nodeId, type Random, randomBelow, seededRandom } from "../../../src/lib/index.ts";
import { activeRolloutSpec, getsTraffic } from "../../../src/model/state/index.ts";
import { template } from "../../builders.ts";
import { perTier } from "../../tier.ts";
import { FakeCluster, web } from "../fake-cluster.ts";
import { updateStrategies } from "../update-strategies.ts";

/** Random updates, rollbacks and faults, with every rollout and failover strategy. */

const names = ["n1", "n2", "n3", "n4"];
const desired = 4;

function injectEvent(cluster: FakeCluster, random: Random, put: (image: string) => void): void {
  const name = names[1 + randomBelow(random, names.length - 1)] ?? "n2";
  const running = cluster.running();
  const victim = running[randomBelow(random, running.length)];
  const status = (["alive", "alive", "suspect", "failed"] as const)[randomBelow(random, 4)];
  switch (randomBelow(random, 7)) {
    case 0:
    case 1:
      cluster.setMember(name, status ?? "alive");
      break;
    case 2:
      if (victim !== undefined) cluster.fail(victim.id);
      break;
    case 3:
      cluster.submit({
        kind: "set_eligibility",
        nodeId: nodeId(name),
        eligibility: randomBelow(random, 3) === 0 ? "drain" : "active",
      });
      break;
    case 4:
      if (!trySubmit(cluster, "roll_back_service")) put("web:1");
      break;
    case 5:
      cluster.changeLeader();
      break;
    default:
      put(`web:${1 + randomBelow(random, 4)}`);
  }
}

/** Submits a user's command that may be rejected. */
function trySubmit(cluster: FakeCluster, kind: "roll_back_service" | "resume" | "pause"): boolean {
  try {
    cluster.submit(
      kind === "roll_back_service"
        ? { kind, service: web, nowMs: cluster.now }
        : { kind: "steer_rollout", service: web, action: kind, nowMs: cluster.now },
    );
    return true;
  } catch {
    return false;
  }
}

for (const [strategy, settings] of Object.entries(updateStrategies)) {
  t.test(`${strategy}: converges after random faults`, async (t) => {
    for (let seed = 1; seed <= perTier({ gate: 1, full: 4 }); seed += 1) {
      const random = seededRandom(seed);
      // One image is bad, so that some updates fail by themselves.
      const behaviourOf = (image: string) => (image === "web:4" ? "crashes" : "serves");
      const cluster = new FakeCluster(names, { seed, behaviourOf });
      const put = (image: string) =>
        cluster.put({
          ...settings,
          mode: { kind: "replicated", replicas: desired },
          template: template({ image }),
        });
      put("web:1");
      cluster.run(10_000);
      const isMixing = activeRolloutSpec(serviceOf(cluster)).strategy?.kind !== "blue-green";
      for (let round = 0; round < 25; round += 1) {
        injectEvent(cluster, random, put);
        cluster.run(randomBelow(random, 12_000), () => {
          const service = serviceOf(cluster);
          const receiving = cluster
            .running()
            .filter(({ revision }) => getsTraffic(service, revision));
          const images = new Set(
            receiving.map(({ revision }) => service.templates.get(revision)?.image),
          );
          if (!isMixing && images.size > 1) t.fail(`seed ${seed}: traffic to ${[...images]}`);
        });
      }
      for (const name of names) cluster.setMember(name, "alive");
      for (const id of cluster.state.nodes.keys()) {
        cluster.submit({ kind: "set_eligibility", nodeId: id, eligibility: "active" });
      }
      put("web:2");
      for (let again = 0; again < 4; again += 1) {
        cluster.run(100_000);
        trySubmit(cluster, "resume");
      }
      const service = serviceOf(cluster);
      const hint = `seed ${seed}, ${service.rollout}`;
      t.equal(cluster.running().length, desired, hint);
      t.equal(cluster.serving().length, desired, hint);
      t.equal(new Set(cluster.running().map(({ slot }) => slot)).size, desired, hint);
      t.equal(cluster.state.tasks.size, desired, `${hint}: all stopped tasks are deleted`);
      for (const { revision } of cluster.running()) {
        t.equal(service.templates.get(revision)?.image, "web:2", hint);
        t.ok(getsTraffic(service, revision), hint);
      }
    }
  });
}

function serviceOf(cluster: FakeCluster) {
  const service = cluster.state.services.get(web);
  if (service === undefined) throw new Error("The service is missing.");
  return service;
}
