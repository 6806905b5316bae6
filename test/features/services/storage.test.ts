import { join } from "node:path";
import t, { type Test } from "tap";
import type { ApiClient } from "../../../src/api/client/client.ts";
import {
  exportStorageRecords,
  restoreStorageRecords,
} from "../../../src/automation/cluster-backup/storage-backup.ts";
import { backup, restore } from "../../../src/cli/commands/cluster/backup.ts";
import { controlServices, scale } from "../../../src/cli/commands/deploy/lifecycle.ts";
import { warnOfSharedFolders } from "../../../src/cli/project/shared-folders.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import { checkWriters } from "../../../src/client/deploy/check-writers.ts";
import { planSyncMounts, withSyncMounts } from "../../../src/client/deploy/file-sync/sync-plan.ts";
import { parseManifest } from "../../../src/compose/parse-manifest.ts";
import {
  collectDeployedStorageNotices,
  collectStorageNotices,
} from "../../../src/features/services/storage-notices.ts";
import { assert, Cell, nodeId, serviceKey } from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import { type Command, serviceKeyOf } from "../../../src/model/state/index.ts";
import { withTaskPerCopy } from "../../../src/model/state/volumes/step-copies.ts";
import { serviceView } from "../../cli/views.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { matchWhole } from "../../match-whole.ts";
import { FakeCluster } from "../../scheduler/fake-cluster.ts";
import { AlertHarness } from "../alerts/alert-harness.ts";
import { writeFiles } from "../file-sync/files.ts";
import { createDeployGate } from "./deploy-gate.ts";

const volumes = {
  data: {},
  other: {},
  fixed: { name: "fixed" },
  slot: { name: "data-{{.Task.Slot}}" },
  nfs: { driver_opts: { type: "nfs", o: "addr=nas.test", device: ":/data" } },
};
const using = (source: string, more: object = {}) => ({
  image: "db:1",
  volumes: [`${source}:/data`],
  ...more,
});
const three = { deploy: { replicas: 3 } };
const onePerNode = { deploy: { replicas: 3, placement: { max_replicas_per_node: 1 } } };
const on = (node: string) => ({ "x-machines": [node] });

function setUp(t: Test, nodes = ["a", "b", "c"]) {
  const world = new FakeCluster(nodes);
  world.state = { ...world.state, storage: new Map() };
  const home = shortDirectory(t);
  const project = writeFiles(join(home, "shop"), { "state.json": "{}", "site/logo.png": "x" });
  const compile = (services: object, projectName = "shop") => {
    const files = {
      files: [{ name: "c.yaml", text: JSON.stringify({ services, volumes }) }],
      environment: {},
      projectName,
    };
    const parsed = parseManifest(files);
    assert(parsed.kind === "valid", JSON.stringify(parsed));
    const syncMounts = planSyncMounts(
      parsed.manifest,
      { project, home },
      { mounts: [], volumes: [] },
    );
    const synced = parsed.manifest.services.map((spec) => withSyncMounts(spec, syncMounts));
    return { files, specs: [...withTaskPerCopy(world.state, synced)] };
  };
  const put = (specs: readonly ServiceSpec[]) => {
    world.submit({ kind: "put_services", specs, nowMs: world.now });
    world.run(10_000);
  };
  const specs = () => [...world.state.services.values()].map(({ spec }) => spec);
  const state = new Cell(world.state);
  const submit = async (command: Command) => {
    world.submit(command);
    state.set(world.state);
    return { kind: "accepted", index: world.state.index } as const;
  };
  const routes: Record<string, (request: never) => unknown> = {
    status: () => ({ clusterId: "c1", version: "0.6.0" }),
    backup: () => ({
      isConfirmed: true,
      services: specs(),
      quotas: {},
      storage: exportStorageRecords(world.state),
    }),
    restoreStorage: (request) =>
      restoreStorageRecords(request, { state, submit, clock: systemClock }),
    listServices: ({ query }: { query: { namespace?: string } }) =>
      specs()
        .filter(({ namespace }) => namespace === (query.namespace ?? namespace))
        .map((spec) =>
          serviceView({ namespace: spec.namespace, name: spec.name, spec, desired: 1 }),
        ),
    scaleService: ({ params, body }: { params: { name: string }; body: { replicas: number } }) =>
      submit({
        kind: "scale_service",
        service: serviceKey("shop", params.name),
        ...body,
        nowMs: world.now,
      }),
    storageWarnings: ({ params, query }: { params: { namespace: string }; query: object }) =>
      collectDeployedStorageNotices(world, { ...params, ...query }),
    applyServices: ({ body }: { body: { services: ServiceSpec[]; dryRun: boolean } }) => {
      if (!body.dryRun) put(body.services);
      return { changes: [] };
    },
  };
  const notes: string[] = [];
  const call = async (route: string, request: never) => routes[route]?.(request) ?? [];
  const session: Session = {
    client: { call } as unknown as ApiClient,
    output: "json",
    environment: { XDG_STATE_HOME: join(home, "state") },
    workingDirectory: project,
    namespace: undefined,
    print: () => undefined,
    note: (text) => notes.push(text),
    setExitCode: () => undefined,
    now: () => 0,
    signal: new AbortController().signal,
  };
  return {
    world,
    session,
    notes,
    compile,
    routes,
    recordAnonymous: (more: { isDetached?: true } = {}) =>
      world.submit({
        kind: "adopt_storage",
        name: "shop/db",
        namespace: "shop",
        nodeId: nodeId("a"),
        imageVolumes: [{ name: "f00", container: "", target: "/data", ...more }],
      }),
    up: (services: object) => put(compile(services).specs),
    down: () => world.submit({ kind: "remove_services", services: specs().map(serviceKeyOf) }),
    notices: (services: object) => collectStorageNotices(world, compile(services).specs, {}),
  };
}

t.test("split storage gets a warning, and intentionally separate storage does not", async (t) => {
  const { notices } = setUp(t);
  const host = { image: "db:1", network_mode: "host" };
  const cases: readonly (readonly [object, ...RegExp[]])[] = [
    [{ a: using("data"), b: using("data", three) }],
    [
      { a: using("data"), b: using("data", onePerNode) },
      /^volume shop_data is split: replicas of shop\/b/,
    ],
    [{ a: using("/srv/x", { deploy: { mode: "global" } }) }, /^\/srv\/x is split/],
    [{ a: using("./state.json", onePerNode) }, /^\.\/state.json is split.*:ro/],
    [
      { a: using("/srv", on("a")), b: using("/srv/x", on("b")) },
      /^\/srv\/x is split: shop\/a \(a\) and shop\/b \(b\)/,
    ],
    [{ a: using("/run/db", on("a")), b: using("/var/run/db", on("b")) }, /^\/run\/db is split/],
    [{ a: { ...host, ...on("a") }, b: { ...host, ...on("b") } }, /^the host's net namespace/],
    [{ a: using("data"), b: using("data", on("b")) }],
    [{ a: using("data", { ...three, ...on("a") }) }],
    [{ a: using("/srv/x", three), b: using("./uploads", three) }],
    [{ a: using("slot", three), b: using("nfs", three), c: using("/etc/localtime", three) }],
    [{ a: { image: "db:1", volumes: ["/srv/x:/x:ro"], ...three } }],
  ];
  for (const [services, ...expected] of cases) matchWhole(t, notices(services), expected);
});

const step = { pre_start: [{ command: "chown 1000 /data" }] };

t.test("a step that can prepare only one of several copies gets a warning", async (t) => {
  const { notices } = setUp(t);
  const once = { "x-pre_deploy": { command: "chown 1000 /data" } };
  const unprepared =
    /^a-pre-deploy prepares only one copy of .*, but the replicas of shop\/a have several.*init container/;
  const cases: readonly (readonly [object, ...RegExp[]])[] = [
    [using("data", { ...step, ...three })],
    [using("/srv/x", { ...step, ...three })],
    [using("nfs", { ...step, ...onePerNode })],
    [using("slot", step)],
    [using("slot", { ...step, ...three, ...on("a") })],
    [using("data", { ...step, ...onePerNode }), /is split/],
    [using("data", { ...step, deploy: { mode: "global" } }), /is split/],
    [using("slot", { ...once, ...three, ...on("a") }), unprepared],
    [using("data", { ...once, ...onePerNode }), /is split/, unprepared],
    [using("data", { ...once, deploy: { mode: "global" } }), /is split/, unprepared],
  ];
  for (const [a, ...expected] of cases) matchWhole(t, notices({ a }), expected);
});

function nodesOf(world: FakeCluster, name: string): readonly string[] {
  return world
    .running(serviceKey("shop", name))
    .map(({ nodeId }) => nodeId)
    .sort();
}

t.test("replicas run on one node if they share a volume that is written", async (t) => {
  const reader = { image: "db:1", volumes: ["data:/data:ro"], ...three };
  const hostPort = { ports: [{ target: 80, published: 80, mode: "host" }] };
  const cases: Record<string, readonly [object, number]> = {
    "a named volume": [{ a: using("data", three) }, 1],
    "one that another service writes": [{ a: reader, b: using("data") }, 1],
    "a host path": [{ a: using("/srv/x", three) }, 1],
    "a synced folder of data": [{ a: using("./uploads", three) }, 1],
    "a synced folder that has files": [{ a: using("./site", three) }, 1],
    "such a folder that is only read": [{ a: { ...reader, volumes: ["./site:/x:ro"] } }, 3],
    "a host path that is only read": [{ a: { ...reader, volumes: ["/srv/x:/x:ro"] } }, 3],
    "a single synced file": [{ a: using("./state.json", three) }, 1],
    "such a file that is only read": [{ a: { ...reader, volumes: ["./state.json:/x:ro"] } }, 3],
    "one that nothing writes": [{ a: reader }, 3],
    "a volume for each slot": [{ a: using("slot", three) }, 3],
    "network storage": [{ a: using("nfs", three) }, 3],
    "one replica per node": [{ a: using("data", onePerNode) }, 3],
    "a host port": [{ a: using("data", { ...three, ...hostPort }) }, 3],
  };
  for (const [name, [services, expected]] of Object.entries(cases)) {
    const { up, world } = setUp(t);
    up(services);
    t.equal(nodesOf(world, "a").length, 3, name);
    t.equal(new Set(nodesOf(world, "a")).size, expected, name);
  }
});

t.test("replicas whose synced data or host path is split already stay with it", async (t) => {
  for (const [source, remedy, hasAlert] of [
    ["./uploads", /is split.*See: skein status/, true],
    ["./site", /is split.*add `:ro`/, false],
    ["/srv/x", /is split.*file server/, false],
  ] as const) {
    const { up, notices, world } = setUp(t);
    up({ a: using(source, onePerNode) });
    const services = { a: using(source, three) };
    matchWhole(t, notices(services), [remedy]);
    up(services);
    t.strictSame(nodesOf(world, "a").toSorted(), ["a", "b", "c"], source);
    const alerts = new AlertHarness(world);
    alerts.run(5_000);
    const isRaised = alerts.alerts().some(({ reason }) => reason === "volume_split");
    t.equal(isRaised, hasAlert, source);
  }
});

t.test("replicas leave a lost node together if their folder is unchanged", async (t) => {
  for (const leave of ["drain", "fail"]) {
    const { up, world, notices } = setUp(t);
    const services = { a: using("./site", three) };
    t.strictSame(notices(services), []);
    up(services);
    const [first = ""] = nodesOf(world, "a");
    if (leave === "drain") world.drain(first);
    else world.setMember(first, "failed");
    world.run(300_000);
    const [next, ...others] = nodesOf(world, "a");
    t.not(next, first, leave);
    t.strictSame(others, [next, next], leave);
  }
});

t.test("replicas spread over the nodes that have their host path from a file server", async (t) => {
  const { up, world } = setUp(t);
  for (const node of ["a", "b"])
    world.disks.set(`${node}:/mnt/x`, { shareId: "network", isEmpty: true });
  world.disks.set("c:/mnt/x", { isEmpty: true });
  up({ a: using("/mnt/x", three) });
  t.strictSame([...new Set(nodesOf(world, "a"))], ["a", "b"]);
});

for (const source of ["data", "/srv/x"]) {
  t.test(`replicas run where a step has prepared ${source}, also later ones`, async (t) => {
    const { up, world } = setUp(t);
    up({ a: using(source, { ...step, deploy: { replicas: 2 } }) });
    const [job] = world.running(serviceKey("shop", "a-pre-start-1"));
    assert(job !== undefined, "the step runs");
    world.setStatus(job.id, { phase: "completed", exitCode: 0 });
    world.run(10_000);
    t.strictSame(nodesOf(world, "a"), [job.nodeId, job.nodeId]);
    world.submit({
      kind: "scale_service",
      service: serviceKey("shop", "a"),
      replicas: 3,
      nowMs: world.now,
    });
    world.run(10_000);
    t.strictSame(nodesOf(world, "a"), [job.nodeId, job.nodeId, job.nodeId]);
  });
}

t.test("replicas that have data on several nodes stay there, with a warning", async (t) => {
  for (const before of [using("data", onePerNode), using("slot", three)]) {
    const { up, world, notices } = setUp(t);
    up({ a: before });
    const a = { image: "db:2", volumes: [...before.volumes, "other:/other"], ...three };
    t.match(notices({ a }).at(-1), /^volume shop_other is split/);
    up({ a });
    world.run(60_000);
    t.strictSame(nodesOf(world, "a"), ["a", "b", "c"]);
    t.ok(world.running(serviceKey("shop", "a")).every(({ revision }) => revision === 2));
  }
});

t.test(
  "sharers that run on different nodes get a warning, even without a constraint",
  async (t) => {
    const { up, notices } = setUp(t);
    up({ a: using("./state.json", on("a")), b: using("./state.json", on("b")) });
    matchWhole(t, notices({ a: using("./state.json"), b: using("./state.json") }), [
      /state.json is split/,
    ]);
  },
);

t.test("the sharers of a writable file start on one node, and leave it together", async (t) => {
  const { up, world } = setUp(t);
  const nodes = () =>
    ["a", "b", "c"].map((name) => world.running(serviceKey("shop", name))[0]?.nodeId);
  up({ a: using("./state.json"), b: using("./state.json"), c: using("./state.json") });
  const [first = ""] = nodes();
  t.strictSame(nodes(), [first, first, first]);
  world.drain(first);
  world.run(60_000);
  const [next = ""] = nodes();
  t.not(next, first);
  t.strictSame(nodes(), [next, next, next]);
});

t.test(
  "a second writer outside the file is refused if it is a successor, else warned of",
  async (t) => {
    const { up, compile, session, notes } = setUp(t);
    const check = (services: object, { project = "shop", removeOrphans = false } = {}) => {
      const { specs, files } = compile(services, project);
      return checkWriters(session, specs, { files, removeOrphans });
    };
    const db = using("fixed");
    up({ db });
    await t.rejects(check({ postgres: db }), /volume fixed beside shop\/db.*--remove-orphans/);
    await t.rejects(check({ db }, { project: "store", removeOrphans: true }), /skein rm shop\/db/);
    await check({ postgres: db }, { removeOrphans: true });
    await check({ postgres: db, db: { ...db, profiles: ["old"] } });
    await check({ postgres: { ...db, deploy: { update_config: { order: "start-first" } } } });
    t.strictSame(notes, []);
    await check({ worker: { ...db, command: ["work"] } });
    matchWhole(t, notes, [/^warning: shop\/worker would write to volume fixed/]);
  },
);

t.test(
  "a second database on the same files is refused, whatever its image and options",
  async (t) => {
    const { up, compile, session } = setUp(t);
    const check = (services: object, project = "shop") => {
      const { specs, files } = compile(services, project);
      return checkWriters(session, specs, { files });
    };
    const db = { image: "mysql:8.0", volumes: ["fixed:/var/lib/mysql"] };
    up({ db });
    const refusal = { code: "conflict", message: /volume fixed beside shop\/db/ };
    await t.rejects(check({ mysql: { ...db, command: ["--max-connections=500"] } }), refusal);
    await t.rejects(check({ maria: { ...db, image: "mariadb:11" } }), refusal);
    await t.rejects(check({ mysql: db }, "store"), refusal);
    await t.resolves(check({ archiver: { ...db, image: "busybox:1" } }));
  },
);

t.test("scale and start warn of split storage, or that the check failed", async (t) => {
  const { up, world, session, notes, routes } = setUp(t);
  const single = { deploy: { placement: onePerNode.deploy.placement } };
  up({ db: using("data", single), web: using("other", onePerNode) });
  await scale(session, ["shop/db=3"], { detach: true });
  matchWhole(t, notes.splice(0), [/^warning: volume shop_data is split/]);
  const command = {
    kind: "steer_service",
    service: serviceKey("shop", "web"),
    nowMs: world.now,
  } as const;
  world.submit({ ...command, action: "stop" });
  routes["steerService"] = () => world.submit({ ...command, action: "start" });
  await controlServices(session, "start", ["shop/web"], { detach: true });
  matchWhole(t, notes.splice(0), [/^warning: volume shop_other is split/]);
  routes["storageWarnings"] = () => Promise.reject(new Error("timed out"));
  await scale(session, ["shop/db=5"], { detach: true });
  matchWhole(t, notes.splice(0), [/^warning: could not check the storage of shop: timed out/]);
});

/** Deploys one replica, which records an anonymous volume on its node. */
function setUpBoundReplica(t: Test) {
  const fixture = setUp(t);
  const { up, world } = fixture;
  const key = serviceKey("shop", "db");
  up({ db: { image: "db:1" } });
  const [task] = world.running(key);
  assert(task, "the replica runs");
  const imageVolumes = [{ name: "f00", container: "", target: "/data" }];
  const claims = [{ name: key, hasData: true, imageVolumes }];
  world.submit({ kind: "claim_storage", taskId: task.id, claims });
  const home = world.state.nodes.get(task.nodeId)?.name ?? "";
  const listSlots = () => world.running(key).map(({ slot }) => slot);
  return { ...fixture, home, listSlots };
}

t.test("a replica stays with its anonymous volumes when more are added", async (t) => {
  const { up, notices, world, home, listSlots } = setUpBoundReplica(t);
  const db = { image: "db:1", ...three };
  t.strictSame(notices({ db }), []);
  up({ db });
  t.equal(new Set(nodesOf(world, "db")).size, 3);
  world.setMember(home, "failed");
  world.run(300_000);
  const elsewhere = () =>
    world
      .running(serviceKey("shop", "db"))
      .filter((task) => task.nodeId !== nodeId(home))
      .map(({ slot }) => slot);
  t.strictSame(elsewhere().sort(), [2, 3], "it waits for its node");
  up({ db: { image: "db:1" } });
  world.setMember(home, "alive");
  world.run(300_000);
  t.strictSame([listSlots(), nodesOf(world, "db")], [[1], [home]], "it outlasts a scale-down");
});

t.test("a tmpfs frees a replica from its anonymous volumes", async (t) => {
  const { up, world, home } = setUpBoundReplica(t);
  up({ db: { image: "db:1", tmpfs: ["/data"], ...three } });
  world.drain(home);
  world.run(300_000);
  t.equal(nodesOf(world, "db").filter((node) => node !== home).length, 3);
});

t.test("anonymous volumes that were unbound before the upgrade stay so", async (t) => {
  const { up, notices, world, home } = setUpBoundReplica(t);
  const db = { image: "db:1", ...three };
  up({ db });
  world.state = { ...world.state, rules: 9 };
  world.upgrade();
  matchWhole(t, notices({ db }), [/several tasks.*no longer bound to its anonymous volume f00/]);
  world.drain(home);
  world.run(300_000);
  t.equal(nodesOf(world, "db").filter((node) => node !== home).length, 3);
});

t.test("a change to blue-green updates is refused if it would lose a volume", async (t) => {
  const { up, down, compile, recordAnonymous, world, session } = setUp(t, ["a"]);
  const review = async (db: object) => {
    const { specs } = compile({ db: { ...db, "x-update": { strategy: "blue-green" } } });
    const { refusal } = await createDeployGate(() => world as never).preview(
      [{ kind: "put_services", specs, nowMs: world.now }],
      { author: "local", signal: session.signal },
    );
    return refusal?.message;
  };
  const db = { image: "db:1" };
  up({ db });
  t.equal(await review(db), undefined, "without an anonymous volume");
  recordAnonymous();
  t.match(await review(db), /has written to \/data are in volume f00 on a/);
  t.equal(await review({ ...db, tmpfs: ["/data"] }), undefined, "with a tmpfs in its place");
  down();
  t.match(await review(db), "skein.leave-data: f00", "after the service was removed");
});

t.test(
  "a detached anonymous volume is reported after the rollout, unless a mount replaces it",
  async (t) => {
    const { up, notices, recordAnonymous, world } = setUp(t, ["a"]);
    const deployed = () => collectDeployedStorageNotices(world, { namespace: "shop" });
    up({ db: { image: "db:2" } });
    recordAnonymous({ isDetached: true });
    matchWhole(t, deployed(), [/no longer mounts .* at .data.*f00 behind on a. A rollback/]);
    t.strictSame(notices({ db: { image: "db:1" } }), []);
    up({ db: using("data") });
    t.strictSame(deployed(), []);
  },
);

t.test("a directory that two projects sync gets a warning", async (t) => {
  const { up, compile, session, notes } = setUp(t);
  const services = { a: using("../downloads"), b: using("./data") };
  up(services);
  for (const project of ["shop", "player"])
    await warnOfSharedFolders(session, compile(services, project).specs);
  matchWhole(t, notes, [/^warning: \.\.\/downloads is split: project shop/]);
});

t.test("a restored service waits for its data, and restore lists the remedies", async (t) => {
  const [old, { world, session, notes }] = [setUp(t, ["a"]), setUp(t, ["b"])];
  const [file, db] = [join(session.workingDirectory, "backup.json"), serviceKey("shop", "db")];
  old.up({ db: using("data") });
  await backup(old.session, file, { secrets: false });
  await restore(session, file, { detach: true });
  matchWhole(t, notes, [/shop_data was on a.*adopt shop_data.*import shop_data.*reset shop_data/s]);
  t.strictSame(world.tasks(db), []);
  world.submit({
    kind: "adopt_storage",
    name: "shop_data",
    nodeId: nodeId("b"),
    from: nodeId("a"),
  });
  world.run(10_000);
  t.equal(world.running(db).length, 1);
});
