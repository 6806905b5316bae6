import t from "tap";
import { selectFinished } from "../../src/client/backup/batches.ts";
import { assert, serviceKey } from "../../src/lib/index.ts";
import { type ServiceSpec, valueMountsOf } from "../../src/model/spec/index.ts";
import { withoutRestartRules } from "../../src/model/spec/restart-rules.ts";
import { listFinishedServices } from "../../src/model/state/backups/finished-services.ts";
import { decodeState, encodeState } from "../../src/model/state/fsm/snapshot.ts";
import type { Command } from "../../src/model/state/index.ts";
import { FakeCluster } from "./fake-cluster.ts";
import { awaits, compileProject, FakeProject } from "./fake-project.ts";

const seed = serviceKey("shop", "seed");
const job = "deploy: {mode: replicated-job}";
const secret = { kind: "secret", name: "shop_key" } as const;

function setSecret(version: number): Command {
  const body = { kind: "sealed", key: `key ${version}`, box: "box" } as const;
  return { kind: "put_value", value: secret, version, body, nowMs: 0 };
}

function withSecret(spec: ServiceSpec): ServiceSpec {
  const values = [{ ...secret, version: 1, target: "/key" }];
  return { ...spec, template: { ...spec.template, values } };
}

/** The image `once` completes, and `bad` fails. */
class Cluster extends FakeCluster {
  constructor() {
    super(["n1", "n2"], {
      behaviourOf: (image) =>
        image.startsWith("once") ? "completes" : image === "bad" ? "fails" : "serves",
    });
    this.submit(setSecret(1));
  }

  /** How many tasks `seed` has ever had. */
  get starts(): number {
    return this.commands.flatMap(({ create }) => create).filter((each) => each.service === seed)
      .length;
  }

  get seedNode() {
    const [task] = this.running(seed);
    assert(task !== undefined, "seed has a task");
    return task.nodeId;
  }

  deploy(services: Record<string, string>, adapt = (spec: ServiceSpec) => spec): this {
    const specs = compileProject(services).map(withSecret).map(adapt);
    this.submit({ kind: "put_services", specs, nowMs: this.now });
    this.run(30_000);
    return this;
  }

  restoreElsewhere(split = (specs: ServiceSpec[]) => [specs]): Cluster {
    const specs = [...this.state.services.values()].map(({ spec }) => spec);
    const all = listFinishedServices(this.state, specs);
    const other = new Cluster();
    for (const batch of split(specs)) {
      const finished = selectFinished(batch, all);
      other.submit({ kind: "put_services", specs: batch, finished, nowMs: other.now });
    }
    other.state = decodeState(encodeState(other.state)).state;
    other.run(30_000);
    return other;
  }
}

const events: Record<string, (cluster: Cluster) => void> = {
  "a drain": (cluster) => cluster.drain(cluster.seedNode),
  "the loss of its node": (cluster) => cluster.restartWithout(cluster.seedNode),
  "the removal of its node": (cluster) =>
    cluster.submit({ kind: "remove_node", nodeId: cluster.seedNode }),
  "a new secret value": (cluster) => cluster.submit(setSecret(2)),
  "an unchanged deploy": (cluster) => cluster.deploy({ seed: "once" }),
};
for (const [name, happen] of Object.entries(events)) {
  t.test(`a completed service does not run again after ${name}`, async (t) => {
    const cluster = new Cluster().deploy({ seed: "once" });
    happen(cluster);
    cluster.run(400_000, undefined, 5_000);
    t.equal(cluster.starts, 1);
  });
}

const requests: Record<string, (cluster: Cluster) => void> = {
  "a new image": (cluster) => cluster.deploy({ seed: "once:2" }),
  "a restart": (cluster) =>
    cluster.submit({ kind: "steer_service", service: seed, action: "restart", nowMs: cluster.now }),
  "restart: always": (cluster) => {
    const specs = compileProject({ seed: "once restart: always" }).map(withSecret);
    cluster.submit({ kind: "put_services", specs, nowMs: cluster.now });
    cluster.run(500);
  },
};
for (const [name, request] of Object.entries(requests)) {
  t.test(`a completed service runs again for ${name}, also after a restore`, async (t) => {
    const original = new Cluster().deploy({ seed: "once" });
    for (const cluster of [original.restoreElsewhere(), original]) {
      const before = cluster.starts;
      request(cluster);
      cluster.run(500);
      t.equal(cluster.starts, before + 1);
    }
  });
}

t.test("a completed source of volumes_from moves with its user", async (t) => {
  const cluster = new Cluster().deploy({ seed: "once", web: "web volumes_from: [seed]" });
  const drained = cluster.seedNode;
  cluster.drain(drained);
  cluster.run(60_000);
  t.not(cluster.seedNode, drained);
  t.equal(cluster.serving(serviceKey("shop", "web"))[0]?.nodeId, cluster.seedNode);
});

t.test("a task that has used up its attempts is replaced only with the old default", async (t) => {
  const services = { seed: 'bad restart: "on-failure:2"' };
  const cluster = new Cluster().deploy(services);
  cluster.drain(cluster.seedNode);
  cluster.run(120_000, undefined, 1_000);
  t.equal(cluster.starts, 1);
  t.equal(cluster.running(seed)[0]?.result?.outcome, "failed");
  t.ok(new Cluster().deploy(services, withoutRestartRules).starts > 1);
});

t.test("an update whose task gives up is rolled back", async (t) => {
  const cluster = new Cluster().deploy({ seed: 'good restart: "on-failure:2"' });
  cluster.deploy({ seed: 'bad restart: "on-failure:2"' });
  t.equal(cluster.state.services.get(seed)?.spec.template.image, "good");
  t.equal(cluster.serving(seed).length, 1);
});

t.test("a finished job gets a new secret value with its next run", async (t) => {
  const cluster = new Cluster().deploy({ seed: `once ${job}` });
  cluster.submit(setSecret(2));
  cluster.run(10_000);
  t.equal(cluster.starts, 1);
  cluster.submit({ kind: "trigger_job", service: seed, nowMs: cluster.now });
  cluster.run(10_000);
  t.equal(cluster.starts, 2);
  const service = cluster.state.services.get(seed);
  const template = service?.templates.get(service.runs?.at(-1)?.revision ?? 0);
  t.equal(template && valueMountsOf(template)[0]?.version, 2);
});

const projects: Record<string, Record<string, string>> = {
  "a completed service": { seed: "once", web: "web depends_on: [seed]" },
  "a migration": { seed: "once", web: `web ${awaits("seed")}` },
  "a job": { seed: `once ${job}`, web: "web" },
  "a failed job": { seed: 'bad restart: "no", deploy: {mode: replicated-job}', web: "web" },
};
for (const [name, services] of Object.entries(projects)) {
  t.test(`neither a new secret value nor a restore starts ${name}`, async (t) => {
    const cluster = new Cluster().deploy(services);
    const restored = cluster.restoreElsewhere();
    for (const each of [cluster, restored]) {
      each.submit(setSecret(2));
      each.run(30_000);
      const revisions = each.serving(serviceKey("shop", "web")).map(({ revision }) => revision);
      t.strictSame(revisions, [2], "the other service is updated");
    }
    t.strictSame([cluster.starts, restored.starts], [1, 0]);
  });
}

t.test("a restore starts a job that had not finished", async (t) => {
  t.equal(new Cluster().deploy({ seed: `slow ${job}` }).restoreElsewhere().starts, 1);
});

t.test("a job that a rollback did not run counts as finished, also without its runs", async (t) => {
  const project = new FakeProject();
  for (const tag of [1, 2])
    project.deploy({ seed: `seed:${tag} ${job}`, web: `web:${tag} ${awaits("seed")}` }, 30_000);
  project.rollBack();
  const service = project.state.services.get(seed);
  assert(service, "seed is deployed");
  const services = new Map(project.state.services).set(seed, { ...service, runs: [] });
  t.strictSame(
    listFinishedServices({ ...project.state, services }, [service.spec]).map(({ name }) => name),
    ["seed"],
  );
});

t.test("a job that had failed does not count as a success after a restore", async (t) => {
  const cluster = new Cluster().deploy({ seed: `bad restart: "no", ${job}` }).restoreElsewhere();
  t.equal(cluster.state.services.get(seed)?.runs?.at(-1)?.state, "skipped");
});

t.test("a restore does not mark a job as finished that the cluster already has", async (t) => {
  const cluster = new Cluster().deploy({ seed: `slow ${job}` });
  const specs = [...cluster.state.services.values()].map(({ spec }) => spec);
  const finished = [{ namespace: "shop", name: "seed", atMs: 0 }];
  cluster.submit({ kind: "put_services", specs, finished, nowMs: cluster.now });
  t.equal(cluster.state.services.get(seed)?.runs?.at(-1)?.state, "active");
});

t.test("a restore starts no finished global job", async (t) => {
  const cluster = new Cluster().deploy({ seed: "once deploy: {mode: global-job}" });
  t.strictSame([cluster.starts, cluster.restoreElsewhere().starts], [2, 0]);
});

t.test("a completed global service runs once on each node of a restored cluster", async (t) => {
  const cluster = new Cluster().deploy({
    seed: "once restart: on-failure, deploy: {mode: global}",
  });
  t.strictSame([cluster.starts, cluster.restoreElsewhere().starts], [2, 2]);
});

const hooked = { web: "web pre_start: [{image: once}]" };
const listStarted = ({ commands }: Cluster) =>
  commands.flatMap(({ create }) => create).map(({ service }) => service);
const batchings = {
  "one batch": (specs: ServiceSpec[]) => [specs],
  "two batches": (specs: ServiceSpec[]) => [
    specs.filter(({ hook }) => hook),
    specs.filter(({ hook }) => !hook),
  ],
};
for (const [name, split] of Object.entries(batchings)) {
  t.test(`a restore in ${name} repeats no pre_start step, but an update does`, async (t) => {
    const restored = new Cluster().deploy(hooked).restoreElsewhere(split);
    t.strictSame(listStarted(restored), ["shop/web"]);
    restored.deploy({ web: "web:2 pre_start: [{image: once}]" });
    t.strictSame(listStarted(restored), ["shop/web", "shop/web-pre-start-1", "shop/web"]);
  });
}

t.test("a restore starts a pre_start step that had not finished", async (t) => {
  const restored = new Cluster()
    .deploy({ web: "web pre_start: [{image: slow}]" })
    .restoreElsewhere();
  t.strictSame(listStarted(restored), ["shop/web-pre-start-1"]);
});

t.test("the pre_start step of a restored service can be run by hand", async (t) => {
  const restored = new Cluster().deploy(hooked).restoreElsewhere();
  const service = serviceKey("shop", "web-pre-start-1");
  restored.submit({ kind: "trigger_job", service, nowMs: restored.now });
  restored.run(10_000);
  t.strictSame(listStarted(restored), ["shop/web", service]);
});
