// `pre_start` for replicas that have separate copies of their storage.

import t from "tap";
import { assert, serviceKey } from "../../../src/lib/index.ts";
import { storageOfTask, type Task } from "../../../src/model/state/index.ts";
import { withTaskPerCopy } from "../../../src/model/state/volumes/step-copies.ts";
import { parseValid } from "../../compose/parse.ts";
import { FakeCluster, web } from "../fake-cluster.ts";

const steps = [1, 2].map((number) => serviceKey("shop", `web-pre-start-${number}`));
const global = "volumes: [data:/www], deploy: {mode: global}";

/** Checks that steps run one at a time and in order, and that no replica precedes them. */
class Shop extends FakeCluster {
  /** The nodes on which the steps fail. */
  readonly broken: Set<string>;
  readonly #prepared = new Set<string>();
  readonly #seen = new Set<string>();

  constructor() {
    const broken = new Set<string>();
    super(["n1", "n2", "n3"], {
      behaviourOf: (_, { run, nodeId }) => {
        if (run === undefined) return "serves";
        return broken.has(nodeId) ? "fails" : "completes";
      },
    });
    this.broken = broken;
  }

  compile(version: number, keys: string) {
    const service = `{image: "web:${version}", ${keys}, pre_start: [{command: a}, {command: b}]}`;
    const volumes = `{data: {}, own: {name: "own-{{.Task.Slot}}"}}`;
    const { services } = parseValid(
      `{name: shop, services: {web: ${service}}, volumes: ${volumes}}`,
    );
    return withTaskPerCopy(this.state, services);
  }

  deploy(version: number, keys: string): void {
    this.submit({ kind: "put_services", specs: this.compile(version, keys), nowMs: this.now });
    this.settle();
  }

  settle(): void {
    this.run(70_000, () => this.#check(), 500);
  }

  get triggers(): readonly string[] {
    const { runs = [] } = this.state.services.get(steps[0] ?? web) ?? {};
    return runs.map(({ trigger, state }) => `${trigger} ${state}`);
  }

  get images(): readonly string[] {
    return this.serving().map((task) => this.#imageOf(task));
  }

  #imageOf({ service, revision }: Task): string {
    return this.state.services.get(service)?.templates.get(revision)?.image ?? "";
  }

  #check(): void {
    for (const [position, key] of [...steps, web].entries()) {
      const tasks = this.running(key);
      const active = tasks.filter(({ run, result }) => run !== undefined && !result);
      assert(active.length <= 1, `${key} runs on one copy at a time`);
      for (const task of tasks) {
        const names = storageOfTask(this.state, task).filter(({ kind }) => kind !== "image");
        const copy = `${names.map(({ name }) => name)} on ${task.nodeId} for ${this.#imageOf(task)}`;
        if (task.result?.outcome === "succeeded") this.#prepared.add(`${position} ${copy}`);
        if (position === 0 || this.#seen.has(task.id)) continue;
        this.#seen.add(task.id);
        assert(this.#prepared.has(`${position - 1} ${copy}`), `${key} finds ${copy} prepared`);
      }
    }
  }
}

const layouts = {
  "a global service": global,
  "a limit per node":
    "volumes: [data:/www], deploy: {replicas: 3, placement: {max_replicas_per_node: 1}}",
  "a host port":
    "volumes: [/srv/www:/www], scale: 3, ports: [{target: 80, published: 80, mode: host}]",
  "a volume per slot": "volumes: [own:/www], scale: 3",
};

for (const [name, keys] of Object.entries(layouts)) {
  t.test(`with ${name}, every copy is prepared, also on a node that was down`, async (t) => {
    const shop = new Shop();
    shop.deploy(1, keys);
    t.strictSame(shop.perNode(), { n1: 1, n2: 1, n3: 1 });
    shop.setMember("n3", "failed");
    shop.deploy(2, keys);
    t.strictSame(shop.images, ["web:2", "web:2"]);
    shop.setMember("n3", "alive");
    shop.settle();
    t.strictSame(shop.images, ["web:2", "web:2", "web:2"]);
    t.strictSame(shop.triggers, ["deploy succeeded", "deploy succeeded", "node succeeded"]);
  });
}

t.test("each node that joins is prepared once, however many runs that takes", async (t) => {
  const shop = new Shop();
  shop.deploy(1, global);
  for (let number = 4; number <= 9; number += 1) {
    shop.join(`n${number}`);
    shop.settle();
  }
  t.equal(shop.images.length, 9);
  t.equal(shop.triggers.length, 7);
});

t.test("a step that fails on a new node is repeated only on request", async (t) => {
  const shop = new Shop();
  shop.deploy(1, global);
  shop.broken.add("n4");
  shop.join("n4");
  shop.settle();
  t.strictSame(shop.triggers, ["deploy succeeded", "node failed"]);
  t.match(shop.lastPlan.explanations.get(web)?.[0]?.message, "skein job run shop/web-pre-start-1");
  shop.broken.clear();
  shop.submit({ kind: "trigger_job", service: steps[0] ?? web, nowMs: shop.now });
  shop.settle();
  t.equal(shop.images.length, 4);
});

t.test("a step that fails on one node takes the release back", async (t) => {
  const shop = new Shop();
  shop.deploy(1, global);
  shop.broken.add("n2");
  shop.deploy(2, global);
  t.strictSame(shop.images, ["web:1", "web:1", "web:1"]);
  t.strictSame(shop.triggers, ["deploy succeeded", "deploy failed"]);
});

t.test("a rollback or a restore runs no step", async (t) => {
  const shop = new Shop();
  shop.deploy(1, global);
  shop.deploy(2, global);
  shop.submit({ kind: "roll_back_service", service: web, nowMs: shop.now });
  shop.join("n4");
  shop.run(60_000);
  t.strictSame([shop.images.length, shop.triggers.length], [4, 2]);

  const restored = new Shop();
  const specs = restored.compile(1, global);
  const finished = specs
    .filter(({ hook }) => hook)
    .map(({ namespace, name }) => ({ namespace, name, atMs: 0 }));
  restored.submit({ kind: "put_services", specs, finished, nowMs: restored.now });
  restored.run(30_000);
  t.strictSame([restored.images.length, steps.flatMap((key) => restored.tasks(key))], [3, []]);
});

t.test("a step keeps its single task", async (t) => {
  const shop = new Shop();
  const single = { kind: "replicated-job", completions: 1 };
  const modeOf = (keys: string) => shop.compile(1, keys).find(({ hook }) => hook)?.mode;
  t.match(modeOf("volumes: [data:/www], scale: 3"), single, "if the replicas share the volume");
  t.match(modeOf("volumes: [data:/www:ro], deploy: {mode: global}"), single, "if it only reads");
  shop.state = { ...shop.state, rules: 10 };
  t.match(modeOf(global), single, "while a node runs 0.6");
});
