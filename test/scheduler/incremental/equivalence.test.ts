// `FakeCluster` compares each incremental pass with a full one. This drives it with random changes.

import t from "tap";
import { disruptionArea } from "../../../sim/cluster/pod-disruptions.ts";
import { workloadArea } from "../../../sim/cluster/pod-workloads.ts";
import {
  nodeId,
  type Random,
  randomBelow,
  seededRandom,
  serviceKey,
} from "../../../src/lib/index.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import type { Command } from "../../../src/model/state/index.ts";
import { parseValid } from "../../compose/parse.ts";
import { freshSeed, perTier } from "../../tier.ts";
import { FakeCluster } from "../fake-cluster.ts";
import { updateStrategies } from "../update-strategies.ts";

const nodes = ["n1", "n2", "n3", "n4"];
const names = ["a", "b", "c", "d", "e"];
const behaviours = ["serves", "serves", "serves", "fails", "dies", "hangs", "completes"] as const;

const shapes = [
  "deploy: {replicas: 1}",
  "deploy: {replicas: 2}",
  "deploy: {replicas: 3}",
  "deploy: {mode: global}",
  "deploy: {mode: replicated-job}",
  "deploy: {mode: global-job}",
  "volumes: ['data:/data']",
  "volumes: ['/srv/files/:/files']",
  "volumes_from: [c]",
  "ports: [{target: 80, published: 8080, mode: host}]",
].flatMap((keys) =>
  parseValid(
    `name: shop\nservices: {x: {image: app, ${keys}}, c: {image: app}}\nvolumes: {data: {}}`,
  ).services.filter(({ name }) => name === "x"),
);

class Scenario {
  readonly cluster: FakeCluster;
  readonly #random: Random;
  readonly #hasPods: boolean;
  #leaderAheadMs = 0;
  #hasImages = true;

  constructor(seed: number) {
    this.#random = seededRandom(seed);
    this.#hasPods = seed % 2 === 0;
    this.cluster = new FakeCluster(nodes, {
      seed,
      behaviourOf: (image) => behaviours.find((each) => image.startsWith(each)) ?? "serves",
      imageOf: () => ({ isThere: this.#hasImages, failures: 0 }),
      leaderAheadMs: () => this.#leaderAheadMs,
      nodeAheadMs: (node) => (node === "n2" ? 30_000 : 0),
    });
    for (const name of names) this.#deploy(name);
  }

  step(): void {
    if (this.#oneIn(3))
      this.#pick([...this.#serviceChanges(), ...this.#nodeChanges(), ...this.#otherChanges()])();
    if (this.#hasPods && this.#oneIn(4)) this.#changeObjects();
    // Like a rejected command, the plan has no effect.
    if (this.#oneIn(6)) this.cluster.propose();
    else this.cluster.plan();
    if (this.#oneIn(2)) this.cluster.advance(this.#pick([0, 300, 1_000, 1_000, 4_000, 40_000]));
  }

  #changeObjects(): void {
    const { state, observations, now: nowMs } = this.cluster;
    const area = this.#pick([workloadArea, disruptionArea]);
    for (const command of area.draw({ state, observations, nowMs, random: this.#random }))
      this.#submit(command);
  }

  #serviceChanges() {
    const name = this.#pick(names);
    const target = { service: serviceKey("shop", name), nowMs: this.cluster.now };
    const commands: Command[] = [
      { kind: "scale_service", ...target, replicas: this.#pick([0, 1, 2, 4]) },
      { kind: "steer_service", ...target, action: this.#pick(["restart", "stop", "start"]) },
      { kind: "steer_rollout", ...target, action: this.#pick(["pause", "resume"]) },
      { kind: "roll_back_service", ...target },
      { kind: "trigger_job", ...target },
      { kind: "remove_services", services: [target.service] },
    ];
    return [...this.#submitters(commands), ...names.map((each) => () => this.#deploy(each))];
  }

  #nodeChanges() {
    const { cluster } = this;
    const id = nodeId(this.#pick(nodes));
    const lock = { id: "lock", holder: id, volumes: ["shop_data"], nodes: [id], purpose: "copied" };
    return [
      ...this.#submitters([
        { kind: "set_eligibility", nodeId: id, eligibility: this.#oneIn(3) ? "drain" : "active" },
        { kind: "label_node", nodeId: id, labels: { disk: this.#pick(["hdd", null]) } },
        { kind: "lock_volumes", lock },
        { kind: "unlock_volumes", id: lock.id },
        { kind: "reset_storage", name: "shop_data", nodes: [id] },
        { kind: "remove_node", nodeId: nodeId("n4") },
      ]),
      () => cluster.join(id),
      () => cluster.setMember(id, "alive"),
      () => cluster.setMember(id, this.#pick(["suspect", "failed", "left"])),
      () => cluster.silenceEngine(id, this.#oneIn(3)),
      () =>
        cluster.setCapacity(id, { cpuMillis: this.#pick([2_000, 4_000]), memoryBytes: 2 ** 33 }),
      () => cluster.setAwaiting(id, this.#pick([() => true, () => false])),
      () => cluster.disks.set(`${id}:/srv/files`, {}),
    ];
  }

  #otherChanges() {
    const { cluster } = this;
    const tasks = [...cluster.state.tasks.keys()];
    if (tasks.length === 0) return [];
    const task = this.#pick(tasks);
    return [
      () => cluster.fail(task),
      () => cluster.dropFromReport(task),
      () =>
        cluster.setStatus(
          task,
          this.#pick([
            { health: "unhealthy" },
            { restarts: 3 },
            { startFailures: 2 },
            { holdsVolumes: true },
          ]),
        ),
      () => cluster.changeLeader(),
      () => {
        this.#leaderAheadMs = this.#pick([0, 900, -900, 600_000, -600_000]);
      },
      () => {
        this.#hasImages = !this.#oneIn(3);
      },
    ];
  }

  #deploy(name: string): void {
    const current = this.cluster.state.services.get(serviceKey("shop", name))?.spec;
    const spec = current === undefined || this.#oneIn(4) ? this.#randomSpec(name) : current;
    const template = {
      ...spec.template,
      image: `${this.#pick(behaviours)}:${this.#pick([1, 2])}`,
      reservations: { cpuMillis: this.#pick([100, 1_000, 3_000]) },
    };
    this.#submit({ kind: "put_services", specs: [{ ...spec, template }], nowMs: this.cluster.now });
  }

  #randomSpec(name: string): ServiceSpec {
    const shape = this.#pick(shapes);
    const isJob = shape.mode.kind.endsWith("job");
    const dependency = {
      service: this.#pick(names.filter((other) => other !== name)),
      condition: this.#pick(["started", "healthy", "completed"]),
      restart: this.#oneIn(2),
      isRequired: true,
    };
    const overlap = this.#pick(["allow", "forbid", "replace"]);
    const schedule = { cron: "* * * * *", timezone: "UTC", overlap, isSuspended: false };
    const constraint = { key: "node.labels.disk", operator: "!=", value: "hdd" } as const;
    return {
      ...shape,
      name,
      placement: {
        constraints: this.#oneIn(3) ? [constraint] : [],
        priority: this.#pick([0, 0, 5]),
      },
      ...(isJob ? this.#oneIn(2) && { schedule } : this.#pick(Object.values(updateStrategies))),
      ...(this.#oneIn(4) && { dependsOn: [dependency] }),
    };
  }

  #submitters(commands: readonly Command[]) {
    return commands.map((command) => () => this.#submit(command));
  }

  /** A random command may be rejected. */
  #submit(command: Command): void {
    const { state } = this.cluster;
    this.cluster.state = apply(state, state.index + 1, command).state;
  }

  #oneIn(count: number): boolean {
    return randomBelow(this.#random, count) === 0;
  }

  #pick<const Item>(items: readonly Item[]): Item {
    const item = items[randomBelow(this.#random, items.length)];
    if (item === undefined) throw new Error("The list is empty.");
    return item;
  }
}

t.test("incremental and full planning are equal after random changes", async (t) => {
  const first = freshSeed();
  let [planned, services] = [0, 0];
  for (let seed = first; seed < first + perTier({ gate: 2, full: 60, long: 500 }); seed += 1) {
    const scenario = new Scenario(seed);
    t.doesNotThrow(() => {
      for (let step = 0; step < 300; step += 1) {
        scenario.step();
        planned += scenario.cluster.lastPlanned.length;
        services += scenario.cluster.state.services.size;
      }
    }, `SIM_FROM=${seed}`);
  }
  t.ok(planned < 0.75 * services, `${planned} of ${services} services were planned`);
});
