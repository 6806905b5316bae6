import t, { type Test } from "tap";
import { hashText } from "../../../src/lib/text-hash.ts";
import { withoutPin } from "../../../src/model/spec/index.ts";
import { clusterSettingsName } from "../../../src/model/state/automation/cluster-settings.ts";
import { allAutomations, automationsOf } from "../../../src/model/state/automation/records.ts";
import { serviceKeyOf } from "../../../src/model/state/index.ts";
import { AlertHarness } from "../alerts/alert-harness.ts";
import { dayMs, hourMs, Leader, specOf } from "./leader.ts";

const hourly = { pullPolicy: "every_1h" };
const optIn = { autoUpdate: true } as const;

/** A leader, and a registry in memory. */
function start(t: Test) {
  const tags = new Map<string, string>();
  const indexes = new Map<string, Record<string, string>>();
  const registry = { heads: 0, isDown: false };
  /** Returns the pinned image. */
  function push(tag: string, amd64: string | undefined, arm64 = "arm"): string {
    const digest = `sha256:${hashText(`${tag} ${amd64} ${arm64}`, 64)}`;
    indexes.set(digest, { ...(amd64 && { "linux/amd64": amd64 }), "linux/arm64": arm64 });
    tags.set(tag, digest);
    return `${tag}@${digest}`;
  }
  const leader = new Leader(t, async (image) => ({
    resolveTag: async () => {
      registry.heads += 1;
      const digest = tags.get(withoutPin(image));
      if (registry.isDown || digest === undefined) throw new Error("the registry is down");
      return digest;
    },
    listManifests: async (digest, platforms) =>
      new Map(Object.entries(indexes.get(digest) ?? {}).filter(([key]) => platforms.includes(key))),
  }));
  return { leader, registry, push };
}

t.test("moved tags are reported once per project, and not deployed without the key", async (t) => {
  const { leader, registry, push } = start(t);
  for (const [name, spec] of [
    ["oncall", { format: "pagerduty", severity: "warning" }],
    ["outages", { format: "json", severity: "broken" }],
  ] as const)
    leader.commit({ kind: "put_automation", record: { kind: "receiver", name, spec } });
  const [web, api] = [push("web:1", "a"), push("api:1", "a")];
  await leader.deploy(specOf("web", { image: web, pullPolicy: "daily" }));
  await leader.run(6 * hourMs);
  await leader.deploy(specOf("api", { image: api }));
  const newer = push("web:1", "b");
  push("api:1", "b");
  t.equal(registry.heads, 0, "the first check comes after a day");
  await leader.run(dayMs - 6 * hourMs);
  t.strictSame(leader.newer("web"), [{ image: newer, update: "manual" }]);
  t.strictSame(leader.takeMessages(), ["There are newer images for api (api:1), web (web:1)."]);
  t.strictSame([...leader.takeMessages("oncall"), ...leader.takeMessages("outages")], []);
  await leader.restart();
  await leader.run(hourMs);
  t.equal(registry.heads, 2, "a new leader keeps the schedule");
  push("web:1", "b", "another platform has changed");
  await leader.run(dayMs);
  t.strictSame(leader.takeMessages(), []);
  t.equal(leader.image("web"), web);
  t.strictSame(
    allAutomations(leader.state.get()).filter(({ kind }) => kind !== "receiver"),
    [],
    "backups omit the record",
  );
  await leader.deploy(specOf("web", { image: push("web:1", "c") }));
  t.strictSame(leader.newer("web"), [], "a deploy ends the advice without a check");
});

t.test("an index is newer only if it has changed for the nodes, and has them all", async (t) => {
  const { leader, push } = start(t);
  const image = push("web:1", "a");
  await leader.deploy(specOf("web", { image, ...hourly }, optIn));
  push("web:1", "a", "arm2");
  await leader.run(hourMs);
  leader.world.setPlatform("n2", { os: "linux", arch: "aarch64" });
  push("web:1", undefined, "arm3");
  await leader.run(hourMs);
  t.strictSame(leader.updates(), []);
  const complete = push("web:1", "a", "arm3");
  await leader.run(hourMs + 60_000);
  t.equal(leader.image("web"), complete);
});

t.test("an update takes the migrations of its image along, and nothing else", async (t) => {
  const { leader, push } = start(t);
  const image = push("web:1", "a");
  const mode = { kind: "replicated-job", completions: 1, parallelism: 1, retries: 0 } as const;
  const dependsOn = [
    { service: "migrate", condition: "completed" as const, isRequired: true, restart: false },
  ];
  await leader.deploy(
    specOf("migrate", { image }, { mode }),
    specOf("seed", { image }, { mode }),
    specOf("web", { image, ...hourly }, { ...optIn, dependsOn }),
    specOf("worker", { image, ...hourly }),
  );
  const newer = push("web:1", "b");
  await leader.run(hourMs + 120_000);
  t.strictSame(leader.updates(), ["succeeded"]);
  t.strictSame(
    ["migrate", "web", "seed", "worker"].map((name) => leader.image(name)),
    [newer, newer, image, image],
  );
  t.strictSame(leader.takeMessages(), [
    "There are newer images for web (web:1, updates automatically), worker (web:1).",
  ]);
});

t.test("a bad image is rolled back once, and the next one is deployed", async (t) => {
  const { leader, push } = start(t);
  const image = push("web:1", "a");
  await leader.deploy(specOf("web", { image, ...hourly }, optIn));
  leader.broken.add(push("web:1", "bad"));
  while (leader.updates().length === 0) await leader.run(1);
  await leader.restart();
  await leader.run(2 * hourMs);
  leader.broken.add(push("web:1", "bad", "in a new index"));
  await leader.run(2 * hourMs);
  t.strictSame(leader.updates(), ["rolled_back"]);
  t.equal(leader.image("web"), image);
  t.equal(leader.newer("web")[0]?.update, "failed");
  t.equal(leader.takeMessages().length, 1);
  const fixed = push("web:1", "b");
  await leader.run(2 * hourMs);
  t.equal(leader.image("web"), fixed);
});

t.test("a bad image does not hold back the good one of another service", async (t) => {
  const { leader, push } = start(t);
  const web = push("web:1", "a");
  await leader.deploy(
    specOf("web", { image: web, ...hourly }, optIn),
    specOf("vpn", { image: push("vpn:1", "a"), ...hourly }, optIn),
  );
  leader.broken.add(push("web:1", "b"));
  const good = push("vpn:1", "b");
  await leader.run(4 * hourMs);
  t.strictSame(leader.updates(), ["rolled_back", "succeeded"]);
  t.strictSame([leader.image("web"), leader.image("vpn")], [web, good]);
});

t.test("an image whose job has failed is not tried again", async (t) => {
  const { leader, push } = start(t);
  const image = push("web:1", "a");
  const mode = { kind: "replicated-job", completions: 1, parallelism: 1, retries: 0 } as const;
  await leader.deploy(
    specOf("web", { image, ...hourly }, optIn),
    specOf("migrate", { image }, { mode, ...optIn }),
  );
  leader.brokenJobs.add(push("web:1", "b"));
  await leader.run(4 * hourMs);
  t.strictSame(leader.updates(), ["rolled_back"]);
});

t.test("without automatic updates, only a service that went back shows a rollback", async (t) => {
  const { leader, push } = start(t);
  const image = push("web:1", "a");
  await leader.deploy(specOf("web", { image, ...hourly }, optIn), specOf("worker", { image }));
  const bad = push("web:1", "bad");
  leader.broken.add(bad);
  await leader.run(2 * hourMs);
  const updates = () => ["web", "worker"].map((name) => leader.newer(name)[0]?.update);
  t.strictSame(updates(), ["failed", "manual"]);
  await leader.deploy(specOf("worker", { image: bad }));
  await leader.run(hourMs);
  t.strictSame(updates(), ["failed", "failed"]);
});

t.test("a user's rollback holds, and a tag that moves back is followed", async (t) => {
  const { leader, push } = start(t);
  const first = push("web:1", "a");
  await leader.deploy(specOf("web", { image: first, ...hourly }, optIn));
  push("web:1", "b");
  await leader.run(2 * hourMs);
  push("web:1", "a");
  await leader.run(2 * hourMs);
  t.equal(leader.image("web"), first);
  push("web:1", "c");
  await leader.run(2 * hourMs);
  const service = serviceKeyOf(leader.spec("web"));
  leader.commit({ kind: "roll_back_service", service, nowMs: leader.world.now });
  await leader.run(2 * hourMs);
  t.equal(leader.image("web"), first);
  t.equal(leader.updates().length, 3);
});

t.test("databases and the services of a Git source are only reported", async (t) => {
  const { leader, push } = start(t);
  const spec = { url: "https://git.test/shop.git", intervalMs: 60_000 };
  const inventory = { resources: [{ kind: "service", name: "web" }], images: {} };
  const record = { kind: "source", name: "shop", spec, status: { inventory } };
  leader.commit({ kind: "put_automation", record } as Parameters<Leader["commit"]>[0]);
  await leader.deploy(
    specOf("db", { image: push("postgres:17", "a"), ...hourly }, optIn),
    specOf("web", { image: push("web:1", "a"), ...hourly }, optIn),
  );
  push("postgres:17", "b");
  push("web:1", "b");
  await leader.run(dayMs);
  t.strictSame(leader.updates(), []);
  t.strictSame(leader.takeMessages(), [
    "There are newer images for db (postgres:17), web (web:1).",
  ]);
});

t.test("an update takes no migration of a Git source along", async (t) => {
  const { leader, push } = start(t);
  const spec = { url: "https://git.test/shop.git", intervalMs: 60_000 };
  const resources = ["migrate", "web"].map((name) => ({ kind: "service", name }));
  const status = { inventory: { resources, images: {} } };
  const record = { kind: "source", name: "shop", spec, status };
  leader.commit({ kind: "put_automation", record } as Parameters<Leader["commit"]>[0]);
  const image = push("web:1", "a");
  const mode = { kind: "replicated-job", completions: 1, parallelism: 1, retries: 0 } as const;
  const dependsOn = [
    { service: "migrate", condition: "completed" as const, isRequired: true, restart: false },
  ];
  await leader.deploy(
    specOf("migrate", { image }, { mode }),
    specOf("web", { image }, { dependsOn }),
    specOf("worker", { image, ...hourly }, optIn),
  );
  const newer = push("web:1", "b");
  await leader.run(hourMs + 120_000);
  t.equal(leader.image("worker"), newer);
  t.equal(leader.image("migrate"), image);
});

t.test("a refused image is shown as such, and holds back no other for long", async (t) => {
  const { leader, push } = start(t);
  await leader.deploy(
    specOf("api", { image: push("api:1", "a"), ...hourly }, optIn),
    specOf("web", { image: push("web:1", "a"), ...hourly }, optIn),
  );
  const [unsigned, signed] = [push("api:1", "b"), push("web:1", "b")];
  let refusals = 0;
  leader.refuses = (command) => {
    const isRefused = command.kind === "put_services" && JSON.stringify(command).includes(unsigned);
    if (isRefused) refusals += 1;
    return isRefused;
  };
  await leader.run(2.5 * hourMs);
  t.strictSame(leader.newer("api"), [{ image: unsigned, update: "refused" }]);
  t.equal(leader.image("web"), signed);
  t.equal(refusals, 2, "once per interval");
  leader.refuses = () => false;
  await leader.run(hourMs);
  t.equal(leader.image("api"), unsigned);
});

t.test("a weekly service hears of an image daily, and waits for its week", async (t) => {
  const { leader, push } = start(t);
  await leader.deploy(specOf("web", { image: push("web:1", "a"), pullPolicy: "weekly" }, optIn));
  push("web:1", "b");
  await leader.run(dayMs);
  const newer = push("web:1", "c");
  await leader.run(dayMs);
  t.strictSame(leader.newer("web"), [{ image: newer, update: "automatic" }]);
  t.strictSame(leader.updates(), ["succeeded"]);
});

t.test("a registry that is down is asked again with a backoff", async (t) => {
  const { leader, registry, push } = start(t);
  await leader.deploy(specOf("web", { image: push("web:1", "a") }));
  push("web:1", "b");
  registry.isDown = true;
  await leader.run(dayMs);
  t.equal(registry.heads, 3, "at 0, 15 and 45 minutes");
  registry.isDown = false;
  await leader.run(hourMs);
  t.equal(leader.newer("web").length, 1);
});

t.test("builds, stopped services and those that never pull are not checked", async (t) => {
  const { leader, registry, push } = start(t);
  await leader.deploy(
    specOf("built", { image: `built@content:${"a".repeat(64)}` }),
    specOf("local", { image: push("local:1", "a"), pullPolicy: "never" }),
    specOf("stopped", { image: push("stopped:1", "a") }, { isStopped: true }),
  );
  await leader.run(dayMs);
  t.equal(registry.heads, 0);
  t.strictSame(automationsOf(leader.state.get(), "imageUpdates"), []);
});

const ways: Record<string, (leader: Leader) => unknown> = {
  "the cluster's setting": (leader) =>
    leader.commit({
      kind: "put_automation",
      record: { ...clusterSettingsName, spec: { imageUpdateCheck: "off" } },
    }),
  "a node's flag": (leader) => Object.assign(leader.settings, { imageUpdateCheck: "off" }),
};

for (const [way, turnOff] of Object.entries(ways)) {
  t.test(`with ${way}, nothing is asked or stored`, async (t) => {
    const { leader, registry, push } = start(t);
    await leader.deploy(specOf("web", { image: push("web:1", "a"), ...hourly }, optIn));
    await leader.run(1.5 * hourMs);
    t.equal(registry.heads, 1);
    turnOff(leader);
    await leader.run(2 * hourMs);
    t.equal(registry.heads, 1);
    t.strictSame(automationsOf(leader.state.get(), "imageUpdates"), []);
  });
}

t.test("checks that keep failing raise an alert, if an update depends on them", async (t) => {
  const { leader, registry, push } = start(t);
  const template = { image: push("web:1", "a"), ...hourly };
  await leader.deploy(specOf("web", template, optIn), specOf("manual", template));
  const listAlerts = () =>
    new AlertHarness(leader.world)
      .alerts()
      .flatMap(({ reason, object }) => (reason === "update_check_failed" ? object : []));
  registry.isDown = true;
  await leader.run(1.5 * hourMs);
  t.strictSame(listAlerts(), []);
  await leader.run(0.5 * hourMs);
  t.strictSame(listAlerts(), ["service/shop/web"]);
  registry.isDown = false;
  await leader.run(hourMs);
  t.strictSame(listAlerts(), []);
});
