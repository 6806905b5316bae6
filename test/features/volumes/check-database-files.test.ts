// What a node decides from a database's files, for an update and for a start.

import { execFileSync } from "node:child_process";
import { mkdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import t, { type Test } from "tap";
import type { LocalImageInfo } from "../../../src/agent/runtime/image-store.ts";
import type { Volume } from "../../../src/agent/runtime/index.ts";
import { serveSuccessorChecks } from "../../../src/features/volumes/data-checks.ts";
import { checkDatabaseFiles } from "../../../src/features/volumes/io/databases/check-database-files.ts";
import { assert, Cell, type ServiceKey, serviceKey, silentLogger } from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import {
  type DatabaseStart,
  findPendingStart,
  findUnrecordedStart,
} from "../../../src/model/state/databases/database-start.ts";
import { createMemoryNetwork } from "../../../src/transport/index.ts";
import { toObjects, toServices, Workload } from "../../parity/workload.ts";
import { KubeHarness } from "../kubernetes/harness.ts";
import { createDeployGate } from "../services/deploy-gate.ts";

const data = "/var/lib/postgresql/data";
const parent = "/var/lib/postgresql";

function postgres(major: number, more: Record<string, string> = {}) {
  const PGDATA = major < 18 ? data : `${parent}/${major}/docker`;
  const environment = { PG_MAJOR: String(major), PGDATA, ...more };
  return { environment, volumes: [major < 18 ? data : parent] };
}

const images: Readonly<Record<string, Partial<LocalImageInfo>>> = {
  "postgres:16": postgres(16),
  "postgres:17": postgres(17),
  "postgres:17.1": postgres(17),
  "postgres:18": postgres(18),
  "postgres:latest": postgres(18),
  "pgautoupgrade/pgautoupgrade:17-alpine": postgres(17),
  "acme/db:1": postgres(17, { PGTARGET: "17" }),
  "acme/postgres:17-a": postgres(17),
  "acme/postgres:17-b": postgres(17),
  "immich-app/postgres:14-v": postgres(14),
  "immich-app/postgres:19-v": postgres(19),
  "immich-app/postgres:19-v-upgrade": postgres(19, { PGDATA: data }),
  "dhi.io/postgres:17": { environment: { PG_MAJOR: "17", PGDATA: `${parent}/17/data` } },
  "mariadb:10.11": { environment: { MARIADB_VERSION: "1:10.11.9+maria~ubu2204" } },
  "mariadb:latest": { environment: { MARIADB_VERSION: "1:11.4.2+maria~ubu2404" } },
  "redis:7": { environment: { REDIS_VERSION: "7.4.2" } },
  "redis:7-alpine": { environment: { REDIS_VERSION: "7.4.2" } },
};

type Version = {
  readonly image: string;
  readonly target?: string;
  readonly subpath?: string;
  readonly pgdata?: string;
  readonly volume?: string;
  readonly initImage?: string;
  readonly deploy?: object;
};

/** One node, with a directory for each volume. */
class Node {
  readonly db: Workload;
  readonly #directory: string;
  #orphans: readonly ServiceKey[] = [];
  #name = "web";
  isBlind = false;

  constructor(t: Test, db: Workload) {
    this.db = db;
    this.#directory = t.testdir();
  }

  async submit(version: Version): Promise<void> {
    const { image, target = data, subpath, pgdata, volume = "data", initImage } = version;
    const { api, cluster, kind } = this.db;
    if (kind === "Compose") return cluster.submit(this.#toCommand(version));
    const env = pgdata && [{ name: "PGDATA", value: pgdata }];
    const container = {
      volumeMounts: [{ name: "data", mountPath: target, subPath: subpath }],
      env,
    };
    const pod = initImage ? { initContainers: [{ name: "init", image: initImage }] } : {};
    await api.apply(...toObjects(kind, { image, volume, container, pod }));
  }

  #toCommand({ image, target = data, subpath, pgdata, volume = "data", deploy = {} }: Version) {
    const mount = { type: "volume", source: volume, target, volume: { subpath } };
    const service = { volumes: [mount], environment: pgdata && { PGDATA: pgdata } };
    const written = toServices({ image, volume, service, deploy });
    const specs = written.map((spec) => ({ ...spec, name: this.#name }));
    return {
      kind: "put_services",
      specs,
      remove: this.#orphans,
      nowMs: this.db.cluster.now,
    } as const;
  }

  /** Returns the review's refusal of a deploy. */
  async review(version: Version): Promise<string | undefined> {
    const { cluster } = this.db;
    const [self] = cluster.running(this.db.key).map(({ nodeId }) => nodeId);
    assert(self, "the database has a task");
    const checkSuccessor = serveSuccessorChecks({
      ...{ self, network: createMemoryNetwork().join(self), clock: systemClock },
      ...{ state: new Cell(cluster.state), logger: silentLogger },
      checkFiles: (start) => this.#checkFiles(start),
    });
    const gate = createDeployGate(() => cluster as never, undefined, { checkSuccessor });
    const caller = { author: "local", signal: new AbortController().signal };
    return (await gate.preview([this.#toCommand(version)], caller)).refusal?.message;
  }

  /** Deploys a version, and returns the name of its volume. */
  async run(version: Version): Promise<string> {
    await this.submit(version);
    this.db.run(30_000);
    const [name = ""] = this.db.cluster.state.storage?.keys() ?? [];
    this.write(name, {});
    return name;
  }

  write(volume: string, files: Readonly<Record<string, string>>): void {
    const root = join(this.#directory, volume);
    rmSync(root, { recursive: true, force: true });
    mkdirSync(root);
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(dirname(join(root, path)), { recursive: true });
      writeFileSync(join(root, path), `${text}\n`);
    }
  }

  /** Checks the pending update of the running task, or else the start of a new one. */
  async check(): Promise<string> {
    const { cluster } = this.db;
    const key = serviceKey("default", this.#name);
    for (let step = 0; step < 20 && cluster.running(key).length === 0; step += 1)
      cluster.run(1_000, undefined, 1_000);
    const [task] = cluster.running(key);
    assert(task, "the database has a task");
    const { state } = cluster;
    const start = findPendingStart(state, task) ?? findUnrecordedStart(state, task.id);
    if (start === undefined) return "not checked";
    const problem = await this.#checkFiles(start);
    return problem === undefined ? "passes" : `${problem.summary}. ${problem.remedy}`;
  }

  async #checkFiles(start: DatabaseStart) {
    const { cluster } = this.db;
    const base = this.isBlind ? join(this.#directory, "hidden") : this.#directory;
    const deps = {
      state: new Cell(cluster.state),
      observations: new Cell(cluster.observations),
      store: { find: async (name: string) => ({ mountpoint: join(base, name) }) as Volume },
      findImage: async (image: string) => images[image] as LocalImageInfo | undefined,
    };
    return await checkDatabaseFiles(deps, start, new AbortController());
  }

  /** Gives the next version another name. */
  rename({ removesOrphans }: { readonly removesOrphans: boolean }): void {
    this.#name = "renamed";
    this.#orphans = removesOrphans ? [this.db.key] : [];
  }

  async remove(): Promise<void> {
    const { api, cluster, kind, key } = this.db;
    if (kind === "Compose") cluster.submit({ kind: "remove_services", services: [key] });
    else await api.delete(kind, "web");
    this.db.run(30_000);
  }
}

const v = (image: string, more: Omit<Version, "image"> = {}): Version => ({ image, ...more });
const at = (directory: string, version: number) => ({ [`${directory}/PG_VERSION`]: `${version}` });
const mysql = { target: "/var/lib/mysql" };
const passes = /^passes$/;
const isEmpty = /would start empty/;

/** The version that has run, the files now, the next version, and the verdict. */
const rows: readonly (readonly [string, Version, Record<string, string>, Version, RegExp])[] = [
  ["a new build", v("postgres:17"), at(".", 17), v("postgres:17.1"), passes],
  ["a new major version", v("postgres:16"), at(".", 16), v("postgres:17"), /17, but .* version 16/],
  ["an older major version", v("postgres:17"), at(".", 17), v("postgres:16"), /of version 17/],
  ["one behind `latest`", v("postgres:17"), at(".", 17), v("postgres:latest"), /PostgreSQL 18/],
  ["files that were upgraded", v("postgres:16"), at(".", 17), v("postgres:17"), passes],
  ["a volume that was emptied", v("postgres:16"), {}, v("postgres:17"), passes],
  ["a new volume", v("postgres:16"), at(".", 16), v("postgres:17", { volume: "new" }), passes],
  [
    "tags alone",
    v("bitnami/postgresql:16", { target: "/bitnami/postgresql" }),
    at("data", 16),
    v("bitnami/postgresql:17", { target: "/bitnami/postgresql" }),
    /of version 16/,
  ],
  [
    "pgautoupgrade",
    v("postgres:16"),
    at(".", 16),
    v("pgautoupgrade/pgautoupgrade:17-alpine"),
    passes,
  ],
  ["an image built from it", v("postgres:16"), at(".", 16), v("acme/db:1"), passes],
  ["it on newer files", v("postgres:16"), at(".", 18), v("acme/db:1"), /of version 18/],
  [
    "Immich's upgrade",
    v("immich-app/postgres:14-v"),
    at(".", 14),
    v("immich-app/postgres:19-v-upgrade"),
    passes,
  ],
  [
    "Immich without it",
    v("immich-app/postgres:14-v"),
    at(".", 14),
    v("immich-app/postgres:19-v"),
    /of version 14/,
  ],
  [
    "Immich after it",
    v("immich-app/postgres:19-v-upgrade"),
    { ...at("14.bak", 14), ...at("19", 19) },
    v("immich-app/postgres:19-v"),
    passes,
  ],
  [
    "an image that chooses its directory",
    v("acme/postgres:17-a"),
    at("own", 17),
    v("acme/postgres:17-b"),
    passes,
  ],
  [
    "the image's own PGDATA",
    v("dhi.io/postgres:17", { target: parent }),
    at("17/data", 17),
    v("dhi.io/postgres:17", { target: parent, pgdata: `${parent}/17/data` }),
    passes,
  ],
  [
    "a new PGDATA",
    v("postgres:17"),
    at(".", 17),
    v("postgres:17", { pgdata: `${data}/pg` }),
    isEmpty,
  ],
  ["a new subpath", v("postgres:17"), at(".", 17), v("postgres:17", { subpath: "pg" }), isEmpty],
  [
    "both moved",
    v("postgres:17"),
    at(".", 17),
    v("postgres:17", { target: "/pg", pgdata: "/pg" }),
    passes,
  ],
  [
    "a mount that the image's volume hides",
    v("postgres:17"),
    at("data", 17),
    v("postgres:17", { target: parent }),
    isEmpty,
  ],
  [
    "a moved mount of MariaDB",
    v("mariadb:10.11", mysql),
    { ibdata1: "" },
    v("mariadb:10.11", { target: "/data" }),
    isEmpty,
  ],
  [
    "its new subpath, after the move",
    v("mariadb:10.11", mysql),
    { "db/ibdata1": "" },
    v("mariadb:10.11", { ...mysql, subpath: "db" }),
    passes,
  ],
];

for (const [situation, before, files, next, verdict] of rows) {
  t.test(
    `checkDatabaseFiles ${verdict === passes ? "accepts" : "refuses"} ${situation}`,
    async (t) => {
      for (const [kind, variant] of [
        ["Compose", "running"],
        ["Compose", "after down"],
        ["Compose", "renamed"],
        ["StatefulSet", "running"],
      ] as const) {
        await using api = await KubeHarness.start();
        const node = new Node(t, new Workload(kind, api));
        node.write(await node.run(before), files);
        if (variant === "after down") await node.remove();
        if (variant === "renamed") node.rename({ removesOrphans: true });
        if (variant === "renamed")
          t.match((await node.review(next)) ?? "passes", verdict, "before its predecessor stops");
        await node.submit(next);
        t.match(await node.check(), verdict, `${kind}, ${variant}`);
      }
    },
  );
}

t.test("a service that has left a volume does not shield its files from the check", async (t) => {
  for (const removesOrphans of [true, false])
    for (const [next, verdict] of [
      [v("postgres:17"), /of version 16/],
      [v("postgres:16", { pgdata: `${data}/pg` }), isEmpty],
    ] as const) {
      await using api = await KubeHarness.start();
      const node = new Node(t, new Workload("Compose", api));
      const volume = await node.run(v("postgres:16"));
      await node.run(v("postgres:16", { volume: "other" }));
      node.write(volume, at(".", 16));
      node.rename({ removesOrphans });
      await node.submit(next);
      t.match(await node.check(), verdict);
      node.db.run(30_000);
      const [location] = api.cluster.state.storage?.get(volume)?.locations ?? [];
      t.equal(location?.database?.service, "default/renamed", "a start takes over the record");
    }
});

t.test("a second database on a volume is checked against its own directory", async (t) => {
  for (const [next, verdict] of [
    [v("postgres:17"), /of version 16/],
    [v("postgres:17", { pgdata: `${data}/pg` }), passes],
  ] as const) {
    await using api = await KubeHarness.start();
    const node = new Node(t, new Workload("Compose", api));
    node.write(await node.run(v("postgres:16")), at(".", 16));
    node.rename({ removesOrphans: false });
    await node.submit(next);
    t.match(await node.check(), verdict);
  }
});

t.test("an init container may upgrade the files", async (t) => {
  await using api = await KubeHarness.start();
  const node = new Node(t, new Workload("StatefulSet", api));
  node.write(await node.run(v("postgres:16")), at(".", 16));
  await node.submit(v("postgres:17", { initImage: "pgautoupgrade/pgautoupgrade:17-alpine" }));
  t.match(await node.check(), passes);
});

t.test("without a record, as after an import, the files alone decide", async (t) => {
  for (const [image, files, verdict] of [
    ["immich-app/postgres:19-v", at("19", 19), passes],
    ["postgres:17", at("pg", 17), isEmpty],
    ["postgres:17", at(".", 16), /of version 16/],
  ] as const) {
    await using api = await KubeHarness.start();
    const node = new Node(t, new Workload("Compose", api));
    node.write("default_data", files);
    await node.submit(v(image));
    t.match(await node.check(), verdict, image);
  }
});

t.test("an image and mount that have run are not checked again", async (t) => {
  await using api = await KubeHarness.start();
  const node = new Node(t, new Workload("Compose", api));
  node.write(await node.run(v("postgres:17")), at("elsewhere", 16));
  await node.remove();
  await node.submit(v("postgres:17"));
  t.equal(await node.check(), "not checked");
});

t.test("the images' variables show a downgrade that the tags hide", async (t) => {
  for (const [before, next, verdict] of [
    ["mariadb:latest", "mariadb:10.11", /cannot go back to mariadb:10.11: mariadb:latest has run/],
    ["mariadb:10.11", "mariadb:latest", passes],
    ["redis:7-alpine", "redis:7", passes],
  ] as const) {
    await using api = await KubeHarness.start();
    const node = new Node(t, new Workload("Compose", api));
    await node.run(v(before, mysql));
    await node.submit(v(next, mysql));
    t.match(await node.check(), verdict, `${before}, then ${next}`);
  }
});

t.test("an older version passes where it can do no harm, or the file asks for it", async (t) => {
  const older = "mariadb:10.11";
  for (const [situation, more] of Object.entries({
    "a new volume": { volume: "new" },
    "a written rollback": { deploy: { update_config: { failure_action: "rollback" } } },
    "a forced image": { deploy: { labels: { "skein.force-image": older } } },
  })) {
    await using api = await KubeHarness.start();
    const node = new Node(t, new Workload("Compose", api));
    await node.run(v("mariadb:latest", mysql));
    await node.submit(v(older, { ...mysql, ...more }));
    t.match(await node.check(), /^(passes|not checked)$/, situation);
  }
});

t.test("a forced image starts on any files", async (t) => {
  await using api = await KubeHarness.start();
  const node = new Node(t, new Workload("Compose", api));
  node.write("default_data", at(".", 16));
  await node.submit(
    v("postgres:17", { deploy: { labels: { "skein.force-image": "postgres:17" } } }),
  );
  t.equal(await node.check(), "not checked");
});

t.test("a data directory that cannot be listed does not count as empty", async (t) => {
  await using api = await KubeHarness.start();
  const node = new Node(t, new Workload("Compose", api));
  const pgdata = `${data}/pg`;
  const volume = await node.run(v("postgres:16", { pgdata }));
  symlinkSync("pg", join(t.testdirName, volume, "pg"));
  await node.submit(v("postgres:17", { pgdata }));
  t.match(await node.check(), /of version 16/);
});

t.test("a daemon that cannot read the files goes by the last image and mount", async (t) => {
  await using api = await KubeHarness.start();
  const node = new Node(t, new Workload("Compose", api));
  node.isBlind = true;
  await node.run(v("postgres:17"));
  for (const [next, verdict] of [
    [v("postgres:17.1"), passes],
    [v("postgres:18"), /of version 17/],
    [v("postgres:17", { pgdata: `${data}/pg` }), isEmpty],
  ] as const) {
    await node.submit(next);
    t.match(await node.check(), verdict);
  }
});

t.test("the command of a refusal moves the files to where they are accepted", async (t) => {
  const inside = v("postgres:17", { pgdata: `${data}/my files/pg` });
  for (const [before, files, next] of [
    [v("postgres:17"), at(".", 17), inside],
    [inside, at("my files/pg", 17), v("postgres:17")],
  ] as const) {
    await using api = await KubeHarness.start();
    const node = new Node(t, new Workload("Compose", api));
    node.write(await node.run(before), files);
    await node.submit(next);
    const refusal = await node.check();
    t.match(refusal, /its files are in .*volume default_data\. To move them, run `skein stop/);
    // An event has no line breaks, so only quotes show where the command ends.
    execFileSync("sh", ["-c", /deploy again: `(.*?)`\./.exec(refusal)?.[1] ?? "false"]);
    t.match(await node.check(), passes);
  }
});

t.test("the refusal of a rename stops the predecessor before its files move", async (t) => {
  await using api = await KubeHarness.start();
  const node = new Node(t, new Workload("Compose", api));
  node.write(await node.run(v("postgres:17")), at(".", 17));
  node.rename({ removesOrphans: true });
  await node.submit(v("postgres:17", { pgdata: `${data}/pg` }));
  t.match(await node.check(), /^default\/renamed would start empty .* `skein stop default\/web`/);
});

t.test("files in an anonymous volume are named when a mount would cover them", async (t) => {
  await using api = await KubeHarness.start();
  const node = new Node(t, new Workload("Compose", api));
  await node.run(v("postgres:18"));
  const [task] = node.db.serving();
  assert(task, "the database serves");
  const imageVolumes = [{ name: "a1b2", container: "", target: parent }];
  const claims = [{ name: node.db.key, hasData: true, imageVolumes }];
  api.cluster.submit({ kind: "claim_storage", taskId: task.id, claims });
  node.write("a1b2", at("18/docker", 18));
  await node.submit(v("postgres:latest"));
  t.match(await node.check(), passes, "a new build inherits the volume");
  await node.submit(v("postgres:18", { target: parent }));
  const refusal = await node.check();
  t.match(refusal, "its files are in /18/docker of the anonymous volume a1b2");
  t.match(refusal, /skein volume export a1b2 - .*\| skein volume import default_data -/);
});
