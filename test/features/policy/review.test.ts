import t from "tap";
import { serviceKey } from "../../../src/lib/index.ts";
import type { TaskTemplate } from "../../../src/model/spec/index.ts";
import type { Command } from "../../../src/model/state/index.ts";
import { serviceSpec, template, updateTasks } from "../../builders.ts";
import { createNode, digest, put, setPolicy, signal } from "./fixture.ts";

const service = serviceKey("shop", "web");
const web = (settings: Partial<TaskTemplate> = {}) =>
  serviceSpec({ template: template({ image: `web:1${digest}`, ...settings }) });
const engine = { privileged: true };
const privileged = web({ engine });
const deny = setPolicy({ deniesPrivileged: true });
const scanner = { hook: { command: ["scan"] } };
const scannerDown = async () => [
  {
    check: "scanner",
    outcome: "unavailable",
    image: `web:1${digest}`,
    cause: "its output",
    remedy: "Retry.",
  } as const,
];

t.test(
  "every policy that covers a namespace applies, and a dry run gets the same verdict",
  async (t) => {
    const node = createNode();
    node.commit(
      setPolicy({ deniesPrivileged: true, exemptNamespaces: ["ops", "lab"] }),
      setPolicy({ mode: "warn", namespace: "ops", requiredLimits: ["cpu"] }, "ops"),
    );
    for (const [namespace, expected] of [
      ["shop", /^policy_denied: The policy base refuses service shop\/web: .*`privileged`/],
      ["ops", /^The policy ops warns of service ops\/web: it has no cpu limit/],
      ["lab", /^$/],
    ] as const) {
      const command = put({ ...privileged, namespace });
      const { refusal, warnings } = await node.policyGate.preview(command, { signal });
      t.match(refusal ? `${refusal.reason}: ${refusal.message}` : warnings.join(), expected);
      t.match(await node.verdict(command), expected);
    }
    t.strictSame([...node.state.get().services.keys()].sort(), ["lab/web", "ops/web"]);
    t.strictSame(
      node.events.map(({ reason }) => reason),
      ["PolicyRefused", "PolicyWarned"],
    );
  },
);

t.test(
  "a service that predates a policy can be operated, but its containers cannot change",
  async (t) => {
    const node = createNode({ checkImages: scannerDown });
    const value = { kind: "secret", name: "shop_key" } as const;
    const secret = (version: number) =>
      ({
        kind: "put_value",
        value,
        version,
        body: { kind: "sealed", key: "", box: "" },
        nowMs: 1,
      }) as const;
    const reading = (version: number) =>
      web({ engine, values: [{ ...value, version, target: "/key" }] });
    node.commit(secret(1), put(reading(1)), setPolicy({ deniesPrivileged: true, scanner }));
    t.match(
      await node.verdict(put(web({ ...reading(1).template, command: ["other"] }))),
      /^policy_denied/,
    );
    const commands: Command[] = [
      { kind: "scale_service", service, replicas: 5, nowMs: 1 },
      put({ ...reading(1), mode: { kind: "replicated", replicas: 1 } }),
      { kind: "steer_service", service, action: "restart", nowMs: 1 },
      secret(2),
      { ...secret(3), isStaged: true },
      put(reading(3)),
      updateTasks(),
      { kind: "remove_services", services: [service] },
    ];
    for (const command of commands) t.equal(await node.verdict(command), "", command.kind);
  },
);

t.test("a requested rollback is reviewed, and an automatic one is not", async (t) => {
  const node = createNode();
  node.commit(put(privileged), put(web()), deny);
  t.match(await node.verdict({ kind: "roll_back_service", service, nowMs: 1 }), /^policy_denied/);
  await node.verdict(
    updateTasks({
      basedOn: { [service]: node.state.get().services.get(service)?.version ?? 0 },
      rollouts: [{ service, state: "rolled_back" }],
    }),
  );
  t.same(node.state.get().services.get(service)?.spec, privileged);
});

t.test("a queued change meets a policy that was set while its node was cut off", async (t) => {
  const node = createNode();
  node.unapplied.push(deny);
  t.match(await node.verdict(put(privileged), { queuedAtMs: 0 }), /^policy_denied/);
});

t.test("a policy that is set during a scan applies to the change", async (t) => {
  const node = createNode({
    checkImages: async () => {
      node.unapplied.push(deny);
      return [];
    },
  });
  node.commit(setPolicy({ scanner }, "scan"));
  t.match(await node.verdict(put(privileged)), /^policy_denied/);
});

t.test(
  "a scanner without a verdict refuses with a reason to retry, and the event omits its output",
  async (t) => {
    const node = createNode({ checkImages: scannerDown });
    node.commit(setPolicy({ scanner }));
    t.match(await node.verdict(put(web())), /^policy_unavailable: .*web:1.*its output/);
    t.strictSame(
      node.events.map(({ message }) => message.includes("its output")),
      [false],
    );
  },
);

t.test(
  "a scanner that reads the spec also gets changes outside the containers, but not scaling",
  async (t) => {
    const node = createNode({ checkImages: scannerDown });
    node.commit(put(web()), setPolicy({ scanner: { ...scanner, readsSpec: true } }));
    t.equal(await node.verdict(put({ ...web(), mode: { kind: "replicated", replicas: 9 } })), "");
    t.match(await node.verdict(put({ ...web(), labels: { team: "a" } })), /^policy_unavailable/);
  },
);

t.test("non-root reads only pinned images from allowed registries", async (t) => {
  const read: string[] = [];
  const node = createNode({
    readImageUser: async (image) => {
      read.push(image);
      return image.startsWith("app") ? "1000" : "";
    },
  });
  node.commit(setPolicy({ requiresNonRoot: true, registries: ["docker.io"] }));
  t.match(await node.verdict(put(web({ image: `example.com/app${digest}` }))), /allowed registry/);
  t.match(await node.verdict(put(web({ image: "app" }))), /^policy_unavailable: .*not pinned/);
  t.strictSame(read, []);
  t.match(await node.verdict(put(web())), /^policy_denied: .*runs as root/);
  t.equal(await node.verdict(put(web({ image: `app${digest}` }))), "");
});

t.test(
  "a label that redirects a templated mount is reviewed, also for an earlier revision",
  async (t) => {
    const node = createNode();
    const templated = web({
      mounts: [
        { kind: "volume", source: '{{index .Service.Labels "v"}}', target: "/v", readOnly: false },
      ],
    });
    node.commit(setPolicy({ deniesHostMounts: true }));
    t.equal(await node.verdict(put({ ...templated, labels: { v: "data" } })), "");
    for (const spec of [templated, web()])
      t.match(await node.verdict(put({ ...spec, labels: { v: "/etc" } })), /^policy_denied/);
  },
);

t.test("allowing local images allows the dry run of a build", async (t) => {
  const node = createNode();
  node.commit(setPolicy({ registries: ["local"] }));
  // As a Git source and `up --dry-run` submit it.
  for (const unbuilt of [{ image: "web:1-unbuilt", pullPolicy: "build" }, { image: "shop-web" }])
    t.equal((await node.policyGate.preview(put(web(unbuilt)), { signal })).refusal, undefined);
  t.match(await node.verdict(put(web({ image: "shop-web" }))), /^policy_denied/, "would be pulled");
});

t.test("a tag that is never pulled does not come from the registry in its name", async (t) => {
  const node = createNode();
  node.commit(setPolicy({ registries: ["ghcr.io/acme"] }));
  const deploy = (image: string) => node.verdict(put(web({ image, pullPolicy: "never" })));
  t.match(await deploy("ghcr.io/acme/web:1"), /^policy_denied/);
  t.equal(await deploy(`ghcr.io/acme/web:1${digest}`), "");
});

t.test("a service that changes during a scan is reviewed again", async (t) => {
  const rollback = { kind: "roll_back_service", service, nowMs: 1 } as const;
  for (const command of [rollback, put(privileged, { ...web(), name: "api" })]) {
    const repairs = [put(web({ command: ["repaired"] }))];
    const node = createNode({
      checkImages: async () => {
        node.unapplied.push(...repairs.splice(0));
        return [];
      },
    });
    node.commit(put(web()), put(privileged), setPolicy({ deniesPrivileged: true, scanner }));
    t.match(await node.verdict(command), /^policy_denied/, command.kind);
  }
});

t.test(
  "the refusal of a queued change, which viewers read, omits a scanner's output",
  async (t) => {
    const node = createNode({ checkImages: scannerDown });
    node.commit(setPolicy({ scanner }));
    const refusal = await node.verdict(put(web()), { queuedAtMs: 0 });
    t.match(refusal, /^policy_unavailable: .*scanner check/);
    t.notMatch(refusal, /its output/);
  },
);
