import t from "tap";
import { nodeId, randomBelow, seededRandom, taskId } from "../../../src/lib/index.ts";
import type { RolloutSpec } from "../../../src/model/spec/index.ts";
import { serviceSpec, template } from "../../builders.ts";
import { matchWhole } from "../../match-whole.ts";
import { seedsPerTier } from "../../tier.ts";
import { all, FakeCluster, web } from "../fake-cluster.ts";

function update(overrides: Partial<RolloutSpec> = {}): RolloutSpec {
  return { ...serviceSpec().update, ...overrides };
}

function control(cluster: FakeCluster, action: "pause" | "resume"): void {
  cluster.submit({ kind: "steer_rollout", service: web, action, nowMs: cluster.now });
}

const next = template({ image: "web:2" });

t.test("a good update", async (t) => {
  const seeds = seedsPerTier({ gate: 3, full: 8 });
  for (const order of ["start-first", "stop-first"] as const) {
    for (const seed of seeds) {
      t.test(`${order}, seed ${seed}, keeps its bounds and ends in the new revision`, async (t) => {
        const random = seededRandom(seed);
        const desired = 1 + randomBelow(random, 6);
        const parallelism = 1 + randomBelow(random, 3);
        const cluster = new FakeCluster(["n1", "n2", "n3"], { seed });
        const spec = {
          mode: { kind: "replicated", replicas: desired },
          update: update({ order, parallelism }),
        } as const;
        cluster.put(spec);
        cluster.run(4_000);
        cluster.put({ ...spec, template: next });
        let fewest = desired;
        let most = 0;
        cluster.run(60_000, () => {
          fewest = Math.min(fewest, cluster.serving().length);
          most = Math.max(most, cluster.running().length);
        });
        const allowed = order === "start-first" ? desired : Math.max(0, desired - parallelism);
        t.ok(fewest >= allowed, `at least ${allowed} served, fewest ${fewest}`);
        t.ok(most <= desired + (order === "start-first" ? parallelism : 0), `at most ${most} ran`);
        t.ok(all(cluster.running(), (task) => task.revision === 2));
        t.equal(cluster.serving().length, desired);
        t.equal(cluster.state.tasks.size, desired, "the old tasks are deleted");
        const counts = ["n1", "n2", "n3"].map((node) => cluster.perNode()[node] ?? 0);
        t.ok(Math.max(...counts) - Math.min(...counts) <= 1, "still spread");
      });
    }
  }

  t.test("survives a concurrent node failure and scale-up", async (t) => {
    const cluster = new FakeCluster(["n1", "n2", "n3"], { seed: 11 });
    cluster.put();
    cluster.run(4_000);
    cluster.put({ template: next });
    cluster.run(1_500);
    cluster.setMember("n3", "failed");
    cluster.scale(5);
    cluster.run(10_000);
    cluster.setMember("n3", "alive");
    cluster.run(40_000);
    t.equal(cluster.serving().length, 5);
    t.ok(all(cluster.running(), (task) => task.revision === 2));
  });

  t.test("waits delayMs between two batches, and spreads them", async (t) => {
    const cluster = new FakeCluster(["n1", "n2", "n3"], { startMs: { min: 0, max: 1 } });
    cluster.put({ update: update({ delayMs: 10_000 }) });
    cluster.run(4_000);
    cluster.put({ update: update({ delayMs: 10_000 }), template: next });
    cluster.run(60_000);
    const times = cluster.commands
      .flatMap(({ create }) => create)
      .filter((task) => task.revision === 2)
      .map((task) => task.createdAtMs);
    t.equal(times.length, 3);
    t.strictSame(cluster.perNode(), { n1: 1, n2: 1, n3: 1 });
    for (const [i, time] of times.slice(1).entries()) t.ok(time - (times[i] ?? 0) >= 10_000);
  });

  t.test("waits for the monitor period even if the old task's node drains", async (t) => {
    const monitorMs = 5_000;
    const cluster = new FakeCluster(["n1", "n2"], { startMs: { min: 0, max: 1 } });
    const spec = {
      mode: { kind: "replicated", replicas: 1 },
      update: update({ monitorMs }),
    } as const;
    cluster.put(spec);
    cluster.run(4_000);
    cluster.drain(cluster.running()[0]?.nodeId ?? "");
    cluster.put({ ...spec, template: next });
    cluster.run(4_000);
    t.strictSame(
      cluster
        .serving()
        .map(({ revision }) => revision)
        .sort(),
      [1, 2],
    );
    cluster.run(10_000);
    t.strictSame(
      cluster.serving().map(({ revision }) => revision),
      [2],
    );
  });

  t.test("takes the capacity of failing tasks if there is no other", async (t) => {
    const cluster = new FakeCluster(["n1", "n2"], {
      capacity: { cpuMillis: 1_000, memoryBytes: 2 ** 30 },
      behaviourOf: (image) => (image === "web:1" ? "crashes" : "serves"),
    });
    const reservations = { cpuMillis: 600 };
    const mode = { kind: "replicated", replicas: 2 } as const;
    const update = { ...serviceSpec().update, waitsForRoom: true } as const;
    const put = (image: string) =>
      cluster.put({ mode, update, template: template({ image, reservations }) });
    put("web:1");
    cluster.run(4_000);
    t.equal(cluster.running().length, 2, "both nodes are full, and nothing serves");
    put("web:2");
    cluster.run(10_000);
    t.strictSame(
      cluster.serving().map(({ revision }) => revision),
      [2, 2],
    );
  });

  t.test("stops the unfinished task of an update that it supersedes", async (t) => {
    const cluster = new FakeCluster(["n1", "n2"], {
      capacity: { cpuMillis: 1_000, memoryBytes: 2 ** 30 },
    });
    const reservations = { cpuMillis: 600 };
    const mode = { kind: "replicated", replicas: 1 } as const;
    const put = (image: string) =>
      cluster.put({ mode, template: template({ image, reservations }) });
    put("web:1");
    cluster.run(4_000);
    put("web:2");
    cluster.run(1_000);
    t.equal(cluster.running().length, 2, "no node has capacity for a third");
    put("web:3");
    cluster.run(30_000, () => t.ok(cluster.serving().length >= 1));
    t.strictSame(
      cluster.running().map(({ revision }) => revision),
      [3],
    );
  });

  t.test("that supersedes another keeps the old revision, even if its node drains", async (t) => {
    const cluster = new FakeCluster(["n1", "n2", "n3"], { startMs: { min: 0, max: 1 } });
    const mode = { kind: "replicated", replicas: 1 } as const;
    const put = (image: string) =>
      cluster.put({ mode, update: update({ monitorMs: 5_000 }), template: template({ image }) });
    put("web:1");
    cluster.run(10_000);
    const [old] = cluster.running();
    put("web:2");
    cluster.run(1_000);
    cluster.drain(old?.nodeId ?? "");
    t.equal(cluster.serving().length, 2, "the second has come up just now");
    put("web:3");
    cluster.run(1_000);
    t.ok(
      cluster.serving().some(({ revision, desired }) => revision === 1 && desired === "running"),
    );
    cluster.run(30_000, () => t.ok(cluster.serving().length >= 1));
    t.strictSame(
      cluster.running().map(({ revision }) => revision),
      [3],
    );
  });

  t.test("parallelism 0 replaces all at once", async (t) => {
    const cluster = new FakeCluster(["n1", "n2"]);
    cluster.put({ update: update({ parallelism: 0 }) });
    cluster.run(4_000);
    cluster.put({ update: update({ parallelism: 0 }), template: next });
    cluster.plan();
    t.equal(cluster.running().length, 6);
  });

  t.test("during a drain ends on the other nodes", async (t) => {
    const cluster = new FakeCluster(["n1", "n2", "n3"], { seed: 5 });
    cluster.put();
    cluster.run(4_000);
    cluster.put({ template: next });
    cluster.run(1_000);
    cluster.submit({ kind: "set_eligibility", nodeId: nodeId("n1"), eligibility: "drain" });
    cluster.run(40_000, () => t.ok(cluster.serving().length >= 3));
    t.ok(all(cluster.running(), (task) => task.revision === 2 && task.nodeId !== "n1"));
    t.equal(cluster.running().length, 3);
  });
});

t.test("a stop-first update", async (t) => {
  const stopFirst = (parallelism: number, more: Partial<RolloutSpec> = {}) =>
    update({ order: "stop-first", parallelism, ...more });
  const mode = { kind: "replicated", replicas: 6 } as const;
  const needing = (cpuMillis: number) => template({ image: "web:2", reservations: { cpuMillis } });

  t.test("that is larger than any node stops nothing, and says why", async (t) => {
    const cluster = new FakeCluster(["n1", "n2"]);
    const spec = { mode, update: stopFirst(2) };
    cluster.put(spec);
    cluster.run(6_000);
    cluster.put({ ...spec, template: needing(4_001) });
    cluster.run(60_000, () => t.equal(cluster.serving().length, 6));
    const [why] = cluster.lastPlan.explanations.get(web) ?? [];
    const short = { code: "insufficient_cpu" };
    matchWhole(t, why, { cause: "unplaceable", nodes: [short, short] });
  });

  for (const parallelism of [1, 2]) {
    const name = `that fits nowhere stops nothing, and its fix ${parallelism} at a time`;
    t.test(name, async (t) => {
      const cluster = new FakeCluster(["n1", "n2", "n3"], { seed: parallelism });
      const spec = { mode, update: stopFirst(parallelism) };
      cluster.put({ name: "other", mode: { kind: "global" }, template: needing(1_000) });
      cluster.put(spec);
      cluster.run(6_000);
      cluster.put({ ...spec, template: needing(4_000) });
      const atLeast = () => t.ok(cluster.serving().length >= 6 - parallelism);
      cluster.run(60_000, () => t.equal(cluster.serving().length, 6));
      t.equal(cluster.lastPlan.explanations.get(web)?.length, 6, "each slot says why it waits");
      cluster.put({ ...spec, template: next });
      cluster.run(120_000, atLeast);
      t.equal(cluster.serving().length, 6);
      t.ok(all(cluster.running(), ({ revision }) => revision === 3));
      t.equal(cluster.tasks().length, 6, "all stopped tasks are deleted");
    });
  }

  t.test("that loses its freed capacity does not continue with the next slot", async (t) => {
    const cluster = new FakeCluster(["n1"], { startMs: { min: 0, max: 1 } });
    const spec = { mode: { kind: "replicated", replicas: 3 } as const, update: stopFirst(1) };
    const third = { reservations: { cpuMillis: 1_300 } };
    cluster.put({ ...spec, template: template(third) });
    cluster.run(6_000);
    cluster.put({ ...spec, template: template({ ...third, image: "web:2" }) });
    cluster.run(500);
    // The node's capacity shrinks.
    cluster.setCapacity("n1", { cpuMillis: 2_700, memoryBytes: 2 ** 33 });
    cluster.run(30_000, () => t.ok(cluster.serving().length >= 2));
    t.equal(cluster.running().length, 2);
    cluster.scale(2);
    cluster.run(60_000);
    t.equal(cluster.state.tasks.size, 2, "the third slot's task is deleted");
    t.ok(all(cluster.running(), ({ revision }) => revision === 2));
  });

  t.test("continues if a lost slot of the service takes the capacity that it freed", async (t) => {
    const needs = { reservations: { cpuMillis: 800 } };
    const cluster = new FakeCluster(["n1", "n2", "n3"], {
      capacity: { cpuMillis: 1_600, memoryBytes: 2 ** 33 },
    });
    const spec = { mode, update: stopFirst(1) };
    cluster.put({ ...spec, template: template(needs) });
    cluster.run(6_000);
    cluster.setMember("n3", "failed");
    cluster.run(30_000);
    t.equal(cluster.serving().length, 4, "no more tasks fit");
    cluster.put({ ...spec, template: template({ ...needs, image: "web:2" }) });
    cluster.run(120_000, () => t.ok(cluster.serving().length >= 3));
    t.equal(cluster.serving().length, 4);
    t.ok(all(cluster.serving(), ({ revision }) => revision === 2));
  });

  t.test("waits for a new task whose node drains, and which fits nowhere else", async (t) => {
    const cluster = new FakeCluster(["n1", "n2"], {
      startMs: { min: 1_000, max: 1_000 },
      capacity: { cpuMillis: 1_000, memoryBytes: 2 ** 33 },
    });
    const needs = { reservations: { cpuMillis: 600 } };
    const monitorMs = 5_000;
    const spec = {
      mode: { kind: "replicated", replicas: 2 } as const,
      update: stopFirst(1, { monitorMs }),
    };
    cluster.put({ ...spec, template: template(needs) });
    cluster.run(10_000);
    cluster.put({ ...spec, template: template({ ...needs, image: "web:2" }) });
    const newest = () => cluster.running().find(({ revision }) => revision === 2);
    while (newest() === undefined) cluster.run(250);
    cluster.drain(newest()?.nodeId ?? "");
    cluster.run(monitorMs, () => t.equal(cluster.serving().filter(isOld).length, 1));
    cluster.run(60_000);
    t.ok(
      all(cluster.running(), ({ revision }) => revision === 2),
      "then the update continues",
    );

    function isOld({ revision }: { readonly revision: number }) {
      return revision === 1;
    }
  });

  t.test("continues only after a new task has served for the monitor period", async (t) => {
    const monitorMs = 10_000;
    const cluster = new FakeCluster(["n1", "n2", "n3"], { startMs: { min: 0, max: 1 } });
    const spec = { mode, update: stopFirst(2, { monitorMs, failureAction: "rollback" }) };
    cluster.put(spec);
    cluster.run(6_000);
    cluster.put({ ...spec, template: next });
    // Each new task dies every 3 s, and each restart resets its monitor period.
    let restarts = 0;
    for (let round = 0; round < 10; round += 1) {
      cluster.run(3_000, () => t.ok(cluster.running().filter(isOld).length >= 4));
      restarts += 1;
      for (const { id, revision } of cluster.serving()) {
        if (revision === 2) cluster.setStatus(id, { restarts, sinceMs: cluster.now });
      }
    }
    t.match(cluster.state.services.get(web), { rollout: "rolled_back", revision: 3 });
    t.match(cluster.state.services.get(web)?.revisions?.at(-1), { cause: "failed", atMs: Number });
    t.equal(cluster.serving().length, 6);

    function isOld({ revision }: { readonly revision: number }) {
      return revision !== 2;
    }
  });
});

t.test("a bad update", async (t) => {
  for (const behaviour of ["fails", "crashes"] as const) {
    for (const order of ["start-first", "stop-first"] as const) {
      const bad = {
        behaviourOf: (image: string) => (image === "web:2" ? behaviour : "serves"),
      } as const;

      t.test(`that ${behaviour} (${order}) is paused after the first batch`, async (t) => {
        const cluster = new FakeCluster(["n1", "n2", "n3"], bad);
        cluster.put({ update: update({ order }) });
        cluster.run(4_000);
        cluster.put({ update: update({ order }), template: next });
        const fewest = order === "start-first" ? 3 : 2;
        cluster.run(60_000, () => t.ok(cluster.serving().length >= fewest));
        t.equal(cluster.state.services.get(web)?.rollout, "paused");
        // A slot whose new task failed terminally is refilled with the old revision.
        const kept = behaviour === "fails" ? 3 : fewest;
        t.equal(cluster.running().filter((task) => task.revision === 1).length, kept);
        cluster.scale(5);
        cluster.run(30_000);
        const grown = cluster.serving().filter((task) => task.revision === 1).length;
        t.equal(grown, kept + 2, "scaling up adds tasks of the old revision");
      });

      t.test(`that ${behaviour} (${order}) is rolled back automatically`, async (t) => {
        const cluster = new FakeCluster(["n1", "n2", "n3"], bad);
        const rollout = update({ order, failureAction: "rollback" });
        cluster.put({ update: rollout });
        cluster.run(4_000);
        const before = cluster.running();
        cluster.put({ update: rollout, template: next });
        const fewest = order === "start-first" ? 3 : 2;
        cluster.run(60_000, () => t.ok(cluster.serving().length >= fewest));
        const service = cluster.state.services.get(web);
        t.match(service, { rollout: "rolled_back", revision: 3 });
        t.equal(service?.spec.template.image, "web:1");
        t.equal(cluster.running().length, 3);
        t.equal(cluster.serving().length, 3);
        const kept = cluster.running().filter((task) => before.includes(task));
        t.equal(kept.length, fewest, "tasks with the old template are kept");
      });
    }
  }

  t.test("that is up for a moment when it is paused leaves the old tasks alone", async (t) => {
    const cluster = new FakeCluster(["n1", "n2"], { startMs: { min: 0, max: 1 } });
    const spec = { update: update({ parallelism: 0, monitorMs: 5_000 }) };
    cluster.put(spec);
    cluster.run(10_000);
    const before = cluster.running();
    cluster.put({ ...spec, template: next });
    cluster.run(1_000);
    for (const { id, revision } of cluster.running()) {
      if (revision === 2) cluster.setStatus(id, { restarts: 2, sinceMs: cluster.now });
    }
    cluster.run(2_000);
    t.equal(cluster.state.services.get(web)?.rollout, "paused");
    t.strictSame(
      cluster
        .running()
        .map(({ id }) => id)
        .sort(),
      before.map(({ id }) => id).sort(),
    );
  });

  t.test("of a single stop-first replica is rolled back, although no old task runs", async (t) => {
    const cluster = new FakeCluster(["n1"], {
      behaviourOf: (image) => (image === "web:2" ? "crashes" : "serves"),
    });
    const spec = {
      mode: { kind: "replicated", replicas: 1 },
      update: update({ order: "stop-first", failureAction: "rollback" }),
    } as const;
    cluster.put(spec);
    cluster.run(4_000);
    cluster.put({ ...spec, template: next });
    cluster.run(30_000);
    t.equal(cluster.state.services.get(web)?.rollout, "rolled_back");
    t.equal(cluster.serving().length, 1);
  });

  t.test("whose rollback also fails is paused", async (t) => {
    const cluster = new FakeCluster(["n1", "n2", "n3"], {
      behaviourOf: (_image, task) => (task.revision === 1 ? "serves" : "fails"),
    });
    const rollout = update({ order: "stop-first", failureAction: "rollback" });
    cluster.put({ update: rollout });
    cluster.run(4_000);
    cluster.put({ update: rollout, template: next });
    cluster.run(60_000, () => t.ok(cluster.serving().length >= 2));
    t.match(cluster.state.services.get(web), { rollout: "paused", revision: 3 });
  });

  t.test("that never becomes healthy stays at its first batch", async (t) => {
    const cluster = new FakeCluster(["n1", "n2", "n3"], {
      behaviourOf: (image) => (image === "web:2" ? "hangs" : "serves"),
    });
    cluster.put();
    cluster.run(4_000);
    cluster.put({ template: next });
    cluster.run(60_000, () => t.equal(cluster.serving().length, 3));
    t.equal(cluster.running().filter((task) => task.revision === 2).length, 1);
  });

  t.test("within maxFailureRatio continues", async (t) => {
    const cluster = new FakeCluster(["n1", "n2", "n3"], {
      behaviourOf: (image, task) =>
        image === "web:2" && task.slot === 1 && task.nodeId === "n1" ? "fails" : "serves",
    });
    cluster.put({ update: update({ maxFailureRatio: 0.5 }) });
    cluster.run(4_000);
    cluster.put({ update: update({ maxFailureRatio: 0.5 }), template: next });
    cluster.run(60_000);
    t.equal(cluster.state.services.get(web)?.rollout, "normal");
    t.ok(all(cluster.running(), (task) => task.revision === 2));
  });

  t.test("is fixed by the next update", async (t) => {
    const cluster = new FakeCluster(["n1", "n2", "n3"], {
      behaviourOf: (image) => (image === "web:2" ? "fails" : "serves"),
    });
    cluster.put();
    cluster.run(4_000);
    cluster.put({ template: next });
    cluster.run(10_000);
    cluster.put({ template: template({ image: "web:3" }) });
    cluster.run(40_000);
    t.match(cluster.state.services.get(web), { rollout: "normal", revision: 3 });
    t.equal(cluster.serving().length, 3);
    t.equal(cluster.state.tasks.size, 3);
  });

  t.test("is not inferred from a node failure long after a good one", async (t) => {
    const cluster = new FakeCluster(["n1", "n2", "n3"], {
      behaviourOf: (_image, task) =>
        task.revision === 2 && task.slot === 2 && task.reason.includes("lost") ? "fails" : "serves",
    });
    cluster.put({ update: update({ failureAction: "rollback" }) });
    cluster.run(4_000);
    cluster.put({ update: update({ failureAction: "rollback" }), template: next });
    cluster.run(40_000);
    const victim = cluster.running().find((task) => task.slot === 2);
    cluster.setMember(victim?.nodeId ?? "", "failed");
    cluster.run(30_000);
    t.match(cluster.state.services.get(web), { rollout: "normal", revision: 2 });
  });
});

t.test("a paused rollout", async (t) => {
  t.test("continues when resumed, and its earlier failures are forgiven", async (t) => {
    let isFixed = false;
    const cluster = new FakeCluster(["n1", "n2", "n3"], {
      behaviourOf: (image) => (image === "web:2" && !isFixed ? "fails" : "serves"),
    });
    cluster.put();
    cluster.run(4_000);
    cluster.put({ template: next });
    cluster.run(30_000);
    t.match(cluster.state.services.get(web), { rollout: "paused", pauseCause: "failed" });
    isFixed = true;
    control(cluster, "resume");
    cluster.run(60_000, () => t.ok(cluster.serving().length >= 3));
    t.match(cluster.state.services.get(web), { rollout: "normal", revision: 2 });
    t.equal(cluster.state.services.get(web)?.pauseCause, undefined);
    t.ok(all(cluster.running(), (task) => task.revision === 2));
    t.equal(cluster.running().length, 3);
  });

  t.test("is paused again if the failures continue", async (t) => {
    const cluster = new FakeCluster(["n1", "n2", "n3"], {
      behaviourOf: (image) => (image === "web:2" ? "fails" : "serves"),
    });
    cluster.put();
    cluster.run(4_000);
    cluster.put({ template: next });
    cluster.run(30_000);
    control(cluster, "resume");
    t.equal(cluster.state.services.get(web)?.rollout, "normal");
    cluster.run(90_000, () => t.ok(cluster.serving().length >= 3));
    t.match(cluster.state.services.get(web), { rollout: "paused", pauseCause: "failed" });
  });

  for (const [how, seen] of [
    ["crash", { phase: "starting" }],
    ["are unhealthy", { phase: "running", health: "unhealthy" }],
  ] as const) {
    t.test(`whose tasks ${how} is paused again only by failures after the resume`, async (t) => {
      const cluster = new FakeCluster(["n1", "n2", "n3"], {
        behaviourOf: (image) => (image === "web:2" ? "crashes" : "serves"),
      });
      const spec = { update: update({ order: "stop-first" }) };
      cluster.put(spec);
      cluster.run(4_000);
      cluster.put({ ...spec, template: next });
      cluster.run(30_000);
      t.match(cluster.state.services.get(web), { rollout: "paused", pauseCause: "failed" });
      const failing = cluster.running().find((task) => task.revision === 2);
      const setStatus = (restarts: number) =>
        cluster.setStatus(failing?.id ?? taskId(""), { ...seen, restarts });
      setStatus(3);
      control(cluster, "resume");
      cluster.run(30_000, () => t.equal(cluster.state.services.get(web)?.rollout, "normal"));
      t.ok(cluster.running().some(({ id }) => id === failing?.id));
      setStatus(5);
      cluster.run(1_000);
      t.match(cluster.state.services.get(web), { rollout: "paused", pauseCause: "failed" });
    });
  }

  t.test("skips a failed task that never restarts, once it is resumed", async (t) => {
    const cluster = new FakeCluster(["n1", "n2", "n3"], {
      behaviourOf: (image) => (image === "web:2" ? "fails" : "serves"),
    });
    const restart = { ...template().restart, condition: "none" } as const;
    const spec = { update: update({ order: "stop-first" }) };
    cluster.put({ ...spec, template: template({ restart }) });
    cluster.run(4_000);
    cluster.put({ ...spec, template: template({ restart, image: "web:2" }) });
    cluster.run(30_000);
    t.match(cluster.state.services.get(web), { rollout: "paused", pauseCause: "failed" });
    const failed = cluster.running().filter((task) => task.revision === 2).length;
    control(cluster, "resume");
    cluster.run(30_000);
    const next = cluster.running().filter((task) => task.revision === 2).length;
    t.ok(next > failed, "the next one was tried");
    t.match(cluster.state.services.get(web), { rollout: "paused", pauseCause: "failed" });
  });

  t.test("replaces nothing after a manual pause until it is resumed", async (t) => {
    const cluster = new FakeCluster(["n1", "n2", "n3"]);
    cluster.put();
    cluster.run(4_000);
    cluster.put({ template: next });
    cluster.run(8_000);
    control(cluster, "pause");
    cluster.run(5_000);
    const updated = () => cluster.running().filter((task) => task.revision === 2).length;
    const before = updated();
    t.ok(before >= 1 && before < 3, `${before} updated`);
    cluster.run(60_000, () => t.equal(updated(), before));
    t.match(cluster.state.services.get(web), { rollout: "paused", pauseCause: "asked" });
    control(cluster, "resume");
    cluster.run(60_000);
    t.equal(updated(), 3);
    t.equal(cluster.running().length, 3);
  });
});

t.test("with failure_action continue, a bad update runs to its end", async (t) => {
  const cluster = new FakeCluster(["n1", "n2", "n3"], {
    behaviourOf: (image, task) => (image === "web:2" && task.slot === 1 ? "fails" : "serves"),
  });
  const continuing = update({ failureAction: "continue" });
  cluster.put({ update: continuing });
  cluster.run(4_000);
  cluster.put({ update: continuing, template: next });
  cluster.run(120_000);
  t.match(cluster.state.services.get(web), { rollout: "normal", revision: 2 });
  const updated = cluster.serving().filter((task) => task.revision === 2);
  t.strictSame(updated.map(({ slot }) => slot).sort(), [2, 3]);
});

t.test("rollback_config", async (t) => {
  const rollsBack = { update: update({ failureAction: "rollback", order: "start-first" }) };

  t.test("sets the parallelism and order of a rollback", async (t) => {
    const spec = {
      ...rollsBack,
      mode: { kind: "replicated", replicas: 6 },
      rollback: update({ parallelism: 3, order: "stop-first", failureAction: "pause" }),
    } as const;
    const cluster = new FakeCluster(["n1", "n2", "n3"]);
    cluster.put(spec);
    cluster.run(4_000);
    cluster.put({ ...spec, template: next });
    cluster.run(120_000, () => t.ok(cluster.serving().length >= 6, "the update starts first"));
    cluster.submit({ kind: "roll_back_service", service: web, nowMs: cluster.now });
    let fewest = 6;
    let most = 0;
    cluster.run(120_000, () => {
      fewest = Math.min(fewest, cluster.serving().length);
      most = Math.max(most, cluster.running().length);
    });
    t.equal(fewest, 3, "three stopped first");
    t.equal(most, 6);
    t.ok(all(cluster.running(), (task) => task.revision === 3));
  });

  t.test("also applies to an automatic rollback", async (t) => {
    const spec = { ...rollsBack, rollback: update({ parallelism: 0, failureAction: "continue" }) };
    const cluster = new FakeCluster(["n1", "n2", "n3"], {
      // The running tasks are healthy, but one task of the rollback fails.
      behaviourOf: (image, task) =>
        image === "web:2" || (task.revision === 3 && task.slot === 2) ? "fails" : "serves",
    });
    cluster.put({ ...spec, update: { ...spec.update, order: "stop-first", parallelism: 2 } });
    cluster.run(4_000);
    cluster.put({
      ...spec,
      update: { ...spec.update, order: "stop-first", parallelism: 2 },
      template: next,
    });
    cluster.run(120_000);
    t.match(cluster.state.services.get(web), { rollout: "rolled_back", revision: 3 });
  });

  t.test("allows as many failures as its max_failure_ratio", async (t) => {
    const states = [0, 0.5].map((maxFailureRatio) => {
      const spec = { ...rollsBack, rollback: update({ failureAction: "pause", maxFailureRatio }) };
      const cluster = new FakeCluster(["n1", "n2", "n3"], {
        behaviourOf: (_image, task) =>
          task.revision === 3 && task.slot === 1 && task.nodeId === "n1" ? "fails" : "serves",
      });
      cluster.put(spec);
      cluster.run(4_000);
      cluster.put({ ...spec, template: next });
      cluster.run(60_000);
      cluster.submit({ kind: "roll_back_service", service: web, nowMs: cluster.now });
      cluster.run(90_000);
      return cluster.state.services.get(web)?.rollout;
    });
    t.strictSame(states, ["paused", "normal"]);
  });
});

t.test("changed constraints move tasks one at a time, start-first", async (t) => {
  const cluster = new FakeCluster(["n1", "n2", "n3"]);
  cluster.put();
  cluster.run(4_000);
  cluster.put({ placement: { constraints: [{ key: "node.id", operator: "!=", value: "n1" }] } });
  cluster.run(20_000, () => t.ok(cluster.serving().length >= 3));
  t.strictSame(cluster.perNode(), { n2: 2, n3: 1 });
});

t.test("a rollback before the rollout starts restarts nothing", async (t) => {
  const cluster = new FakeCluster(["n1", "n2", "n3"]);
  cluster.put();
  cluster.run(5_000);
  const before = cluster.running().map(({ id }) => id);
  cluster.put({ template: template({ image: "web:2" }) });
  cluster.submit({ kind: "roll_back_service", service: web, nowMs: cluster.now });
  cluster.run(20_000);
  t.strictSame(
    cluster.running().map(({ id }) => id),
    before,
  );
});

t.test("tasks with anonymous volumes are updated stop-first on the same node", async (t) => {
  const spec = {
    mode: { kind: "replicated", replicas: 2 },
    update: update({ order: "start-first", monitorMs: 1_000 }),
  } as const;
  const cluster = new FakeCluster(["n1", "n2", "n3"], { seed: 3 });
  const holdVolumes = () => {
    for (const { id } of cluster.running()) cluster.setStatus(id, { holdsVolumes: true });
  };
  cluster.put(spec);
  cluster.run(4_000, holdVolumes);
  const nodesBySlot = new Map(cluster.running().map(({ slot, nodeId: node }) => [slot, node]));
  cluster.put({ ...spec, template: next });
  let most = 0;
  cluster.run(30_000, () => {
    holdVolumes();
    const slots = cluster.serving().map(({ slot }) => slot);
    most = Math.max(most, ...slots.map((slot) => slots.filter((each) => each === slot).length));
  });
  t.equal(most, 1, "a volume never has two writers");
  t.ok(all(cluster.running(), ({ revision }) => revision === 2));
  t.strictSame(
    new Map(cluster.running().map(({ slot, nodeId: node }) => [slot, node])),
    nodesBySlot,
  );
});

t.test("a slot stays on the node with its anonymous volumes", async (t) => {
  const spec = { mode: { kind: "replicated", replicas: 1 } } as const;
  const faults: Record<string, (cluster: FakeCluster) => void> = {
    "when its task fails terminally": (cluster) => {
      for (const { id } of cluster.running()) cluster.fail(id);
    },
    "when an update fails before it has a container, and is rolled back": (cluster) =>
      cluster.put({ ...spec, template: next, update: update({ failureAction: "rollback" }) }),
  };
  for (const [name, injectFault] of Object.entries(faults)) {
    const cluster = new FakeCluster(["n2"], {
      behaviourOf: (image) => (image === next.image ? "fails" : "serves"),
    });
    cluster.put(spec);
    cluster.run(10_000);
    for (const { id } of cluster.running()) cluster.setStatus(id, { holdsVolumes: true });
    cluster.join("n1");
    injectFault(cluster);
    cluster.run(90_000);
    t.strictSame(
      cluster.serving().map((task) => task.nodeId),
      ["n2"],
      name,
    );
    t.equal(cluster.tasks().length, 1, "the earlier tasks are deleted");
  }
});
