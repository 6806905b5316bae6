import t from "tap";
import { nodeId, type Random, randomBelow, seededRandom } from "../../../src/lib/index.ts";
import { activeRolloutSpec, getsTraffic } from "../../../src/model/state/index.ts";
import { template } from "../../builders.ts";
import { perTier } from "../../tier.ts";
import { ways } from "../update-ways.ts";
import { World, web } from "../world.ts";

/** Random updates, rollbacks and faults, with every rollout and failover strategy. */

const names = ["n1", "n2", "n3", "n4"];
const wanted = 4;

function disturb(world: World, random: Random, put: (image: string) => void): void {
  const name = names[1 + randomBelow(random, names.length - 1)] ?? "n2";
  const running = world.running();
  const victim = running[randomBelow(random, running.length)];
  const status = (["alive", "alive", "suspect", "failed"] as const)[randomBelow(random, 4)];
  switch (randomBelow(random, 7)) {
    case 0:
    case 1:
      world.setMember(name, status ?? "alive");
      break;
    case 2:
      if (victim !== undefined) world.fail(victim.id);
      break;
    case 3:
      world.submit({
        kind: "set_eligibility",
        nodeId: nodeId(name),
        eligibility: randomBelow(random, 3) === 0 ? "drain" : "active",
      });
      break;
    case 4:
      if (!tryTo(world, "roll_back_service")) put("web:1");
      break;
    case 5:
      world.changeLeader();
      break;
    default:
      put(`web:${1 + randomBelow(random, 4)}`);
  }
}

/** Submits a user's command that may be rejected. */
function tryTo(world: World, kind: "roll_back_service" | "resume" | "pause"): boolean {
  try {
    world.submit(
      kind === "roll_back_service"
        ? { kind, service: web, nowMs: world.now }
        : { kind: "steer_rollout", service: web, action: kind, nowMs: world.now },
    );
    return true;
  } catch {
    return false;
  }
}

for (const [way, how] of Object.entries(ways)) {
  t.test(`${way}: converges after random faults`, async (t) => {
    for (let seed = 1; seed <= perTier({ gate: 1, full: 4 }); seed += 1) {
      const random = seededRandom(seed);
      // One image is bad, so that some updates fail by themselves.
      const behaviourOf = (image: string) => (image === "web:4" ? "crashes" : "serves");
      const world = new World(names, { seed, behaviourOf });
      const put = (image: string) =>
        world.put({
          ...how,
          mode: { kind: "replicated", replicas: wanted },
          template: template({ image }),
        });
      put("web:1");
      world.run(10_000);
      const isMixing = activeRolloutSpec(serviceOf(world)).strategy?.kind !== "blue-green";
      for (let round = 0; round < 25; round += 1) {
        disturb(world, random, put);
        world.run(randomBelow(random, 12_000), () => {
          const service = serviceOf(world);
          const receiving = world
            .running()
            .filter(({ revision }) => getsTraffic(service, revision));
          const images = new Set(
            receiving.map(({ revision }) => service.templates.get(revision)?.image),
          );
          if (!isMixing && images.size > 1) t.fail(`seed ${seed}: traffic to ${[...images]}`);
        });
      }
      for (const name of names) world.setMember(name, "alive");
      for (const id of world.state.nodes.keys()) {
        world.submit({ kind: "set_eligibility", nodeId: id, eligibility: "active" });
      }
      put("web:2");
      for (let again = 0; again < 4; again += 1) {
        world.run(100_000);
        tryTo(world, "resume");
      }
      const service = serviceOf(world);
      const hint = `seed ${seed}, ${service.rollout}`;
      t.equal(world.running().length, wanted, hint);
      t.equal(world.serving().length, wanted, hint);
      t.equal(new Set(world.running().map(({ slot }) => slot)).size, wanted, hint);
      t.equal(world.state.tasks.size, wanted, `${hint}: all stopped tasks are deleted`);
      for (const { revision } of world.running()) {
        t.equal(service.templates.get(revision)?.image, "web:2", hint);
        t.ok(getsTraffic(service, revision), hint);
      }
    }
  });
}

function serviceOf(world: World) {
  const service = world.state.services.get(web);
  if (service === undefined) throw new Error("The service is missing.");
  return service;
}
