import { pack, unpack } from "msgpackr";
import t from "tap";
import { nodeId, seededRandom, serviceKey, taskId } from "../../../src/lib/index.ts";
import {
  decodeCommand,
  decodeEntry,
  encodeCommand,
} from "../../../src/model/state/fsm/command-codec.ts";
import {
  ClusterStore,
  type Command,
  decodeReport,
  encodeReport,
  type NodeReport,
} from "../../../src/model/state/index.ts";
import { bootstrap, serviceSpec, task, template } from "../../builders.ts";
import { uncoded } from "../reasons/uncoded.ts";
import { taskStatus } from "./reports.ts";
import { put } from "./states.ts";

const commands: readonly Command[] = [
  { ...bootstrap, maxVoters: 3 },
  { kind: "set_max_voters", maxVoters: 7 },
  { kind: "put_services", specs: [serviceSpec()], nowMs: 5 },
  {
    kind: "update_tasks",
    basedOn: { "shop/web": 3 },
    create: [task({ replaces: taskId("t0") })],
    stop: [],
    forget: [],
    rollouts: [],
  },
  {
    kind: "update_tasks",
    basedOn: {},
    create: [],
    stop: [],
    forget: [],
    rollouts: [],
    runs: [
      {
        service: serviceKey("shop", "web"),
        change: {
          kind: "start",
          run: {
            number: 1,
            trigger: "schedule",
            dueAtMs: 60_000,
            revision: 1,
            startedAtMs: 60_100,
            state: "active",
            message: "",
          },
        },
      },
      {
        service: serviceKey("shop", "web"),
        change: { kind: "end", number: 1, state: "failed", atMs: 70_000, message: "exit code 1" },
      },
      {
        service: serviceKey("shop", "web"),
        change: {
          ...{ kind: "end", number: 2, state: "succeeded", atMs: 70_000, message: "" },
          counts: { succeeded: 3, failed: 1 },
        },
      },
    ],
    results: [
      {
        id: taskId("t1"),
        result: { outcome: "failed", exitCode: 1, message: "exited", atMs: 70_000 },
      },
    ],
  },
  { kind: "steer_rollout", service: serviceKey("shop", "web"), action: "resume", nowMs: 9 },
  {
    kind: "update_tasks",
    basedOn: {},
    create: [],
    stop: [],
    forget: [],
    rollouts: [
      { service: serviceKey("shop", "web"), state: "paused", cause: "canary" },
      { service: serviceKey("shop", "api"), state: "normal", promoted: 4 },
      { service: serviceKey("shop", "db"), state: "normal", forgivenRestarts: { t1: 3 } },
    ],
    traffic: [{ service: serviceKey("shop", "web"), revision: 3, atMs: 8 }],
  },
  { kind: "trigger_job", service: serviceKey("shop", "web"), nowMs: 80_000 },
  { kind: "set_quota", namespace: "shop", quota: { cpuMillis: 4_000, tasks: 20 } },
  { kind: "remove_namespace", namespace: "old", expected: { "old/web": [3] } },
  {
    kind: "scale_service",
    service: serviceKey("shop", "web"),
    replicas: 3,
    nowMs: 85_000,
    expected: { "shop/web": [0, 4] },
  },
  {
    kind: "suspend_schedule",
    service: serviceKey("shop", "web"),
    isSuspended: true,
    nowMs: 90_000,
  },
  { kind: "set_eligibility", nodeId: nodeId("n1"), eligibility: "drain" },
  { kind: "label_node", nodeId: nodeId("n1"), labels: { disk: "ssd", zone: null } },
  { kind: "raise_rules", rules: 2 },
];

t.test("commands round-trip through the codec", async (t) => {
  for (const command of commands) t.strictSame(decodeCommand(encodeCommand(command)), command);
});

t.test("decoding corrupt bytes never throws", async (t) => {
  const random = seededRandom(7);
  const bytes = encodeCommand(commands[2] as Command);
  let crashes = 0;
  for (let round = 0; round < 2_000; round += 1) {
    const damaged = Buffer.from(bytes.subarray(0, Math.ceil(random.next() * bytes.length)));
    damaged[Math.floor(random.next() * damaged.length)] = Math.floor(random.next() * 256);
    try {
      decodeCommand(damaged);
    } catch {
      crashes += 1;
    }
  }
  t.equal(crashes, 0);
});

t.test("a snapshot restores the same state", async (t) => {
  const store = new ClusterStore();
  commands.forEach((command, i) => {
    store.apply({ index: i + 1, data: encodeCommand(command) });
  });
  store.apply({ index: commands.length + 1, data: new Uint8Array([1, 2, 3]) });
  const other = new ClusterStore();
  other.restore(store.snapshot(), commands.length + 1);
  t.strictSame(other.state.get(), store.state.get());
  t.equal(other.state.get().tasks.size, 1);
  t.equal(other.state.get().maxVoters, 7);
});

const report: NodeReport = {
  nodeId: nodeId("n1"),
  skeinVersion: "0.1.0",
  runtime: "memory",
  runtimeVersion: "",
  platform: { os: "linux", arch: "amd64" },
  capacity: { cpuMillis: 1, memoryBytes: 1 },
  usage: { cpuMillis: 1, memoryBytes: 1, diskBytes: 1, diskCapacityBytes: 2 },
  httpPort: 80,
  routesIndex: 0,
  appliedIndex: 0,
  feeder: nodeId("n2"),
  tasks: [],
};

t.test("a report is rejected unless it comes from its owner", async (t) => {
  const bytes = encodeReport(report);
  t.strictSame(decodeReport(bytes, "n1"), report);
  t.equal(decodeReport(bytes, "n2"), undefined);
});

t.test("decodeReport reuses unchanged tasks and validates everything else", async (t) => {
  const before = { ...report, tasks: [taskStatus()] };
  const after = (change: Partial<NodeReport>) =>
    decodeReport(encodeReport({ ...before, ...change }), "n1", before);
  t.strictSame(after({ routesIndex: 77 }), { ...before, routesIndex: 77 });
  t.equal(after({ routesIndex: 77 })?.tasks, before.tasks);
  const tasks = [taskStatus({ restarts: 7 })];
  t.strictSame(after({ tasks })?.tasks, tasks);
  t.equal(after({ tasks: [taskStatus({ restarts: -1 })] }), undefined);
  const more = [taskStatus({ taskId: taskId("added") }), ...before.tasks];
  t.strictSame(after({ tasks: more })?.tasks, more);
  t.equal(after({ tasks: more })?.tasks[1], before.tasks[0]);
  t.equal(after({ httpPort: -1 }), undefined);
});

t.test("unknown fields in a newer daemon's report are ignored", async (t) => {
  const newer = {
    ...report,
    runtime: "firecracker",
    usage: { ...report.usage, gpuMillis: 5 },
    gpus: [{ name: "a" }],
  };
  const read = decodeReport(encodeReport(newer as NodeReport), "n1");
  t.strictSame(read, { ...report, runtime: "firecracker" });
});

t.test("an entry has a time and a token only if they are given", async (t) => {
  const command = { kind: "raise_rules", rules: 2 } as const;
  const authority = { tokenId: "a1", nowMs: 6 };
  t.strictSame(unpack(encodeCommand(command)), command);
  t.strictSame(decodeEntry(encodeCommand(command, 5, authority)), { command, atMs: 5, authority });
  t.strictSame(
    decodeEntry(encodeCommand(command, -1, authority)),
    { command, atMs: undefined, authority },
    "an invalid time does not drop the token",
  );
});

t.test("an undefined key decodes as absent, at any depth", async (t) => {
  const written = put({ template: template({ user: undefined }) });
  t.strictSame(decodeCommand(encodeCommand(written)), put());
});

t.test("commands and reports are encoded as plain MessagePack maps", async (t) => {
  const map16 = 0xde;
  t.strictSame([encodeCommand(put())[0], encodeReport(report)[0]], [map16, map16]);
});

t.test("a service key needs exactly two non-empty parts", async (t) => {
  const isRead = (service: string) =>
    decodeCommand(pack({ kind: "trigger_job", service, nowMs: 1 })) !== undefined;
  t.strictSame(["shop/web", "web", "/web", "shop/", "a/b/c"].filter(isRead), ["shop/web"]);
});

t.test("a report with every field round-trips", async (t) => {
  const container = {
    name: "init",
    role: "init",
    state: "failed",
    health: "none",
    containerId: "c1",
    exitCode: 1,
  } as const;
  const full: Required<NodeReport> = {
    onsets: [{ key: "t1", sinceMs: 5, endsBefore: 2 }],
    keys: { version: 7, held: [0, 1] },
    stalePeers: [nodeId("n2")],
    dataChecks: [{ taskId: taskId("t1"), revision: 2, refusal: "The files are older" }],
    vrrp: { isHolder: true, peers: ["192.0.2.2"] },
    replication: { freeBytes: 1, pools: [{ group: "g", sizeBytes: 2, usedBytes: 1 }] },
    ...report,
    isUpgrading: true,
    proxyPid: 4711,
    oldProxies: [{ pid: 41, replacedAtMs: 1_000, connections: 2 }],
    httpsPort: 443,
    issuer: "local",
    settings: { trustedProxy: "192.0.2.10" },
    volumes: [{ name: "files", isThere: true }],
    equipment: {
      drivers: ["cdi"],
      devices: ["a.test/b=0"],
      resources: [{ kind: "ssd", count: 2 }],
    },
    usage: { cpuMillis: 0, memoryBytes: 1, diskBytes: 2, diskCapacityBytes: 3 },
    feeder: nodeId("n2"),
    awaited: [taskId("t2")],
    rules: 2,
    logIndex: 7,
    isDialOutOnly: true,
    kernel: "6.12",
    cannotWrite: true,
    lacksPodFilter: true,
    lacksMemoryLimits: true,
    isEngineSilent: true,
    digest: { index: 7, value: 2 ** 53 - 1 },
    images: [{ image: "web:2", isThere: false, failures: 1, ...uncoded("denied") }],
    tasks: [
      taskStatus({
        containerId: "c2",
        containers: [container],
        exitCode: 1,
        interruptions: 1,
        startFailures: 2,
        retryAtMs: 9,
        holdsVolumes: true,
        endpoints: [{ target: 80, address: "10.0.0.1", port: 65_535 }],
        hostPorts: [{ target: 80, hostPort: 0, protocol: "tcp" }],
      }),
    ],
    eventsHead: 3,
    sshPorts: [2200],
    portAddresses: { "10.0.0.5": true, "fd00::5": false },
    portProblems: [{ port: 80, ...uncoded("taken") }],
    warnings: [uncoded("The disk is full.")],
    pending: [{ service: serviceKey("shop", "web"), reasons: [uncoded("no room")] }],
  };
  t.strictSame(decodeReport(encodeReport(full), "n1"), full);
});

t.test("a truncated or out-of-range report is rejected", async (t) => {
  t.equal(decodeReport(encodeReport(report).subarray(0, 20), "n1"), undefined);
  for (const wrong of [
    { httpPort: -1 },
    { httpPort: 65_536 },
    { warnings: [uncoded("w".repeat(501))] },
    { warnings: Array.from({ length: 21 }, () => uncoded("w")) },
  ]) {
    t.equal(decodeReport(encodeReport({ ...report, ...wrong }), "n1"), undefined);
  }
});
