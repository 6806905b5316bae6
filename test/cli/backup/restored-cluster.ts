// A node with real directories, the real API and scheduler, and simulated databases and backups.

import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Test } from "tap";
import { type MemoryCommand, MemorySession } from "../../../src/agent/runtime/memory-session.ts";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../../src/api/client/io/http-transport.ts";
import type { BackupView } from "../../../src/api/contract/storage/volume-backups.ts";
import { bindHandlers } from "../../../src/api/server/handler.ts";
import { startApiServer } from "../../../src/api/server/io/server.ts";
import { restoreVolume } from "../../../src/cli/commands/storage/replication/restore.ts";
import type { RestoreFlags } from "../../../src/cli/commands/storage/volume-backup.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import type { BackupDeps } from "../../../src/features/backups/io/backup-deps.ts";
import { serveBackups } from "../../../src/features/backups/io/backup-peers.ts";
import { databaseRestoreHandlers } from "../../../src/features/backups/io/databases/restore-handlers.ts";
import { NodeBackups } from "../../../src/features/backups/io/node-backups.ts";
import { volumeBackupHandlers } from "../../../src/features/backups/io/volume-backup-handlers.ts";
import { toSnapshotLabels } from "../../../src/features/backups/volume-snapshot.ts";
import { jobHandlers } from "../../../src/features/services/job-handlers.ts";
import { rolloutHandlers } from "../../../src/features/services/rollout-handlers.ts";
import { serviceHandlers } from "../../../src/features/services/service-handlers.ts";
import { taskHandlers } from "../../../src/features/services/task-handlers.ts";
import { storageHandlers } from "../../../src/features/volumes/io/storage-handlers.ts";
import { type Cell, type ServiceKey, silentLogger } from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import { isHalted } from "../../../src/model/spec/service-queries.ts";
import { defaultBackup } from "../../../src/model/spec/storage/protection-defaults.ts";
import { listReplacedData } from "../../../src/model/state/backups/replaced-data.ts";
import {
  type ClusterState,
  type Observations,
  statusOf,
  storageOfTask,
  type Task,
  templateOf,
} from "../../../src/model/state/index.ts";
import { putSecret } from "../../api/server/admission/fixture.ts";
import { update } from "../../automation/cluster-backup/fixtures.ts";
import { parseValid } from "../../compose/parse.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { ScriptedRestic } from "../../features/backups/scripted-restic.ts";
import { createDeployGate } from "../../features/services/deploy-gate.ts";
import { createVolumeFixture } from "../../features/volumes/volume-fixture.ts";
import { trustClock } from "../../trusted-clock.ts";
import { quietSession } from "../views.ts";

type Files = Readonly<Record<string, string>>;

/** `worker` and `report` do not say that they use the database. */
export function project(name: string): string {
  return `name: ${name}
services:
  db: {image: "postgres:17", volumes: ["data:/var/lib/postgresql/data"]}
  web: {image: "web:1", depends_on: [db], pre_start: [{command: migrate}]}
  worker: {image: "worker:1"}
  report: {image: "report:1", x-schedule: "@yearly"}
  cache: {image: "redis:8"}
volumes: {data: {}}`;
}

export const withDump = {
  method: "live",
  command: { task: "shop/db", dump: "/var/lib/postgresql/data/dump.sql" },
};

export function writeFiles(directory: string, files: Files): void {
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), text);
  }
}

/**
 * A database has its content in the file `rows`, and crashes if that says `damaged`. So does the
 * image with the tag `bad`. A dump is its future `rows`, and fails to load if it says `invalid`.
 */
export async function startRestoredCluster(t: Test, ...manifests: readonly string[]) {
  const restic = new ScriptedRestic(t);
  const root = shortDirectory(t);
  const { a, world } = await createVolumeFixture(t);
  const directoryOf = (volume: string) => join(root, "volumes", volume, "_data");
  const backupDirectoryOf = (id: string) => join(root, "backups", id, "_data");
  const rowsOf = (volume: string) => {
    const path = join(directoryOf(volume), "rows");
    return existsSync(path) ? readFileSync(path, "utf8") : "";
  };
  a.store.find = async (name) =>
    existsSync(directoryOf(name))
      ? { name, driver: "local", options: {}, labels: {}, mountpoint: directoryOf(name) }
      : undefined;
  a.store.probe = async (source) => {
    const path = source.startsWith("/") ? source : directoryOf(source);
    if (!existsSync(path)) return undefined;
    return { identity: path, ...(readdirSync(path).length === 0 && { isEmpty: true }) };
  };

  /** `SERVICE IMAGE ROWS` for each start of a task, with the rows of its project's volume `data`. */
  const starts: string[] = [];
  const started = new Set<string>();
  const dataOf = (task: Task) =>
    storageOfTask(world.state, task).find(({ kind }) => kind === "volume")?.name ??
    `${task.service.split("/")[0]}_data`;
  function listRunning(): readonly Task[] {
    const { state, observations } = world;
    return [...state.tasks.values()].filter(
      (task) => statusOf(observations, task)?.phase === "running",
    );
  }
  function tick(): void {
    world.run(3_000, undefined, 3_000);
    publish();
  }
  /** Follows every step of the world's time, or a task that crashes could pass its monitor period. */
  function publish(): void {
    for (const task of listRunning().filter(({ id }) => !started.has(id))) {
      const { image = "" } = templateOf(world.state, task) ?? {};
      const rows = rowsOf(dataOf(task));
      started.add(task.id);
      starts.push(`${task.service} ${image} ${rows}`);
      if (image.endsWith(":bad") || (rows === "damaged" && task.service.endsWith("/db")))
        world.setStatus(task.id, { health: "starting", restarts: 5, message: "it crashed" });
      else if (task.run !== undefined && rows === "unmigratable") world.fail(task.id);
      else if (task.run !== undefined)
        world.setStatus(task.id, { phase: "completed", exitCode: 0 });
    }
    (a.context.state as Cell<ClusterState>).set(world.state);
    (a.context.observations as Cell<Observations>).set(world.observations);
  }
  function deploy(manifest: string): void {
    const specs = parseValid(manifest).services;
    world.submit({ kind: "put_services", specs, nowMs: world.now });
    for (let step = 0; step < 16; step += 1) tick();
  }

  function simulate({ request, onInput, onInputEnd, exit, print }: MemoryCommand, task: Task) {
    if (!request.stdin) return exit(0);
    let dump = "";
    onInput((text) => {
      dump += text;
    });
    onInputEnd(() => {
      const wasEmpty = readdirSync(directoryOf(dataOf(task))).length === 0;
      writeFiles(directoryOf(dataOf(task)), { PG_VERSION: "17", rows: dump });
      if (wasEmpty && dump !== "invalid") return exit(0);
      void print("stderr", "error: it is no dump").then(() => exit(1));
    });
  }
  const runtime = {
    list: async () =>
      listRunning().map(({ id }) => ({ id, taskId: id, labels: {}, state: { kind: "running" } })),
    openExec: async (id: Task["id"], request: MemoryCommand["request"], { signal }: Session) =>
      new MemorySession(
        request,
        (command) => simulate(command, world.state.tasks.get(id) as Task),
        signal,
      ),
  };

  const cluster = world.state.clusterId;
  const spec = { ...defaultBackup, cron: "@yearly", repository: restic.address, secret: "key" };
  const status = { lineage: "state", cluster, repository: restic.address, repositoryId: "first" };
  world.submit({ kind: "remove_services", services: [...world.state.services.keys()] });
  world.drain("b");
  world.drain("c");
  world.submit(putSecret("key"));
  world.submit(update({ kind: "configure", spec }));
  world.submit(update({ kind: "record", status: { ...status, sinceMs: 0, index: 1 } }));
  world.submit(update({ kind: "cover", isOn: true, rules: [] }));
  for (const manifest of manifests) deploy(manifest);
  for (const [name, { kind }] of world.state.storage ?? [])
    if (kind === "volume") writeFiles(directoryOf(name), { PG_VERSION: "17", rows: "present" });

  const clock = { ...systemClock, now: () => world.now };
  const deps = {
    ...a.context,
    clock,
    submit: (...args: Parameters<typeof a.context.submit>) =>
      a.context.submit(...args).finally(publish),
    runtime: { ...a.context.runtime, ...runtime },
    local: a.local,
    fillVolume: a.fillVolume,
    voters: () => [],
    readSecret: async () => Buffer.from("password"),
    expiryClock: trustClock(clock),
  } as unknown as BackupDeps;
  const daemon = { backups: new NodeBackups(deps) };
  const context = { ...deps, backups: serveBackups(deps, async () => daemon.backups) };
  const client = await serve(t, context, join(root, "api.sock"));
  const timer = setInterval(tick, 40);
  t.teardown(() => clearInterval(timer));

  const backups: BackupView[] = [];
  restic.on(
    "restore",
    `for arg; do [ ! -d "${root}/backups/$arg" ] || cp -a "${root}/backups/$arg/." "$target"; done`,
  );
  const output: string[] = [];
  const session = (overrides: Partial<Session> = {}) =>
    quietSession(client, {
      now: () => world.now,
      note: (text) => output.push(text),
      print: (text) => output.push(text),
      ...overrides,
    });
  return {
    world,
    daemon,
    context,
    client,
    restic,
    starts,
    output,
    deploy,
    directoryOf,
    backupDirectoryOf,
    rowsOf,
    session,
    /** Forgets all that the daemon has in memory and in its staging directory. */
    restartDaemon: () => {
      daemon.backups = new NodeBackups(deps);
    },
    /** The files beside a volume that the state does not record as replaced data. */
    listLeftovers: (volume: string) =>
      readdirSync(dirname(directoryOf(volume))).filter(
        (name) =>
          name !== "_data" &&
          !listReplacedData(world.state).some(({ id }) => name === `.skein-replaced-${id}-_data`),
      ),
    listHalted: () =>
      [...world.state.services]
        .filter(([, service]) => isHalted(service.spec))
        .map(([key]) => key)
        .sort(),
    steer: (service: string, action: "start" | "stop") =>
      world.submit({
        kind: "steer_service",
        service: service as ServiceKey,
        action,
        nowMs: world.now,
      }),
    restore: (volume: string, flags: RestoreFlags = {}, overrides: Partial<Session> = {}) =>
      restoreVolume(session(overrides), volume, { from: "backup", ...flags }),
    /** Returns its id. */
    addBackup(volume: string, files: Files, fields: Partial<BackupView> = {}): string {
      const id = String(backups.length + 1).padStart(8, "0");
      const [namespace = ""] = volume.split("_");
      const common = { kind: "volume", replica: "1", cluster, isEmpty: false, siblings: [] };
      const own = { id, volume, namespace, lineage: namespace, atMs: world.now };
      backups.push({ ...common, ...own, method: "paused", database: "postgres", ...fields });
      writeFiles(backupDirectoryOf(id), files);
      restic.setSnapshots(
        backups.map((backup) => ({ id: backup.id, ...toSnapshotLabels(backup) })),
      );
      return id;
    },
  };
}

type Input = { readonly body?: { readonly step?: string; readonly phase?: string } };

/** A session that calls `action` once the request for this step, phase or route has been carried out. */
export function actingAfter(
  { client }: Pick<Session, "client">,
  last: string,
  action: () => unknown,
) {
  let hasActed = false;
  const finish = async (route: string, { body = {} }: Input) => {
    if (hasActed || (body.step ?? body.phase ?? route) !== last) return;
    hasActed = true;
    await action();
  };
  const call = async (route: never, input: never) => {
    const response = await client.call(route, input);
    await finish(route, input);
    return response;
  };
  async function* stream(route: never, input: never) {
    yield* client.stream(route, input) as AsyncIterable<unknown>;
    await finish(route, input);
  }
  return { client: { call, stream } as unknown as Session["client"] };
}

/** A session that ends at that point, and unlike after Ctrl-C makes no further request. */
export function killedAfter(cluster: Pick<Session, "client">, last: string): Partial<Session> {
  const killed = new AbortController();
  const { signal } = killed;
  const { client } = actingAfter(cluster, last, () => {
    killed.abort();
    signal.throwIfAborted();
  });
  const call = (route: never, input: object) => client.call(route, { ...input, signal } as never);
  return { signal, client: { ...client, call } as unknown as Session["client"] };
}

async function serve(t: Test, context: BackupDeps & { backups: unknown }, socketPath: string) {
  const { self, state, observations, submit, clock } = context;
  const log = { leader: self, term: 1, commitIndex: 1, appliedIndex: 1, hasQuorum: true };
  const facts = () => ({
    self,
    version: "0.0.0",
    state: state.get(),
    observations: observations.get(),
    log: { ...log, voters: [self], learners: [] },
    pending: new Map(),
  });
  const deps = {
    facts,
    submit,
    change: submit,
    clock,
    state,
    raft: { barrier: async () => state.get().index },
    deployGate: createDeployGate(facts),
    subscribe: (listener: () => void) => observations.subscribe(listener),
  } as never;
  const server = await startApiServer({
    handlers: {
      ...bindHandlers(serviceHandlers, deps),
      ...bindHandlers(rolloutHandlers, deps),
      ...bindHandlers(taskHandlers, deps),
      ...bindHandlers(jobHandlers, deps),
      ...bindHandlers(storageHandlers, context as never),
      ...bindHandlers(volumeBackupHandlers, context as never),
      ...bindHandlers(databaseRestoreHandlers, context as never),
    },
    socketPath,
    logger: silentLogger,
    access: {
      checkToken: () => undefined,
      findGrant: () => ({ role: "admin" }),
      watch: () => () => undefined,
    },
  });
  t.teardown(() => server[Symbol.asyncDispose]());
  const client = createApiClient(socketTransport(socketPath));
  const fixed: Readonly<Record<string, unknown>> = {
    status: { quorum: { hasQuorum: true } },
    listProtectedVolumes: [],
    listReleases: [],
    listEvents: { events: [] },
    why: { pending: [] },
  };
  const call = async (route: never, input: never) =>
    fixed[route] ?? (await client.call(route, input));
  return { call, stream: client.stream.bind(client) } as Session["client"];
}
