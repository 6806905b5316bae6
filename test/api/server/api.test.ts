import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type ServerResponse } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import t, { type Test } from "tap";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../../src/api/client/io/http-transport.ts";
import type { EventsView } from "../../../src/api/contract/index.ts";
import { bindHandlers } from "../../../src/api/server/handler.ts";
import { startApiServer } from "../../../src/api/server/io/server.ts";
import type { ClusterFacts } from "../../../src/api/views/service-views.ts";
import { backupHandlers } from "../../../src/automation/cluster-backup/backup-handlers.ts";
import { removeNodes } from "../../../src/cli/commands/deploy/lifecycle.ts";
import { up } from "../../../src/cli/commands/deploy/up.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import { placementHandlers } from "../../../src/features/diagnostics/placement-handlers.ts";
import { eventHandlers } from "../../../src/features/events/event-handlers.ts";
import { ingressHandlers } from "../../../src/features/ingress/ingress-handlers.ts";
import { logHandlers } from "../../../src/features/logs/log-handlers.ts";
import { toLoggedTask } from "../../../src/features/logs/saved/log-origin.ts";
import { clusterHandlers } from "../../../src/features/nodes/cluster-handlers.ts";
import { nodeHandlers } from "../../../src/features/nodes/node-handlers.ts";
import { tokenHandlers } from "../../../src/features/nodes/token-handlers.ts";
import { jobHandlers } from "../../../src/features/services/job-handlers.ts";
import { namespaceHandlers } from "../../../src/features/services/namespace-handlers.ts";
import { planHandlers } from "../../../src/features/services/plan-handlers.ts";
import { rolloutHandlers } from "../../../src/features/services/rollout-handlers.ts";
import { serviceHandlers } from "../../../src/features/services/service-handlers.ts";
import { taskHandlers } from "../../../src/features/services/task-handlers.ts";
import {
  Cell,
  CodedError,
  nodeId,
  serviceKey,
  silentLogger,
  splitServiceKey,
  taskId,
} from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import {
  type ClusterState,
  type Command,
  type LogStatus,
  maxClusterVersion,
  type NodeReport,
  noObservations,
} from "../../../src/model/state/index.ts";
import {
  applyAll,
  clusterOf,
  serviceSpec,
  task,
  template,
  updateTasks,
  withVolumeData,
} from "../../builders.ts";
import { nothingToTakeOver, quietSession } from "../../cli/views.ts";
import { createDeployGate } from "../../features/services/deploy-gate.ts";
import { matchWhole } from "../../match-whole.ts";
import { fakeHandlers } from "../handlers.ts";

const { signal } = new AbortController();

let digest = `sha256:${"a".repeat(64)}`;
/** Images whose digest was looked up. */
const requested: string[] = [];

const log: LogStatus = {
  leader: nodeId("n1"),
  term: 3,
  commitIndex: 7,
  appliedIndex: 7,
  voters: [nodeId("n1")],
  learners: [],
  hasQuorum: true,
};

const report: NodeReport = {
  nodeId: nodeId("n1"),
  skeinVersion: "0.0.0",
  runtime: "memory",
  runtimeVersion: "1",
  platform: { os: "linux", arch: "amd64" },
  capacity: { cpuMillis: 2_000, memoryBytes: 2 ** 30 },
  httpPort: 80,
  routesIndex: 0,
  appliedIndex: 0,
  tasks: [],
};

const someEvents: EventsView = {
  events: [
    {
      id: "7.0",
      time: "1970-01-01T00:00:01.000Z",
      type: "Normal",
      reason: "Placed",
      object: "task/shop/web.1",
      objectId: "k3",
      namespace: "shop",
      service: "web",
      node: "n1",
      message: "Fills an empty slot.",
      revision: 1,
      index: 7,
      isAgreed: true,
    },
  ],
  unreachable: [],
  isCut: false,
};

/** The real server, handlers and client over a state that applies commands at once. */
async function startApi(t: Test, options: { hasQuorum?: boolean; bearer?: string } = {}) {
  const directory = mkdtempSync(join(tmpdir(), "skein-api-"));
  const state = new Cell<ClusterState>(clusterOf("n1", "n2"));
  const members = new Map([[nodeId("n1"), { status: "alive", sinceMs: 0 } as const]]);
  const facts = (): ClusterFacts => ({
    self: nodeId("n1"),
    version: "0.0.0",
    state: state.get(),
    observations: { ...noObservations, members, reports: new Map([[nodeId("n1"), report]]) },
    log,
    pending: new Map(),
  });
  const barrier = async () => {
    if (options.hasQuorum === false) throw new CodedError("no_quorum", "No leader was found.");
    return state.get().index;
  };
  const submit = async (command: Command) => {
    await barrier();
    const { state: next, outcome } = apply(state.get(), state.get().index + 1, command);
    state.set(next);
    return outcome;
  };
  const deps = {
    state,
    facts,
    submit,
    change: submit,
    raft: { barrier },
    clock: { ...systemClock, now: () => 1_000 },
    subscribe: (listener: () => void) => state.subscribe(listener),
    listAlerts: async () => [],
    observeWithLoad: async () => facts().observations,
    fetchLogPosition: async () => undefined,
    hasQueuedChanges: () => false,
    recentEvents: async () => ({ events: [], unreachable: [] }),
    explainScaling: async () => ({}),
    deployGate: createDeployGate(facts),
    isPortTaken: async () => false,
    isCreatedFrom: async (containerId: string) => containerId !== "old",
    pinImage: async (image: string) => {
      requested.push(image);
      return image.startsWith("hub/") ? `${image}@${digest}` : undefined;
    },
  };
  const handlers = {
    ...bindHandlers(clusterHandlers, deps),
    ...bindHandlers(nodeHandlers, deps),
    ...bindHandlers(serviceHandlers, deps),
    ...bindHandlers(rolloutHandlers, deps),
    ...bindHandlers(jobHandlers, deps),
    ...bindHandlers(taskHandlers, deps),
    ...bindHandlers(namespaceHandlers, { ...deps, keepClaims: async () => undefined }),
    ...bindHandlers(ingressHandlers, deps),
    ...bindHandlers(planHandlers, deps),
    ...bindHandlers(placementHandlers, deps),
    ...bindHandlers(backupHandlers, deps),
    ...bindHandlers(tokenHandlers, {
      self: nodeId("n1"),
      clientTrust: () => ({ caPem: "", serverName: "" }),
      state,
      submit,
      tokenClock: deps.clock,
      createToken: () => Promise.reject(new Error("unexpected")),
    }),
    ...fakeHandlers({
      listIntents: async () => [],
      blockedPorts: async () => [],
      nameless: async () => [],
      planTakeover: async () => nothingToTakeOver,
    }),
    ...bindHandlers(eventHandlers, {
      events: async (query) => ({ ...someEvents, unreachable: [JSON.stringify(query)] }),
      async *followEvents() {
        yield someEvents;
        yield { ...someEvents, unreachable: ["n2"] };
      },
      whyThen: () => Promise.reject(new Error("unexpected")),
    }),
    ...bindHandlers(logHandlers, {
      state,
      findSavedLogs: async () => ({ logs: [], unreachable: [] }),
      async *logs(isSelected, { sinceMs }) {
        for (const each of state.get().tasks.values()) {
          if (!isSelected(toLoggedTask(state.get(), each))) continue;
          const time = new Date(sinceMs ?? 0).toISOString();
          const { id, service } = each;
          const { namespace } = splitServiceKey(service);
          yield { time, namespace, task: id, node: "n1", stream: "stdout", text: "hi" };
        }
      },
    }),
  };
  const socketPath = join(directory, "api.sock");
  const server = await startApiServer({
    handlers,
    socketPath,
    logger: silentLogger,
    access: {
      checkToken: (bearer) =>
        bearer === options.bearer ? undefined : { summary: "Give a token." },
      findGrant: () => ({ role: "admin" }),
      watch: () => () => undefined,
    },
  });
  t.teardown(async () => {
    await server[Symbol.asyncDispose]();
    rmSync(directory, { recursive: true });
  });
  return { client: createApiClient(socketTransport(socketPath)), socketPath, state };
}

t.test("a service is created, shown, scaled and removed", async (t) => {
  const { client } = await startApi(t);
  const created = await client.call("applyServices", {
    body: { services: [serviceSpec()], dryRun: false },
    signal,
  });
  matchWhole(t, created.changes, [{ name: "web", action: "create" }]);
  const params = { namespace: "shop", name: "web" };
  await client.call("scaleService", { params, body: { replicas: 5 }, signal });
  t.match(await client.call("getService", { params, signal }), { desired: 5, revision: 1 });
  await client.call("removeService", { params, signal });
  t.strictSame(await client.call("listServices", { signal }), []);
});

t.test("redeploying the restored spec clears the rolled-back state", async (t) => {
  const { client, state } = await startApi(t);
  const service = serviceKey("shop", "web");
  const good = serviceSpec();
  const bad = serviceSpec({ template: template({ image: "bad" }) });
  const up = async (spec: typeof good, dryRun = false) => {
    await client.call("applyServices", { body: { services: [spec], dryRun }, signal });
    return state.get().services.get(service);
  };
  const plan = (changes: Parameters<typeof updateTasks>[0]) =>
    state.set(applyAll([updateTasks(changes)], state.get()));
  await up(good);
  plan({ create: [task()] });
  await up(bad);
  const failed = task({ id: taskId("t2"), revision: 2, slot: 2 });
  plan({ create: [failed], rollouts: [{ service, state: "rolled_back" }] });
  t.has(await up(good), { rollout: "rolled_back" }, "not while it still replaces tasks");
  plan({ stop: [{ id: failed.id, reason: "test" }] });
  t.has(await up(good, true), { rollout: "rolled_back" }, "nor by a dry run");
  t.has(await up(good), { rollout: "normal", revision: 3 });
  await t.rejects(
    client.call("rollBackService", {
      params: { namespace: "shop", name: "web" },
      body: {},
      signal,
    }),
    /the earlier revisions of shop\/web failed, never ran, or equal the current one/,
  );
});

t.test("a dry run and an unchanged deploy leave the state unchanged", async (t) => {
  const { client, state } = await startApi(t);
  const body = { services: [serviceSpec()], dryRun: true };
  await client.call("applyServices", { body, signal });
  t.equal(state.get().services.size, 0);
  await client.call("applyServices", { body: { ...body, dryRun: false }, signal });
  const { index } = state.get();
  const again = await client.call("applyServices", { body: { ...body, dryRun: false }, signal });
  matchWhole(t, again.changes, [{ action: "none" }]);
  t.equal(state.get().index, index);
});

t.test("removing services by name, by list and by namespace removes nothing else", async (t) => {
  const { client, state } = await startApi(t);
  const data = { kind: "volume", source: "shop_data", target: "/data", readOnly: false } as const;
  const services = [
    serviceSpec({ name: "web" }),
    serviceSpec({ name: "db", template: template({ mounts: [data] }) }),
    serviceSpec({ name: "api" }),
    serviceSpec({ namespace: "shop2", name: "web" }),
  ];
  const query = { queue: "true" } as const;
  const put = () =>
    client.call("applyServices", { query, body: { services, dryRun: false }, signal });
  const left = () => [...state.get().services.keys()].toSorted();
  await put();
  const one = { namespace: "shop", name: "web" };
  const several = [one, { namespace: "shop", name: "db" }, { namespace: "shop", name: "gone" }];
  const removed = await client.call("removeServices", {
    query,
    body: { services: several },
    signal,
  });
  t.strictSame(removed.removed, ["shop/web", "shop/db"]);
  t.strictSame(removed.volumes, [{ volume: "shop_data", nodes: [] }]);
  t.strictSame(left(), ["shop/api", "shop2/web"]);
  await t.rejects(client.call("removeServices", { query, body: { services: several }, signal }), {
    code: "not_found",
    message: /None of these services exists/,
  });
  await put();
  await client.call("removeService", { params: one, query, signal });
  t.strictSame(left(), ["shop/api", "shop/db", "shop2/web"]);
  await client.call("removeNamespace", { params: { namespace: "shop" }, query, signal });
  t.strictSame(left(), ["shop2/web"]);
  await t.rejects(
    client.call("removeNamespace", { params: { namespace: "shop" }, query, signal }),
    { code: "not_found" },
  );
});

t.test("a quota can be set, listed, enforced and removed", async (t) => {
  const { client } = await startApi(t);
  const params = { namespace: "shop" };
  const quota = { tasks: 4, services: 1 };
  t.match(await client.call("setQuota", { params, body: quota, signal }), { tasks: 0, quota });
  const query = { queue: "true" } as const;
  const body = { services: [serviceSpec()], dryRun: false };
  await client.call("applyServices", { query, body, signal });
  const web = { namespace: "shop", name: "web" };
  await t.rejects(
    client.call("scaleService", { params: web, query, body: { replicas: 5 }, signal }),
    { code: "quota_exceeded", message: /namespace shop: the limit is 4 tasks, .* from 3.*5 tasks/ },
  );
  t.strictSame(await client.call("listNamespaces", { signal }), [
    { namespace: "shop", services: 1, tasks: 3, cpuMillis: 0, memoryBytes: 0, quota },
  ]);
  await client.call("setQuota", { params, body: {}, signal });
  await client.call("scaleService", { params: web, query, body: { replicas: 5 }, signal });
  matchWhole(t, await client.call("listNamespaces", { signal }), [{ tasks: 5, quota: {} }]);
});

t.test("a run keeps its task counts after its tasks are deleted", async (t) => {
  const { client, state } = await startApi(t);
  const mode = { kind: "replicated-job", completions: 2, parallelism: 2, retries: 1 } as const;
  const body = { services: [serviceSpec({ mode })], dryRun: false };
  await client.call("applyServices", { body, signal });
  const counts = { succeeded: 2, failed: 1 };
  const run = { number: 1, trigger: "manual", revision: 1, startedAtMs: 0, message: "" } as const;
  const runs = [{ ...run, state: "succeeded", counts } as const];
  const { services } = state.get();
  state.set({
    ...state.get(),
    services: new Map([...services].map(([key, service]) => [key, { ...service, runs }])),
  });
  const { job } = await client.call("getService", {
    params: { namespace: "shop", name: "web" },
    signal,
  });
  matchWhole(t, job?.runs, [{ number: 1, ...counts }]);
});

t.test("every route rejects an invalid namespace or service name", async (t) => {
  const { client, state } = await startApi(t);
  await client.call("applyServices", {
    body: { services: [serviceSpec()], dryRun: false },
    signal,
  });
  const before = state.get();
  const web = { namespace: "shop", name: "web" };
  const promotion = { isWhole: false, dryRun: false };
  const scenario = { services: [], scale: [], kill: [], addNodes: [] };
  const selection = { object: "", reason: "", limit: 1 };
  for (const namespace of ["prod/eu", "ST AG", "../x", "Staging"]) {
    const params = { namespace, name: "web" };
    const services = [serviceSpec({ namespace })];
    const scale = [{ ...params, replicas: 1 }];
    const calls: Readonly<Record<string, Promise<unknown>>> = {
      promote: client.call("promoteService", {
        params: web,
        body: { ...promotion, to: namespace },
        signal,
      }),
      apply: client.call("applyServices", { body: { services, dryRun: false }, signal }),
      whatIf: client.call("whatIf", { body: { ...scenario, services }, signal }),
      scaled: client.call("whatIf", { body: { ...scenario, scale }, signal }),
      remove: client.call("removeServices", { body: { services: [params] }, signal }),
      list: client.call("listServices", { query: { namespace }, signal }),
      events: client.call("listEvents", { query: { ...selection, namespace }, signal }),
      quota: client.call("setQuota", { params: { namespace }, body: {}, signal }),
      get: client.call("getService", { params, signal }),
    };
    const rule = "use at most 63 lower-case letters, digits, .*, starting with a letter or digit";
    const message = new RegExp(`^Invalid namespace name "${namespace}": ${rule}$`);
    for (const [name, call] of Object.entries(calls)) {
      await t.rejects(call, { code: "invalid", message }, `${name} ${namespace}`);
    }
  }
  const misnamed = { params: { namespace: "shop", name: "we b" }, signal };
  await t.rejects(client.call("why", misnamed), { message: /Invalid service name "we b"/ });
  t.equal(state.get(), before);
});

t.test("a namespace with a name that only earlier versions allowed can be removed", async (t) => {
  const { client, state } = await startApi(t);
  const specs = [serviceSpec({ namespace: "prod/eu" })];
  state.set(apply(state.get(), 9, { kind: "put_services", specs, nowMs: 1 }).state);
  const params = { namespace: "prod/eu" };
  matchWhole(t, await client.call("removeNamespace", { params, signal }), {
    removed: ["prod/eu/web"],
  });
  // The CLI polls this until all tasks are gone.
  t.strictSame(await client.call("listTasks", { query: params, signal }), []);
});

t.test("the client receives the code of a server error", async (t) => {
  const { client } = await startApi(t);
  const params = { namespace: "shop", name: "nope" };
  await t.rejects(client.call("getService", { params, signal }), { code: "not_found" });
  await t.rejects(client.call("scaleService", { params, body: { replicas: -1 }, signal }), {
    code: "invalid",
    message: /^replicas: Too small: [^\n]*$/,
  });
  const { client: minority } = await startApi(t, { hasQuorum: false });
  await t.rejects(
    minority.call("applyServices", { body: { services: [serviceSpec()], dryRun: false }, signal }),
    { code: "no_quorum" },
  );
});

t.test("the API rejects a NUL byte in fields that are passed to a container", async (t) => {
  const { client, state } = await startApi(t);
  const event = { scale: [], kill: [], addNodes: [] };
  const cases: readonly (readonly [Parameters<typeof template>[0], RegExp])[] = [
    [{ command: ["sleep", "\0"] }, /template\.command\.1: contains a NUL byte/],
    [{ user: "a\0" }, /template\.user: contains a NUL byte/],
    [{ environment: { A: "\0" } }, /template\.environment\.A: contains a NUL byte/],
    [{ labels: { "a\0": "b" } }, /template\.labels\["a\\+0"\]: contains a NUL byte/],
  ];
  for (const [part, pattern] of cases) {
    const services = [serviceSpec({ template: template(part) })];
    const refused = { code: "invalid", message: pattern };
    const body = { services, dryRun: false };
    await t.rejects(client.call("applyServices", { body, signal }), refused);
    await t.rejects(client.call("whatIf", { body: { ...event, services }, signal }), refused);
  }
  const kept = { services: [serviceSpec({ extensions: { "x-a": "\0" } })], dryRun: false };
  await client.call("applyServices", { body: kept, signal });
  t.equal(state.get().services.size, 1, "other fields may contain NUL");
});

t.test("publishing the cluster port or another service's port is rejected", async (t) => {
  const { client, state } = await startApi(t);
  const published = (port: number) =>
    serviceSpec({
      ports: [
        { target: 80, published: port, protocol: "tcp", mode: "ingress", appProtocol: "auto" },
      ],
    });
  const dryRun = (port: number) =>
    client.call("applyServices", { body: { services: [published(port)], dryRun: true }, signal });
  await t.rejects(dryRun(7946), { code: "port_taken", message: /the cluster port of n1/ });
  await t.resolves(dryRun(80), "the HTTP port can be shared");
  t.equal(state.get().services.size, 0);
  const body = { services: [published(8080)], dryRun: false };
  await client.call("applyServices", { body, signal });
  t.equal(state.get().services.size, 1);
  const other = { services: [{ ...published(8080), name: "other" }], dryRun: true };
  await t.rejects(client.call("applyServices", { body: other, signal }), {
    code: "port_taken",
    message: /8080\/tcp.*shop\/web/,
  });
});

/** `web` has a port and a host name in `shop`, and port 9090 belongs to another namespace. */
async function shopToRename(t: Test) {
  const { client, state } = await startApi(t);
  state.set({ ...state.get(), rules: maxClusterVersion });
  const workingDirectory = t.testdir();
  const deploy = (name: string, services: object, flags: object = {}) => {
    writeFileSync(join(workingDirectory, "compose.yaml"), JSON.stringify({ name, services }));
    const options = { wait: false, removeOrphans: true, registryAuth: false, ...flags };
    return up(quietSession(client, { workingDirectory }), options);
  };
  const web = { image: "web:1", ports: ["8080:80"], "x-ingress": ["shop.test:80"] };
  await deploy("blog", { web: { image: "web:1", ports: ["9090:80"] } });
  await deploy("shop", { web });
  return {
    client,
    state,
    rename: (more: object = {}, flags: object = {}) =>
      deploy("shop", { site: { ...web, ...more } }, flags),
    limit: (body: object) =>
      client.call("setQuota", { params: { namespace: "shop" }, body, signal }),
    /** The services that remain when the release has succeeded. */
    keys: () =>
      [...state.get().services]
        .flatMap(([key, { spec }]) => (spec.awaitsRemoval ? [] : key))
        .sort(),
  };
}

t.test("up --remove-orphans removes nothing if the manifest is rejected", async (t) => {
  const { state, rename, limit } = await shopToRename(t);
  await limit({ tasks: 1 });
  const before = state.get();
  await t.rejects(rename({ ports: ["8080:80", "9090:80"] }), /9090.*blog\/web/);
  await t.rejects(rename({ deploy: { replicas: 2 } }), { code: "quota_exceeded" });
  await t.resolves(rename({}, { dryRun: true }), "a dry run knows that the orphan's port is free");
  t.equal(state.get(), before);
});

t.test("a renamed service gets the port, host name and quota of its orphan", async (t) => {
  for (const quota of [{}, { tasks: 1 }, { services: 1 }]) {
    const { rename, limit, keys } = await shopToRename(t);
    await limit(quota);
    await rename();
    t.strictSame(keys(), ["blog/web", "shop/site"], JSON.stringify(quota));
  }
});

t.test("up says no changes only if it has removed nothing", async (t) => {
  const { client, state } = await startApi(t);
  state.set({ ...state.get(), rules: maxClusterVersion });
  const workingDirectory = t.testdir();
  const deploy = async (services: object) => {
    writeFileSync(
      join(workingDirectory, "compose.yaml"),
      JSON.stringify({ name: "shop", services }),
    );
    const lines: string[] = [];
    const session = quietSession(client, {
      workingDirectory,
      print: (text) => void lines.push(text),
    });
    await up(session, { wait: false, removeOrphans: true, registryAuth: false });
    return lines.join("");
  };
  const web = { image: "web:1" };
  await deploy({ web, old: web });
  t.equal(await deploy({ web, old: web }), "no changes\n");
  t.equal(await deploy({ web }), "no other changes\n");
});

t.test("a rename is one log entry", async (t) => {
  const { state, rename, keys } = await shopToRename(t);
  const { index } = state.get();
  await rename();
  t.strictSame([state.get().index - index, keys()], [1, ["blog/web", "shop/site"]]);
});

t.test("a renamed service with a port range can take its orphan's port", async (t) => {
  const { state, rename } = await shopToRename(t);
  await rename({ ports: ["8080-8081:80"] });
  t.equal(state.get().services.get(serviceKey("shop", "site"))?.spec.ports[0]?.published, 8080);
});

t.test("a renamed service keeps a secret that would be removed with its last user", async (t) => {
  const { client, state, limit, keys } = await shopToRename(t);
  const value = { kind: "secret", name: "shop_key" } as const;
  const body = { kind: "sealed", key: "", box: "" } as const;
  const stored = { value, version: 1, body, isStaged: true, goesWithUsers: true } as const;
  state.set(applyAll([{ kind: "put_value", ...stored, nowMs: 0 }], state.get()));
  const { spec } = await client.call("getService", {
    params: { namespace: "shop", name: "web" },
    signal,
  });
  const values = [{ ...value, version: 1, target: "/run/secrets/key", mode: 0o444 }];
  const replace = (old: string, name: string) => {
    const services = [{ ...spec, name, template: { ...spec.template, values } }];
    const remove = [{ namespace: "shop", name: old }];
    return client.call("applyServices", { body: { services, remove, dryRun: false }, signal });
  };
  await replace("web", "site");
  await replace("site", "front");
  t.strictSame(keys(), ["blog/web", "shop/front"]);
  await limit({ services: 1 });
  await replace("front", "web");
});

t.test("tokens are listed without their secrets, and revoked", async (t) => {
  const { client, state } = await startApi(t);
  const token = { role: "node", secretHash: "0".repeat(64), createdAtMs: 0 } as const;
  const tokens = [
    { ...token, id: "aa", expiresAtMs: 2_000 },
    { ...token, id: "bb", expiresAtMs: 2_000, usesLeft: 0 },
    { ...token, id: "cc", expiresAtMs: 500 },
  ];
  state.set({ ...state.get(), tokens: new Map(tokens.map((each) => [each.id, each])) });
  const listed = await client.call("listTokens", { signal });
  matchWhole(t, listed, [
    { id: "aa", status: "valid", usesLeft: null },
    { id: "bb", status: "used_up", usesLeft: 0 },
    { id: "cc", status: "expired" },
  ]);
  t.notMatch(JSON.stringify(listed), /0{64}/);
  await client.call("revokeToken", { params: { id: "aa" }, signal });
  t.notOk(state.get().tokens.has("aa"));
  await t.rejects(client.call("revokeToken", { params: { id: "aa" }, signal }), {
    code: "not_found",
  });
});

t.test("a request without a token gets 401, even for an unknown route", async (t) => {
  const { client, socketPath } = await startApi(t, { bearer: "id.secret" });
  await t.rejects(client.call("status", { signal }), { code: "unauthorized" });
  const transport = socketTransport(socketPath);
  const onSent = () => undefined;
  t.match(
    await transport.send({ method: "GET", path: "/v1/nope", body: undefined, signal, onSent }),
    { status: 401 },
  );
});

t.test("the client reports a missing parameter and an unreachable socket", async (t) => {
  const client = createApiClient(socketTransport("/tmp/skein-no-such.sock"));
  await t.rejects(client.call("getService", { signal }), {
    code: "invalid",
    message: /needs params\.namespace/,
  });
  await t.rejects(client.call("status", { signal }), { code: "unreachable" });
});

t.test("a watch streams every change until it is aborted", async (t) => {
  const { client } = await startApi(t);
  const controller = new AbortController();
  const seen: number[] = [];
  const watch = client.stream("watchServices", { signal: controller.signal });
  try {
    for await (const services of watch) {
      seen.push(services.length);
      if (services.length === 1) controller.abort();
      else {
        const body = { services: [serviceSpec()], dryRun: false };
        await client.call("applyServices", { body, signal });
      }
    }
  } catch (error) {
    if (!controller.signal.aborted) throw error;
  }
  t.strictSame(seen, [0, 1]);
});

/** Starts a server that sends an empty service list, then passes the response to `andThen`. */
async function startWatched(t: Test, andThen: (response: ServerResponse) => void) {
  const directory = mkdtempSync(join(tmpdir(), "skein-api-"));
  const socketPath = join(directory, "api.sock");
  const server = createServer((_, response) => response.write("[]\n", () => andThen(response)));
  server.listen(socketPath);
  await once(server, "listening");
  t.teardown(() => {
    server.close();
    rmSync(directory, { recursive: true });
  });
  return { client: createApiClient(socketTransport(socketPath)), socketPath };
}

t.test("onSent is called before the response is complete", async (t) => {
  const left = Promise.withResolvers<void>();
  const { socketPath } = await startWatched(t, (response) => {
    void left.promise.then(() => response.end());
  });
  const request = { method: "GET", path: "/", body: undefined, signal, onSent: left.resolve };
  const { lines } = await socketTransport(socketPath).send(request);
  t.strictSame(await Array.fromAsync(lines), ["[]"]);
});

t.test("a watch that is aborted while waiting rejects with the abort reason", async (t) => {
  const closed = Promise.withResolvers<void>();
  const { client } = await startWatched(t, (response) => response.on("close", closed.resolve));
  const controller = new AbortController();
  const watch = client
    .stream("watchServices", { signal: controller.signal })
    [Symbol.asyncIterator]();
  matchWhole(t, await watch.next(), { value: [] });
  const next = watch.next();
  controller.abort(new Error("Seen enough."));
  await t.rejects(next, { message: "Seen enough." });
  await closed.promise;
});

t.test("aborting a watch between two documents raises no uncaught error", async (t) => {
  const closed = Promise.withResolvers<void>();
  const { client } = await startWatched(t, (response) => response.on("close", closed.resolve));
  const controller = new AbortController();
  for await (const view of client.stream("watchServices", { signal: controller.signal })) {
    t.strictSame(view, []);
    controller.abort();
    break;
  }
  await closed.promise;
});

t.test("a watch whose connection breaks fails as unreachable", async (t) => {
  const { client } = await startWatched(t, (response) => response.destroy());
  const views: unknown[] = [];
  const watch = async () => {
    for await (const view of client.stream("watchServices", { signal })) views.push(view);
  };
  await t.rejects(watch(), { code: "unreachable", message: /Lost the connection/ });
  t.strictSame(views, [[]], "earlier documents are yielded first");
});

t.test(
  "a global service's desired count includes only nodes that meet its constraints",
  async (t) => {
    const { client } = await startApi(t);
    const mode = { kind: "global" } as const;
    const constraints = [{ key: "node.hostname", operator: "!=", value: "n1" }] as const;
    const pinned = serviceSpec({
      name: "pinned",
      mode,
      placement: { constraints: [...constraints] },
    });
    const body = { services: [serviceSpec({ mode }), pinned], dryRun: false };
    await client.call("applyServices", { body, signal });
    const views = await client.call("listServices", { signal });
    matchWhole(t, views, [
      { name: "pinned", desired: 0 },
      { name: "web", desired: 1 },
    ]);
  },
);

t.test("logs selects by namespace, service or task, and defaults to all", async (t) => {
  const { client, state } = await startApi(t);
  const services = [
    serviceSpec(),
    serviceSpec({ name: "agent", mode: { kind: "global" } }),
    serviceSpec({ namespace: "test" }),
  ];
  await client.call("applyServices", { body: { services, dryRun: false }, signal });
  const tasks = [
    task({ id: taskId("t1") }),
    task({ id: taskId("t2"), slot: 2, nodeId: nodeId("n2") }),
    task({ id: taskId("a1"), service: serviceKey("shop", "agent"), nodeId: nodeId("n2") }),
    task({ id: taskId("x1"), service: serviceKey("test", "web") }),
  ];
  state.set({ ...state.get(), tasks: new Map(tasks.map((each) => [each.id, each])) });
  const printed = async (query: { readonly object?: string; readonly namespace?: string }) => {
    const names: string[] = [];
    const options = { follow: "false", object: "", ...query } as const;
    const lines = client.stream("logs", { query: options, signal });
    for await (const line of lines) names.push(line.task);
    return names;
  };
  t.strictSame(await printed({}), ["t1", "t2", "a1", "x1"]);
  t.strictSame(await printed({ namespace: "shop" }), ["t1", "t2", "a1"]);
  t.strictSame(await printed({ object: "shop/web,test/web" }), ["t1", "t2", "x1"]);
  t.strictSame(await printed({ object: "shop/web/2,shop/agent/n2" }), ["t2", "a1"]);
  t.strictSame(await printed({ object: "shop/web/t1" }), ["t1"], "by its id");
  const refused = { code: "not_found" };
  await t.rejects(printed({ object: "shop/nope" }), { ...refused, message: /Service shop\/nope/ });
  await t.rejects(printed({ object: "shop/web/9" }), { ...refused, message: /Task shop\/web\.9/ });
});

t.test("events can be filtered by object, reason, type and time, and followed", async (t) => {
  const { client } = await startApi(t);
  const query = {
    object: "web.1, node/n1",
    reason: "Unhealthy",
    type: "Warning",
    since: "2026-01-31T14:05:00+01:00",
    limit: 5,
  } as const;
  const { events, unreachable } = await client.call("listEvents", { query, signal });
  t.strictSame(events, someEvents.events);
  t.strictSame(JSON.parse(unreachable[0] ?? ""), {
    objects: ["web.1", "node/n1"],
    reasons: ["Unhealthy"],
    types: ["Warning"],
    sinceMs: Date.parse("2026-01-31T13:05:00Z"),
    limit: 5,
  });
  const batches: EventsView[] = [];
  const all = { object: "", reason: "", limit: 1_000 };
  for await (const each of client.stream("watchEvents", { query: all, signal })) batches.push(each);
  t.strictSame(batches, [someEvents, { ...someEvents, unreachable: ["n2"] }]);
  for (const wrong of [{ since: "yesterday" }, { limit: 20_000 }, { type: "Bad" as "Normal" }]) {
    const requested = client.call("listEvents", { query: { ...all, ...wrong }, signal });
    await t.rejects(requested, { code: "invalid" });
  }
});

t.test("a node can be labelled, drained and resumed", async (t) => {
  const { client, state } = await startApi(t);
  const params = { node: "n2" };
  const labels = { disk: "ssd" };
  t.match(await client.call("labelNode", { params, body: { labels }, signal }), { labels });
  const drain = { eligibility: "drain" } as const;
  t.match(await client.call("setEligibility", { params, body: drain, signal }), drain);
  const { index } = state.get();
  await client.call("setEligibility", { params, body: drain, signal });
  t.equal(state.get().index, index, "a repeated drain commits nothing");
  matchWhole(t, await client.call("status", { signal }), { nodes: { draining: ["n2"] } });
  const active = { eligibility: "active" } as const;
  await client.call("setEligibility", { params, body: active, signal });
  t.match(await client.call("getNode", { params, signal }), {
    name: "n2",
    eligibility: "active",
    labels,
    status: "unknown",
    disk: null,
    lastSeenAt: null,
  });
});

t.test("an unknown node and invalid labels are rejected", async (t) => {
  const { client } = await startApi(t);
  await t.rejects(client.call("getNode", { params: { node: "n9" }, signal }), {
    code: "not_found",
    message: /skein node ls/,
  });
  for (const labels of [{ "no space": "x" }, { "": "x" }, { long: "x".repeat(256) }]) {
    const request = { params: { node: "n1" }, body: { labels }, signal };
    await t.rejects(client.call("labelNode", request), { code: "invalid" }, JSON.stringify(labels));
  }
});

t.test("force-removing a node lists the volumes that stay on it", async (t) => {
  const { client, state } = await startApi(t);
  const data = { kind: "volume", source: "shop_data", target: "/data", readOnly: false } as const;
  const db = serviceSpec({ name: "db", template: template({ mounts: [data] }) });
  await client.call("applyServices", { body: { services: [db], dryRun: false }, signal });
  const before = withVolumeData(state.get(), "shop_data", 1, "n2");
  const remove = async (output: Session["output"], force: boolean) => {
    state.set(before);
    let text = "";
    const print = (more: string) => {
      text += more;
    };
    await removeNodes(quietSession(client, { output, print }), ["n2"], { force });
    return text;
  };
  await t.rejects(remove("table", false), { code: "conflict", message: /shop_data \(shop\/db\)/ });
  t.equal(state.get(), before);
  t.match(await remove("table", true), /^removed n2\n.*shop_data stays behind on n2: shop\/db /);
  t.strictSame(JSON.parse(await remove("json", true)), {
    removed: "n2",
    volumes: [{ volume: "shop_data", services: ["shop/db"] }],
    storage: [{ name: "shop_data", kind: "volume", services: ["shop/db"] }],
  });
});

t.test("status lists services with missing replicas", async (t) => {
  const { client } = await startApi(t);
  await client.call("applyServices", {
    body: { services: [serviceSpec()], dryRun: false },
    signal,
  });
  matchWhole(t, (await client.call("status", { signal })).unsettled, [
    { service: "shop/web", running: 0, desired: 3, reasons: [] },
  ]);
});
t.test("why and plan reflect the scheduler; history and rollback reflect revisions", async (t) => {
  const { client } = await startApi(t);
  const params = { namespace: "shop", name: "web" };
  const large = { ...serviceSpec().template, reservations: { cpuMillis: 1_500 } };
  const put = (image: string) =>
    client.call("applyServices", {
      body: { services: [serviceSpec({ template: { ...large, image } })], dryRun: false },
      signal,
    });
  await put("web:1");
  await put("web:2");
  const why = await client.call("why", { params, signal });
  matchWhole(t, why.nodes, [
    {
      node: "n1",
      fits: true,
      message: "0 of this service, 0 tasks in total, 2 CPUs and 1 GiB unreserved",
    },
    { node: "n2", fits: false, message: "the node has not been seen yet" },
  ]);
  matchWhole(t, why.pending, [
    { slot: 2, wouldHelp: "freeing 1 CPU on n1, or adding a node that fits" },
    { slot: 3 },
  ]);
  const plan = await client.call("whatIf", {
    body: {
      services: [],
      kill: [],
      scale: [{ ...params, replicas: 2 }],
      addNodes: [{ cpuMillis: 4_000, memoryBytes: 2 ** 33 }],
    },
    signal,
  });
  matchWhole(t, plan, {
    changes: [{ action: "update", details: ["replicas 3 -> 2"] }],
    services: [{ before: 0, after: 2, moves: [{ to: "new-1" }, { to: "n1" }] }],
    pending: [],
    isComplete: true,
  });
  const killed = { services: [], scale: [], addNodes: [], kill: ["nobody"] };
  await t.rejects(client.call("whatIf", { body: killed, signal }), { code: "not_found" });

  const history = () => client.call("serviceHistory", { params, signal });
  matchWhole(t, await history(), [
    { revision: 2, status: "current", image: "web:2", changes: ["image web:1 -> web:2"] },
    { revision: 1, status: "kept", image: "web:1" },
  ]);
  const back = await client.call("rollBackService", { params, body: {}, signal });
  matchWhole(t, back.changes, [{ action: "update", details: ["image web:2 -> web:1"] }]);
  t.match((await history())[0], { revision: 3, by: "rollback", image: "web:1" });
  await t.rejects(client.call("rollBackService", { params, body: { revision: 1 }, signal }), {
    code: "conflict",
  });
  await t.rejects(client.call("rollBackService", { params, body: { revision: 99 }, signal }), {
    code: "not_found",
  });
});

t.test("an image is pinned to its digest when it is accepted", async (t) => {
  const { client } = await startApi(t);
  const put = async (image: string, dryRun = false) => {
    const services = [serviceSpec({ template: template({ image }) })];
    return await client.call("applyServices", { body: { services, dryRun }, signal });
  };
  const params = { namespace: "shop", name: "web" };
  const image = async () => (await client.call("getService", { params, signal })).image;

  requested.length = 0;
  await put("hub/web:1");
  const first = digest;
  t.equal(await image(), `hub/web:1@${first}`);
  digest = `sha256:${"b".repeat(64)}`;
  matchWhole(
    t,
    await put("hub/web:1"),
    { changes: [{ action: "none" }] },
    "a moved tag changes nothing",
  );
  t.equal(await image(), `hub/web:1@${first}`);
  await put("hub/web:2");
  t.equal(await image(), `hub/web:2@${digest}`);
  await put("local/web:3");
  t.equal(await image(), "local/web:3", "an unknown digest leaves the image unpinned");
  await put("local/web:3");
  t.strictSame(requested, ["hub/web:1", "hub/web:2", "local/web:3"], "none is pinned twice");
  await put(`hub/web:1@${first}`);
  t.equal(await image(), `hub/web:1@${first}`, "a pinned image is unchanged");

  const alone = template({ image: "hub/web:2" });
  const others = [{ ...alone, name: "log", role: "companion", image: "hub/log:1" } as const];
  const pod = serviceSpec({ template: { ...alone, pod: { main: "web", others } } });
  await client.call("applyServices", { body: { services: [pod], dryRun: false }, signal });
  const { spec } = await client.call("getService", { params, signal });
  t.equal(
    spec.template.pod?.others[0]?.image,
    `hub/log:1@${digest}`,
    "sidecar images are pinned too",
  );
});

t.test("promotion keeps the source's digest instead of resolving the tag again", async (t) => {
  const { client, state } = await startApi(t);
  const mounts = [
    { kind: "volume", source: "shop_data", target: "/data", readOnly: false } as const,
  ];
  const staged = serviceSpec({
    template: template({ image: "hub/web:1", environment: { DATABASE: "staging" }, mounts }),
  });
  await client.call("applyServices", { body: { services: [staged], dryRun: false }, signal });
  const params = { namespace: "shop", name: "web" };
  const pinned = (await client.call("getService", { params, signal })).image;
  digest = `sha256:${"c".repeat(64)}`;
  const to = { params: { namespace: "prod", name: "web" }, signal };
  const promote = (body: object) =>
    client.call("promoteService", {
      params,
      body: { to: "prod", isWhole: false, dryRun: false, ...body },
      signal,
    });

  const before = state.get();
  const shown = await promote({ dryRun: true });
  matchWhole(t, shown, { changes: [{ namespace: "prod", action: "create" }], isPinned: true });
  t.equal(state.get(), before, "a dry run changes nothing");

  await promote({ version: shown.version });
  const created = await client.call("getService", to);
  t.equal(created.image, pinned);
  matchWhole(t, created.spec.template, {
    environment: { DATABASE: "staging" },
    mounts: [{ source: "prod_data" }],
  });
  matchWhole(t, await promote({}), { changes: [{ action: "none" }] });

  // Production is given an environment, replicas and a host name of its own.
  const own = {
    ...created.spec,
    mode: { kind: "replicated", replicas: 7 } as const,
    ingress: [{ host: "shop.example.com", path: "/", port: 80 }],
    template: { ...created.spec.template, environment: { DATABASE: "prod" } },
  };
  await client.call("applyServices", { body: { services: [own], dryRun: false }, signal });
  const next = { ...staged, template: { ...staged.template, image: "hub/web:2" } };
  await client.call("applyServices", { body: { services: [next], dryRun: false }, signal });
  matchWhole(t, await promote({}), { changes: [{ action: "update", details: [/^image /] }] });
  const updated = await client.call("getService", to);
  t.equal(updated.image, (await client.call("getService", { params, signal })).image);
  matchWhole(t, updated.spec, {
    mode: { replicas: 7 },
    ingress: [{ host: "shop.example.com" }],
    template: { environment: { DATABASE: "prod" } },
  });
  await promote({ isWhole: true });
  matchWhole(t, (await client.call("getService", to)).spec, {
    mode: { replicas: 7 },
    ingress: [{ host: "shop.example.com" }],
    template: { environment: { DATABASE: "staging" } },
  });

  await t.rejects(promote({ version: 1 }), { code: "conflict", message: /has changed since/ });
  await t.rejects(promote({ to: "shop" }), { code: "invalid" });
});

t.test("a change with a stale expected version fails with a conflict", async (t) => {
  const { client, state } = await startApi(t);
  const params = { namespace: "shop", name: "web" };
  const submit = (image: string, more = {}) => {
    const services = [serviceSpec({ template: template({ image }) })];
    return client.call("applyServices", { body: { services, dryRun: false, ...more }, signal });
  };
  const { index: version } = await submit("web:1", { versions: {} });
  const { index: newer } = await submit("web:2", { versions: { "shop/web": version } });
  const versions = { "shop/web": version };
  const { services } = state.get();
  const replacing = { services: [serviceSpec({ name: "site" })], remove: [params], dryRun: false };
  const stale = [
    () => submit("web:3", { versions }),
    () => client.call("applyServices", { body: { ...replacing, versions }, signal }),
    () => client.call("scaleService", { params, body: { replicas: 9, version }, signal }),
    () => client.call("rollBackService", { params, body: { version }, signal }),
    () => client.call("steerService", { params, body: { action: "stop", version }, signal }),
    () => client.call("steerRollout", { params, body: { action: "pause", version }, signal }),
    () => client.call("removeService", { params, query: { queue: "true", version }, signal }),
    () => client.call("removeServices", { body: { services: [params], versions }, signal }),
  ];
  for (const change of stale) {
    await t.rejects(change, {
      code: "conflict",
      message: /meantime.* Changes: image web:1 -> web:2\./,
    });
  }
  t.equal(state.get().services, services, "nothing has changed");
  const both = [4, 5].map((replicas) =>
    client.call("scaleService", { params, body: { replicas, version: newer }, signal }),
  );
  const outcomes = (await Promise.allSettled(both)).map(({ status }) => status);
  t.strictSame(outcomes.sort(), ["fulfilled", "rejected"], "one of two concurrent changes wins");
});
