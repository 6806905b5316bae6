// Migrations from their Compose file to their runs: the real compiler, state machine and scheduler.

import t from "tap";
import { assert, nodeId, randomBelow, seededRandom, serviceKey } from "../../../src/lib/index.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import type { Command } from "../../../src/model/state/index.ts";
import { runsAtMostOnce } from "../../../src/model/state/migrations.ts";
import { findSpecToSave } from "../../../src/model/state/releases/saved-specs.ts";
import { parseValid } from "../../compose/parse.ts";
import { matchWhole } from "../../match-whole.ts";
import { perTier } from "../../tier.ts";
import { FakeCluster, web } from "../fake-cluster.ts";

const migrate = serviceKey("shop", "migrate");
const workMs = 20_000;

/** A job completes, unless its image is `bad`. The image `web:bad` fails too. */
function createCluster(): FakeCluster {
  return new FakeCluster(["n1", "n2", "n3"], {
    workMs,
    behaviourOf: (image, task) => {
      if (task.run === undefined) return image === "web:bad" ? "fails" : "serves";
      return image.startsWith("bad") ? "fails" : "completes";
    },
  });
}

function submit(shop: FakeCluster, services: string): void {
  const { services: specs } = parseValid(`name: shop\nservices:\n${services}`);
  shop.submit({ kind: "put_services", specs, nowMs: shop.now });
}

function deploy(shop: FakeCluster, services: string): void {
  submit(shop, services);
  shop.run(90_000);
}

const awaits = (job: string) => `depends_on: {${job}: {condition: service_completed_successfully}}`;

function withJob(webImage: string, jobImage: string): string {
  return `
  migrate: {image: "${jobImage}"}
  web: {image: "${webImage}", scale: 2, ${awaits("migrate")}}`;
}

function withHooks(webImage: string, firstImage = "tool:1", more = "scale: 2"): string {
  return `  web: {image: "${webImage}", ${more}, pre_start: [{image: "${firstImage}"}, {image: "tool:1"}]}`;
}

function runsOf(shop: FakeCluster, name: string): readonly string[] {
  const { runs = [] } = shop.state.services.get(serviceKey("shop", name)) ?? {};
  return runs.map(({ state }) => state);
}

/** The images of the tasks of `web` that should run. */
function imagesOf(shop: FakeCluster): readonly (string | undefined)[] {
  const { templates } = shop.state.services.get(web) ?? {};
  return shop.running().map(({ revision }) => templates?.get(revision)?.image);
}

function rollBack(shop: FakeCluster, name: string, revision?: number): void {
  const service = serviceKey("shop", name);
  shop.submit({
    kind: "roll_back_service",
    service,
    ...(revision && { revision }),
    nowMs: shop.now,
  });
  shop.run(90_000);
}

function control(shop: FakeCluster, action: "restart" | "stop" | "start"): void {
  shop.submit({ kind: "steer_service", service: web, action, nowMs: shop.now });
  shop.run(90_000);
}

/** Without releases nothing goes back by itself, and an upgraded cluster may be in that state. */
function createClusterWithoutReleases(): FakeCluster {
  const shop = createCluster();
  shop.state = { ...shop.state, rules: 9 };
  return shop;
}

/** Version 1 serves, and version 2 waits for its failed migration. */
function afterFailedMigration(): FakeCluster {
  const shop = createClusterWithoutReleases();
  deploy(shop, withJob("web:1", "tool:1"));
  deploy(shop, withJob("web:2", "bad:2"));
  shop.upgrade();
  return shop;
}

const oldVersion = ["web:1", "web:1"];
const newVersion = ["web:2", "web:2"];

t.test("a failed migration runs once, and the old version keeps serving", async (t) => {
  const shop = afterFailedMigration();
  t.equal(shop.tasks(migrate).filter(({ run }) => run === 2).length, 1);
  t.strictSame(runsOf(shop, "migrate"), ["succeeded", "failed"]);
  t.strictSame(imagesOf(shop), oldVersion);
});

t.test(
  "a migration that completed with the retries of release 0.4 does not run again",
  async (t) => {
    const shop = createCluster();
    deploy(shop, withJob("web:1", "tool:1").replace('"tool:1"', '"tool:1", restart: on-failure'));
    t.match(shop.state.services.get(migrate)?.spec.mode, { retries: 3 });
    const tasks = shop.running();
    deploy(shop, withJob("web:1", "tool:1"));
    t.strictSame(runsOf(shop, "migrate"), ["succeeded"]);
    t.strictSame(shop.running(), tasks);
  },
);

t.test("after a failed migration", async (t) => {
  t.test("rolling back the job does not start the new version", async (t) => {
    const shop = afterFailedMigration();
    rollBack(shop, "migrate");
    t.strictSame(runsOf(shop, "migrate"), ["succeeded", "failed", "succeeded"]);
    t.strictSame(imagesOf(shop), oldVersion);
    t.match(
      shop.lastPlan.explanations.get(web)?.[0]?.message,
      "waits for migrate to complete: it was rolled back, but this version was deployed with its revision 2",
    );
    control(shop, "restart");
    t.strictSame(imagesOf(shop), oldVersion, "nor does a restart");
    deploy(shop, withJob("web:2", "tool:3"));
    t.strictSame(imagesOf(shop), newVersion, "a corrected migration does");
  });

  t.test("rolling back both in either order restores the old version", async (t) => {
    for (const order of [
      ["web", "migrate"],
      ["migrate", "web"],
    ]) {
      const shop = afterFailedMigration();
      for (const name of order) rollBack(shop, name);
      control(shop, "stop");
      control(shop, "start");
      t.strictSame(imagesOf(shop), oldVersion, order.join(", then "));
      rollBack(shop, "web", 2);
      t.strictSame(imagesOf(shop), oldVersion, "and a rollback to the new version waits");
    }
  });

  t.test("the rolled-back service starts although the job is still failed", async (t) => {
    const shop = afterFailedMigration();
    rollBack(shop, "web");
    control(shop, "stop");
    control(shop, "start");
    t.strictSame(imagesOf(shop), oldVersion);
    t.strictSame(runsOf(shop, "migrate"), ["succeeded", "failed"]);
  });

  t.test("an unchanged job in between does not start the new version", async (t) => {
    const shop = createCluster();
    const chain = (webImage: string, jobImage: string) => `
  migrate: {image: "${jobImage}"}
  seed: {image: "tool:1", ${awaits("migrate")}}
  web: {image: "${webImage}", scale: 2, ${awaits("seed")}}`;
    deploy(shop, chain("web:1", "tool:1"));
    deploy(shop, chain("web:2", "bad:2"));
    t.strictSame(imagesOf(shop), oldVersion);
    deploy(shop, chain("web:2", "tool:3"));
    t.strictSame(imagesOf(shop), newVersion);
  });
});

t.test("a running migration", async (t) => {
  const start = () => {
    const shop = createCluster();
    submit(shop, withJob("web:1", "tool:1"));
    shop.run(5_000);
    const [task] = shop.running(migrate);
    const node = shop.state.nodes.get(task?.nodeId ?? nodeId(""));
    if (task === undefined || node === undefined) throw new Error("The migration has no task.");
    const countTasks = () =>
      shop.commands.flatMap(({ create }) => create).filter(({ service }) => service === migrate)
        .length;
    return { shop, task, node, countTasks };
  };

  t.test("fails instead of starting again when its node stays down", async (t) => {
    const { shop, node, countTasks } = start();
    shop.setMember(node.name, "failed");
    shop.run(120_000);
    t.strictSame(runsOf(shop, "migrate"), ["active"], "the node may still return");
    shop.changeLeader();
    shop.run(400_000);
    t.strictSame(runsOf(shop, "migrate"), ["failed"]);
    t.equal(countTasks(), 1);
    t.strictSame(imagesOf(shop), []);
  });

  t.test("continues when its node returns, or is drained", async (t) => {
    const { shop, node, countTasks } = start();
    shop.setMember(node.name, "failed");
    shop.drain(node.name);
    shop.run(60_000);
    shop.setMember(node.name, "alive");
    shop.run(60_000);
    t.equal(countTasks(), 1);
    t.strictSame(imagesOf(shop), oldVersion);
  });

  t.test("fails when its task is deleted", async (t) => {
    const { shop, task, countTasks } = start();
    shop.submit({ kind: "stop_task", service: migrate, taskId: task.id, nowMs: shop.now });
    shop.run(60_000);
    t.strictSame(runsOf(shop, "migrate"), ["failed"]);
    t.equal(countTasks(), 1);
  });

  t.test("has ended before a changed one starts", async (t) => {
    const { shop, countTasks } = start();
    submit(shop, withJob("web:1", "tool:2"));
    shop.plan();
    t.equal(countTasks(), 1);
    shop.run(60_000);
    t.strictSame(runsOf(shop, "migrate"), ["succeeded", "succeeded"]);
  });
});

t.test("the steps of `pre_start`", async (t) => {
  const [first, second] = ["web-pre-start-1", "web-pre-start-2"];

  t.test("run in order, once for all replicas, before each new version", async (t) => {
    const shop = createCluster();
    for (const [before, image] of [
      [[], "web:1"],
      [["succeeded"], "web:2"],
    ] as const) {
      submit(shop, withHooks(image));
      shop.run(workMs / 2);
      t.strictSame(runsOf(shop, first), [...before, "active"]);
      t.strictSame(runsOf(shop, second), before);
      shop.run(workMs);
      t.strictSame(runsOf(shop, second), [...before, "active"]);
      t.notOk(imagesOf(shop).includes(image), `${image} has not started`);
      shop.run(90_000);
      t.strictSame(imagesOf(shop), [image, image]);
    }
  });

  t.test("do not run for an unchanged file, more replicas, a restart or a rollback", async (t) => {
    const shop = createCluster();
    deploy(shop, withHooks("web:1"));
    deploy(shop, withHooks("web:1"));
    deploy(shop, withHooks("web:1", "tool:1", "scale: 3"));
    control(shop, "restart");
    t.strictSame(runsOf(shop, first), ["succeeded"]);
    deploy(shop, withHooks("web:bad"));
    t.equal(shop.state.services.get(web)?.rollout, "rolled_back");
    t.strictSame(runsOf(shop, first), ["succeeded", "succeeded"]);
    t.strictSame(imagesOf(shop), ["web:1", "web:1", "web:1"]);
  });

  t.test("stop at the first failure, and cannot be rolled back alone", async (t) => {
    const shop = createCluster();
    deploy(shop, withHooks("web:1"));
    deploy(shop, withHooks("web:2", "bad:2"));
    t.strictSame(runsOf(shop, second), ["succeeded"]);
    t.strictSame(imagesOf(shop), oldVersion);
    t.throws(() => rollBack(shop, first), /Roll back the service: skein rollback shop\/web/);
    control(shop, "stop");
    control(shop, "start");
    t.strictSame(imagesOf(shop), oldVersion, "the second step does not block the old version");
    t.strictSame(runsOf(shop, first), ["succeeded", "failed"]);
  });
});

t.test("a backup pairs a service with its own migration", async (t) => {
  const restore = ({ state }: FakeCluster) => {
    const restored = createCluster();
    const specs = [...state.services.values()].map((service) => findSpecToSave(state, service));
    restored.submit({ kind: "put_services", specs, nowMs: restored.now });
    restored.run(180_000);
    return imagesOf(restored);
  };
  const cases = [
    [[], []],
    [["migrate"], []],
    [["web"], oldVersion],
    [["web", "migrate"], oldVersion],
  ] as const;
  for (const [rolledBack, images] of cases) {
    const shop = afterFailedMigration();
    for (const name of rolledBack) rollBack(shop, name);
    t.strictSame(restore(shop), images, `after a rollback of [${rolledBack}]`);
  }

  const hooked = createCluster();
  deploy(hooked, withHooks("web:1"));
  deploy(hooked, withHooks("web:2", "bad:2"));
  t.strictSame(restore(hooked), oldVersion, "a failed hook does not block the old version");

  const migrated = createCluster();
  deploy(migrated, withJob("web:1", "tool:1"));
  deploy(migrated, withJob("web:2", "tool:2"));
  rollBack(migrated, "web");
  const { services } = migrated.state;
  const images = [...services.values()].map(
    (each) => findSpecToSave(migrated.state, each).template.image,
  );
  t.strictSame(images.sort(), ["tool:2", "web:1"], "a migration that has succeeded stays");
});

t.test("an awaited job may be repeated only if it has retries", async (t) => {
  const shop = createCluster();
  submit(shop, withJob("web:1", "tool:1"));
  const spec = shop.state.services.get(migrate)?.spec;
  assert(spec?.mode.kind === "replicated-job", "it is a job");
  t.ok(runsAtMostOnce(spec, shop));
  t.notOk(runsAtMostOnce({ ...spec, mode: { ...spec.mode, retries: 1 } }, shop));
  const ofKubernetes = (backoffLimit: number) => ({
    ...spec,
    name: "job",
    batch: { backoffLimit },
  });
  t.ok(runsAtMostOnce(ofKubernetes(0), shop), "nor may a Kubernetes Job that nothing awaits");
  t.notOk(runsAtMostOnce(ofKubernetes(1), shop));
});

t.test("`x-pre_deploy` fails when it exceeds its timeout", async (t) => {
  const shop = createCluster();
  deploy(shop, `  web: {image: "web:1", x-pre_deploy: {command: migrate, timeout: 5s}}`);
  matchWhole(t, shop.state.services.get(serviceKey("shop", "web-pre-deploy"))?.runs, [
    { state: "failed", message: "it exceeded its timeout of 5s" },
  ]);
  t.strictSame(imagesOf(shop), []);
});

t.test(
  "in any sequence of deploys, rollbacks and faults, no version starts unmigrated",
  async (t) => {
    for (let seed = 1; seed <= perTier({ gate: 10, full: 200 }); seed += 1) {
      const random = seededRandom(seed);
      const shop = createCluster();
      const usesHooks = seed % 2 === 0;
      const job = usesHooks ? serviceKey("shop", "web-pre-start-1") : migrate;
      const tryCommand = (command: Command) => {
        shop.state = apply(shop.state, shop.state.index + 1, command).state;
      };
      let version = 0;
      const deployNext = (image: string) => {
        version += 1;
        submit(shop, (usesHooks ? withHooks : withJob)(`web:${version}`, `${image}:${version}`));
      };
      const pickRevision = () => 1 + randomBelow(random, version + 2);
      const pickNode = () => `n${1 + randomBelow(random, 2)}`;
      const actions = [
        () => deployNext("tool"),
        () => deployNext("bad"),
        ...[web, job].flatMap((service) => [
          () => tryCommand({ kind: "roll_back_service", service, nowMs: shop.now }),
          () =>
            tryCommand({
              kind: "roll_back_service",
              service,
              revision: pickRevision(),
              nowMs: shop.now,
            }),
        ]),
        ...(["restart", "stop", "start"] as const).map(
          (action) => () =>
            tryCommand({ kind: "steer_service", service: web, action, nowMs: shop.now }),
        ),
        () => shop.setMember(pickNode(), "failed"),
        () => shop.setMember(pickNode(), "alive"),
        () => shop.changeLeader(),
      ];
      const versionOf = (image = "") => Number(image.split(":")[1]);
      let migratedVersion = 0;
      let startedVersion = 0;
      let isMigrated = true;
      const observe = () => {
        const { runs = [], templates } = shop.state.services.get(job) ?? {};
        for (const { state, revision } of runs) {
          const image = templates?.get(revision)?.image;
          if (state === "succeeded" && image)
            migratedVersion = Math.max(migratedVersion, versionOf(image));
        }
        startedVersion = Math.max(
          startedVersion,
          ...imagesOf(shop).map((image) => versionOf(image)),
        );
        isMigrated &&= startedVersion <= migratedVersion;
      };
      deployNext("tool");
      for (let step = 0; step < 15; step += 1) {
        shop.run(randomBelow(random, 3) * 30_000 + 1_000, observe);
        actions[randomBelow(random, actions.length)]?.();
      }
      t.ok(isMigrated, `seed ${seed}: no version started before its migration`);
      const runNumbers = shop.commands
        .flatMap(({ create }) => create)
        .flatMap(({ service, run }) => (service === job ? run : []));
      t.equal(new Set(runNumbers).size, runNumbers.length, `seed ${seed}: one task per run`);
    }
  },
);
