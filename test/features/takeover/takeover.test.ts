import { execFileSync } from "node:child_process";
import { existsSync, truncateSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import type { DeployContext } from "../../../src/api/client/deploy-context.ts";
import { describeKeptStorage } from "../../../src/cli/output/format-kept-storage.ts";
import {
  prepareTakeover,
  type TakeoverOptions,
  takeOver,
} from "../../../src/client/deploy/takeover/deploy-steps.ts";
import { syncedVolumeName } from "../../../src/features/file-sync/io/digest.ts";
import { listKeptStorage } from "../../../src/features/services/kept-storage.ts";
import { refuseSharedDirectory } from "../../../src/features/takeover/check-promotion.ts";
import { type Inventory, takeInventory } from "../../../src/features/takeover/inventory.ts";
import { takeoverHandlers } from "../../../src/features/takeover/io/takeover-handlers.ts";
import { Cell, nodeId } from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import type { Command, Observations } from "../../../src/model/state/index.ts";
import { template } from "../../builders.ts";
import { parseValid } from "../../compose/parse.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { describeOutcome, put, stateAfter, web } from "../../model/state/states.ts";
import { writeFiles } from "../file-sync/files.ts";

type Container = Inventory["containers"][number];
type Services = Record<string, object>;
type UpOptions = Partial<TakeoverOptions> & {
  from?: string;
  namespace?: string;
  role?: "admin" | "deploy";
};

const anonymous = "a".repeat(64);
const withData = { app: { volumes: ["./data:/data"] } };
const withVolume = { app: { volumes: ["db:/db"] } };
const leftVolume = { composeVolumes: ["shop_db"], storage: [{ name: "shop_db", isEmpty: false }] };

function container(
  service: string,
  mounts: Record<string, string> = {},
  rest: Partial<Container> = {},
): Container {
  return {
    id: service,
    name: `shop-${service}-1`,
    isRunning: true,
    startsAtBoot: false,
    compose: { project: "shop", service, directory: "/srv/shop" },
    mounts: Object.entries(mounts).map(([target, source]) => ({ source, target, isWritten: true })),
    ...rest,
  };
}

/** The deploy step, the handlers and the state machine, on two nodes with given inventories. The client is on n1. */
function setUp(t: Test, engines: Record<string, Partial<Inventory>> = {}) {
  const folder = shortDirectory(t);
  const state = new Cell(stateAfter());
  const probed: string[] = [];
  const stopped: string[] = [];
  const submit = async (command: Command) => {
    const applied = apply(state.get(), state.get().index + 1, command);
    state.set(applied.state);
    return applied.outcome;
  };
  const members = new Map([[nodeId("n2"), { status: "alive" }]]);
  const deps: Parameters<typeof takeoverHandlers.takeOver.handle>[1] = {
    self: nodeId("n1"),
    state,
    submit,
    observations: new Cell({ members, reports: new Map() } as unknown as Observations),
    clock: systemClock,
    raft: { barrier: async () => state.get().index },
    peers: {
      inventory: async (node, { sources }) => {
        probed.push(...sources);
        const local = sources
          .filter((name) => node === "n1" && existsSync(name))
          .map((name) => ({ name, isEmpty: false }));
        const storage = [...local, ...(engines[node]?.storage ?? [])];
        return { containers: [], composeVolumes: [], unattached: [], ...engines[node], storage };
      },
      act: async function* (_node, action) {
        if (action.kind === "disable_container") stopped.push(action.id);
        yield {};
      },
    },
  };
  async function up(
    described: Services,
    { from = folder, namespace = "shop", role, ...flags }: UpOptions = {},
  ) {
    if (role) state.set({ ...state.get(), tokens: new Map([["t", { role } as never]]) });
    const services = Object.fromEntries(
      Object.entries(described).map(([name, keys]) => [name, { image: "x", ...keys }]),
    );
    const text = JSON.stringify({ name: namespace, services, volumes: { db: {} } });
    const files = { files: [{ name: "compose.yaml", text }], environment: {} };
    let notes = "";
    const call = (name: keyof typeof takeoverHandlers, request: object) =>
      takeoverHandlers[name].handle(
        { ...request, author: role ? "token t" : "local" } as never,
        deps,
      );
    const context: DeployContext = {
      client: { call } as unknown as DeployContext["client"],
      workingDirectory: from,
      environment: process.env,
      note: (line) => {
        notes += line;
      },
      now: Date.now,
      signal: new AbortController().signal,
    };
    const { manifest, steps } = await prepareTakeover(context, parseValid("", files), {
      files,
      isDryRun: false,
      ...flags,
    });
    const specs = manifest.services;
    if (steps && !flags.isDryRun)
      await takeOver(context, { namespace, steps }, async () => undefined);
    if (!flags.isDryRun) await submit({ kind: "put_services", specs, nowMs: 1 });
    const sources = specs.flatMap(({ template }) =>
      template.mounts.map(({ source }) => source?.replace(folder, "HERE")),
    );
    return {
      specs,
      notes,
      sources: sources.join(" "),
      restarts: specs.map(({ template }) => template.restart.condition),
    };
  }
  const down = () =>
    submit({ kind: "remove_services", services: [...state.get().services.keys()] });
  const nodeOf = (name: string) => state.get().storage?.get(name)?.locations[0]?.nodeName;
  return { probed, folder, state, stopped, submit, up, down, nodeOf };
}

t.test(
  "a running project is taken over only with consent, with every kind of storage",
  async (t) => {
    const mounts = {
      "/data": "/srv/shop/data",
      "/db": "shop_db",
      "/media": "/srv/media",
      "/x": anonymous,
    };
    const storage = [...leftVolume.storage, { name: "/srv/media", isEmpty: true }];
    const { up, stopped, nodeOf, state } = setUp(t, {
      n2: { containers: [container("app", mounts), container("web")], storage },
    });
    const services = {
      app: { volumes: ["./data:/data", "db:/db", "/srv/media:/media"] },
      web: { depends_on: ["app"] },
    };
    const before = state.get();
    await t.rejects(up(services), /shop-app-1 on n2.*--take-over/s);
    await t.rejects(up(services, { shareStorage: true }), /--take-over/);
    t.match((await up(services, { isDryRun: true, takeOver: true })).notes, "would stop");
    t.equal(state.get(), before);
    await t.rejects(up(services, { role: "deploy", takeOver: true }), /Only an admin/);
    t.strictSame(stopped, []);

    const { sources } = await up(services, { role: "admin", confirmStop: async () => true });
    t.equal(sources, "/srv/shop/data shop_db /srv/media");
    t.strictSame(stopped, ["web", "app"], "dependents first");
    for (const name of [...sources.split(" "), "shop/app"]) t.equal(nodeOf(name), "n2", name);

    const kept = listKeptStorage(state.get(), [...state.get().services.keys()]);
    const text = describeKeptStorage(
      [{ index: 1, removed: [], volumes: [], unnamedVolumesOn: [], ...kept }],
      [],
    );
    for (const part of [
      "./data in /srv/shop/data on n2",
      "/srv/media",
      anonymous,
      "on n2: docker compose up",
    ])
      t.match(text, part);
  },
);

t.test(
  "a stopped container that would start at boot is disabled without confirmation",
  async (t) => {
    const { up, stopped } = setUp(t, {
      n1: { containers: [container("app", {}, { isRunning: false, startsAtBoot: true })] },
    });
    await up({ app: {} });
    t.strictSame(stopped, ["app"]);
  },
);

t.test("another writer of the same storage needs a decision, once", async (t) => {
  const { up, stopped } = setUp(t, {
    n2: { containers: [container("other", { "/db": "shop_db" }, { compose: undefined })] },
  });
  await t.rejects(up(withVolume), /a writer of shop_db.*--share-storage/s);
  await up({ app: { volumes: ["db:/db:ro"] } });
  await up(withVolume, { shareStorage: true });
  await up(withVolume);
  t.strictSame(stopped, []);
});

t.test("new folders of a store's members are synced, so that they can be spread", async (t) => {
  const members = (keys: object) => ({
    a: { ...keys, volumes: ["./a:/data"] },
    b: { ...keys, volumes: ["./b:/data"] },
  });
  t.equal((await setUp(t).up(members({}))).sources, "./a ./b");
  const built = members({ image: undefined, build: "." });
  t.equal((await setUp(t).up(built)).sources, "./a ./b", "with the same build");
  const packed = members({ "x-placement": { strategy: "pack" } });
  t.equal((await setUp(t).up(packed)).sources, "HERE/a HERE/b", "but not with pack");
  const { up, folder } = setUp(t);
  writeFiles(folder, { "a/table": "1" });
  t.equal((await up(members({}))).sources, "HERE/a ./b", "existing data stays in place");
});

const withPolicies = {
  ...withVolume,
  b: { restart: "always" },
  c: { deploy: { restart_policy: { delay: "1s" } } },
};

t.test("a project that is taken over gets Compose's behavior, and keeps it", async (t) => {
  const engines = { n1: leftVolume as Partial<Inventory> };
  const { up, down } = setUp(t, engines);
  const first = await up(withPolicies);
  t.strictSame(first.restarts, ["none", "any", "any"]);
  t.strictSame(
    first.specs.map(({ onlyReportsHealth }) => onlyReportsHealth),
    [true, true, true],
  );
  engines.n1 = {};
  t.strictSame((await up(withPolicies)).specs, first.specs, "in the next deploy");
  await down();
  t.strictSame((await up(withPolicies)).specs, first.specs, "after down");
});

t.test("the file's own x-behavior applies to a project that is taken over", async (t) => {
  const { up } = setUp(t, { n1: leftVolume as Partial<Inventory> });
  const chosen = await up({ ...withVolume, b: { "x-behavior": "skein" } });
  t.strictSame(chosen.restarts, ["none", "any"]);
  t.equal(chosen.specs[1]?.onlyReportsHealth, undefined);
  t.strictSame((await up({ ...withVolume, b: {} })).specs, chosen.specs, "as its export has it");
});

t.test("services that were taken over without Compose's behavior keep theirs", async (t) => {
  const { up, submit } = setUp(t, { n1: leftVolume as Partial<Inventory> });
  const { specs: current } = await up(withPolicies);
  const stored = current.map(({ onlyReportsHealth: _absent, ...spec }) => {
    if (spec.template.restart.condition !== "none") return spec;
    const restart = { ...spec.template.restart, condition: "on-failure" as const };
    return { ...spec, template: { ...spec.template, restart } };
  });
  await submit({ kind: "put_services", specs: stored, nowMs: 1 });
  const after = await up(withPolicies);
  t.strictSame(after.restarts, ["on-failure", "any", "any"]);
  t.strictSame(after.specs, stored);
});

t.test("leftovers of Compose do not change a deployed service", async (t) => {
  const engines = { n2: {} };
  const { up, nodeOf } = setUp(t, engines);
  const { specs } = await up(withVolume);
  engines.n2 = {
    ...leftVolume,
    containers: [container("app", { "/x": anonymous }, { isRunning: false })],
  };
  t.strictSame((await up(withVolume)).specs, specs);
  t.equal(nodeOf("shop/app"), undefined);
});

t.test(
  "a recorded location outranks a stopped project, and conflicts with a running one",
  async (t) => {
    const app = container("app", { "/db": "shop_db" });
    const { up, submit, nodeOf } = setUp(t, { n1: { ...leftVolume, containers: [app] } });
    await submit({ kind: "adopt_storage", name: "shop_db", nodeId: nodeId("n2") });
    await t.rejects(
      up(withVolume, { takeOver: true }),
      /on n2, and Compose has another copy on n1/,
    );
    app.isRunning = false;
    t.match((await up(withVolume)).notes, "another copy on n1, which is not used");
    t.equal(nodeOf("shop_db"), "n2");
  },
);

t.test("data that cannot be attributed or used is reported", async (t) => {
  const { up } = setUp(t, { n2: { ...leftVolume, unattached: [anonymous] } });
  await t.rejects(up(withData), /not known where \.\/data is/);
  await t.rejects(
    up({ app: { ...withVolume.app, "x-machines": ["n1"] } }),
    /on n2, where app may not run/,
  );
  t.match((await up(withVolume)).notes, anonymous);
  const twice = setUp(t, {
    n1: { containers: [container("app")] },
    n2: { containers: [container("app", {}, { id: "2" })] },
  });
  await t.rejects(twice.up({ app: {} }, { role: "admin" }), /on each of n1, n2/);
});

t.test(
  "without a trace of Compose, only what looks like data or cannot be synced stays in place",
  async (t) => {
    const { up, folder } = setUp(t, { n2: { storage: [{ name: "/srv/media", isEmpty: false }] } });
    writeFiles(folder, { "conf/a": "1", "uploads/.gitkeep": "", "large/a": "" });
    execFileSync("sh", ["-c", "git init -q; git add ."], { cwd: folder, stdio: "ignore" });
    writeFiles(folder, { "uploads/a": "1", "app.db": "1", "app.json": "1" });
    truncateSync(join(folder, "large/a"), 101 * 2 ** 20);
    const cases: readonly [string[], string, object?, UpOptions?][] = [
      [["./missing:/1", "./uploads:/2", "./app.db:/3"], "HERE/missing HERE/uploads HERE/app.db"],
      [["./conf:/1", "./uploads:/2:ro", "./app.json:/3"], "./conf ./uploads ./app.json"],
      [["./uploads:/1", "./uploads/a:/2:ro"], "HERE/uploads HERE/uploads/a"],
      [["./conf:/1", "./conf/new:/2"], "./conf ./conf/new"],
      [["./uploads:/1", "./large:/2"], "./uploads HERE/large", { scale: 2 }],
      [["./uploads:/1"], "./uploads", { deploy: { mode: "global" } }],
      [["./uploads:/1"], "./uploads", { "x-machines": ["n2"] }],
      [["./uploads:/1", "/srv/media:/2"], "./uploads /srv/media"],
      [
        ["./uploads:/1", "./conf:/2"],
        "./uploads HERE/conf",
        {},
        { sync: ["."], inPlace: ["conf"] },
      ],
      [["./uploads:/1"], "./uploads", {}, { role: "admin" }],
    ];
    for (const [volumes, expected, keys, flags] of cases)
      t.equal(
        (await up({ app: { volumes, ...keys } }, { ...flags, isDryRun: true })).sources,
        expected,
      );
    await t.rejects(up(withData, { sync: ["date"] }), /--sync date matches no.*\.\/data/);
  },
);

t.test("a directory in place is kept for other clones until another is chosen", async (t) => {
  const { up, down, state } = setUp(t);
  const from = shortDirectory(t);
  const { specs } = await up(withData);
  t.equal(specs[0]?.update.order, "stop-first");
  await down();
  const cloned = await up(withData, { from });
  t.strictSame(cloned.specs, specs);
  t.match(cloned.notes, /\.\/data stays \S+ on n1; the files here are not used/);
  t.match(
    describeOutcome(state.get(), { kind: "alias_storage", namespace: "shop", path: "./data" }),
    /^stale/,
  );
  await t.rejects(up(withData, { from, role: "deploy" }), /Only an admin/);
  await t.rejects(up(withData, { from, inPlace: ["data"] }), /which shop\/app uses/);
  await down();
  await up(withData, { from, inPlace: ["data"] });
  t.equal((await up(withData)).sources, `${from}/data`);
});

t.test("a path stays synced if it was before", async (t) => {
  const { up, submit } = setUp(t);
  await submit({
    kind: "adopt_storage",
    name: syncedVolumeName("shop", "./data"),
    nodeId: nodeId("n1"),
  });
  t.equal((await up(withData)).sources, "./data");
});

t.test(
  "two projects share a directory beside them, and two deployments of one project do not",
  async (t) => {
    const { up, folder } = setUp(t);
    const from = writeFiles(join(folder, "a"), { file: "" });
    const services = { app: { volumes: ["./data:/1", "../downloads:/2"] } };
    t.equal((await up(services, { from })).sources, "HERE/a/data HERE/downloads");
    const second = await up(services, { from, namespace: "staging" });
    t.equal(second.sources, "./data HERE/downloads");
    t.match(second.notes, "namespace shop uses it in place");
  },
);

t.test("a deploy token learns nothing of storage and containers outside its project", async (t) => {
  const containers = [container("other", { "/db": "shop_db" }, { compose: undefined })];
  const { up, probed } = setUp(t, {
    n2: { composeVolumes: ["shop_x"], containers, unattached: [anonymous] },
  });
  const { notes } = await up(
    { app: { volumes: ["db:/1", "/srv/other:/2", "./a:/3:ro"] } },
    { role: "deploy", isDryRun: true },
  );
  t.equal(notes, "");
  t.strictSame(probed, []);
});

t.test("a promotion does not take a directory in place along", async (t) => {
  const { up, state } = setUp(t);
  const { specs } = await up(withData);
  t.throws(() => {
    for (const spec of specs)
      refuseSharedDirectory(state.get(), "shop", { ...spec, namespace: "prod" });
  }, /prod\/app would use \S+, which is \.\/data of shop/);
});

t.test("down says how to fetch what was written to a synced folder", async (t) => {
  const delivery = { path: "./data", pieces: [] };
  const mount = {
    kind: "volume",
    source: "shop_d",
    target: "/d",
    readOnly: false,
    delivery,
  } as const;
  const state = stateAfter(put({ template: template({ mounts: [mount] }) }), {
    kind: "adopt_storage",
    name: "shop_d",
    nodeId: nodeId("n2"),
  });
  const removed = {
    index: 1,
    removed: [web],
    volumes: [],
    unnamedVolumesOn: [],
    ...listKeptStorage(state, [web]),
  };
  t.match(
    describeKeptStorage([removed], []),
    /^\.\/data here lacks .* export shop_d FILE --node n2/,
  );
});

t.test("unattached volumes are listed only for a project from Compose", async (t) => {
  const notesWith = async (flags: UpOptions) =>
    (await setUp(t, { n1: { unattached: [anonymous] } }).up({ app: { volumes: ["/a"] } }, flags))
      .notes;
  t.equal(await notesWith({}), "");
  t.match(await notesWith({ takeOver: true }), anonymous);
});

t.test("a volume that is kept for a rollback is not listed as unattached", async (t) => {
  const { up, submit } = setUp(t, { n2: { ...leftVolume, unattached: [anonymous] } });
  const imageVolumes = [
    { name: anonymous, container: "", target: "/a", isDetached: true } as const,
  ];
  await submit({ kind: "adopt_storage", name: "blog/db", nodeId: nodeId("n2"), imageVolumes });
  t.notMatch((await up(withVolume)).notes, anonymous);
});

t.test("an unlabelled volume of a task is not unattached", async (t) => {
  const own = "b".repeat(64);
  const runtime = {
    foreign: { list: async () => [] },
    volumes: {
      list: async () => [anonymous, own].map((name) => ({ name, labels: {} })),
      users: async () => [{ volume: own, isOwn: true }],
    },
  };
  const found = await takeInventory(
    runtime as never,
    { project: "shop", sources: [] },
    new AbortController(),
  );
  t.strictSame(found?.unattached, [anonymous]);
});
