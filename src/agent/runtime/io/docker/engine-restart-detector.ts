// Detects engine restarts and host reboots, so that the container exits they cause are not counted
// as failures.

import { dirname } from "node:path";
import { json } from "node:stream/consumers";
import { z } from "zod";
import { type Abortable, type Logger, messageOf } from "../../../../lib/index.ts";
import { createDirectorySync, writeFileAtomic } from "../../../../lib/io/atomic-file.ts";
import { readBootId } from "../../../../lib/io/boot-id.ts";
import { http } from "../../../../lib/io/http.ts";
import { tryReadJson } from "../../../../lib/io/read-file.ts";
import { systemClock, timeoutSignal } from "../../../../lib/io/system.ts";
import type { Container } from "../../container-runtime.ts";
import { RuntimeError } from "../../errors.ts";

/**
 * A healthy engine responds in milliseconds. One that is shutting down may hold the connection
 * open.
 */
const responseTimeoutMs = 5_000;

const networksSchema = z.array(z.object({ Name: z.string(), Id: z.string() }));
const infoSchema = z.object({ LiveRestoreEnabled: z.boolean().default(false) });
const recordSchema = z.object({
  bridge: z.string(),
  bootId: z.string(),
  /** The `live-restore` setting of the engine that has this bridge. Absent before 0.5. */
  hasLiveRestore: z.boolean().optional(),
  /** For each container exit: whether the engine or the host caused it. */
  ends: z.record(z.string(), z.boolean()),
});

type EngineRecord = z.infer<typeof recordSchema>;
type EngineFacts = Omit<EngineRecord, "ends">;
type ExitedState = Extract<Container["state"], { readonly kind: "exited" }>;

export type EngineRestartDetectorOptions = {
  readonly socketPath: string;
  readonly apiVersion?: () => string | undefined;
  /** The file that persists the classified exits. If absent, they are kept only in memory. */
  readonly file?: string | undefined;
  readonly logger: Logger;
};

/**
 * Classifies container exits. The engine does not report their cause, and a program that handles
 * SIGTERM exits 0 either way.
 *
 * A stopping engine first refuses new connections, then stops its containers, while still
 * responding on open connections. It recreates its default bridge when it starts with no running
 * containers, which is always the case without `live-restore`. So a container exited on its own if
 * a new connection afterwards reaches an engine with the same bridge.
 */
export class EngineRestartDetector {
  readonly #options: EngineRestartDetectorOptions;
  #record: EngineRecord | undefined;
  #hasRead = false;
  /**
   * Incremented whenever the engine may have restarted. The second field is the last value checked.
   */
  #generation = 1;
  #checkedGeneration = 0;
  /**
   * The containers listed as running when a restart was detected, and the wall-clock time. With
   * systemd socket activation, that listing may have come from the old engine.
   */
  #runningAtRestart: { readonly ids: ReadonlySet<string>; readonly atMs: number } | undefined;

  constructor(options: EngineRestartDetectorOptions) {
    this.#options = options;
  }

  /** Records that the connection to the engine was lost. */
  markDisconnected(): void {
    this.#generation += 1;
  }

  /**
   * Returns the containers with {@link ExitedState.isInterrupted} set where it applies.
   * @throws RuntimeError `engine_unreachable` while the engine is shutting down.
   */
  async classifyExits(
    containers: readonly Container[],
    options: Abortable,
  ): Promise<readonly Container[]> {
    const record = this.#read();
    const exited = containers.flatMap((each) =>
      each.state.kind === "exited" ? [{ ...each, state: each.state }] : [],
    );
    const isKnown = exited.every((each) => record?.ends[exitKey(each)] !== undefined);
    const generation = this.#generation;
    if (generation !== this.#checkedGeneration || !isKnown) {
      const engine = await this.#readEngine(
        record,
        generation !== this.#checkedGeneration,
        options,
      );
      const hasRestarted = record !== undefined && hasStoppedContainers(record, engine);
      if (hasRestarted) {
        const running = containers.filter(({ state }) => state.kind !== "exited");
        this.#runningAtRestart = {
          ids: new Set(running.map(({ id }) => id)),
          atMs: systemClock.now(),
        };
      }
      const { ids, atMs = 0 } = this.#runningAtRestart ?? {};
      const ends = exited.map((each) => {
        const exitedBeforeRestart = ids?.has(each.id) === true && each.state.finishedAtMs <= atMs;
        return [
          exitKey(each),
          record?.ends[exitKey(each)] ?? (hasRestarted || exitedBeforeRestart),
        ] as const;
      });
      await this.#write({ ...engine, ends: Object.fromEntries(ends) });
      this.#checkedGeneration = generation;
    }
    return containers.map((each) => {
      if (each.state.kind !== "exited") return each;
      const isInterrupted = this.#record?.ends[exitKey({ ...each, state: each.state })] === true;
      return isInterrupted ? { ...each, state: { ...each.state, isInterrupted } } : each;
    });
  }

  /**
   * Converts an error to `engine_unreachable` if the engine was shutting down, since the request
   * did not cause it.
   */
  async classifyError(error: unknown, options: Abortable): Promise<unknown> {
    if (!(error instanceof RuntimeError) || error.code === "engine_unreachable") return error;
    try {
      const bridge = await this.#readBridgeId(options);
      if (this.#record === undefined || bridge === this.#record.bridge) return error;
    } catch {
      // The engine is shutting down or has stopped.
    }
    const message = `The container engine stopped during the request. ${error.message}`;
    return new RuntimeError("engine_unreachable", message, { cause: error });
  }

  /** `/info` is slow on a busy engine, so the setting is read only if this may be a new engine. */
  async #readEngine(
    before: EngineFacts | undefined,
    hasReconnected: boolean,
    options: Abortable,
  ): Promise<EngineFacts> {
    const readSetting = async () =>
      infoSchema.parse(await this.#get("/info", options)).LiveRestoreEnabled;
    let hasLiveRestore = before?.hasLiveRestore;
    // Read it before the bridge, so that a new engine's setting is never stored with an old bridge.
    if (hasReconnected) hasLiveRestore = await readSetting().catch(() => before?.hasLiveRestore);
    const bridge = await this.#readBridgeId(options);
    if (before !== undefined && bridge !== before.bridge) hasLiveRestore = await readSetting();
    return { bridge, bootId: await readBootId().catch(() => ""), hasLiveRestore };
  }

  /** Returns the default bridge's id, or an empty string if it is disabled. */
  async #readBridgeId(options: Abortable): Promise<string> {
    const filters = encodeURIComponent(JSON.stringify({ name: ["bridge"] }));
    const networks = networksSchema.parse(await this.#get(`/networks?filters=${filters}`, options));
    return networks.find(({ Name }) => Name === "bridge")?.Id ?? "";
  }

  /** Uses a new connection, because a stopping engine still responds on existing ones. */
  async #get(endpoint: string, { signal }: Abortable): Promise<unknown> {
    const { socketPath } = this.#options;
    const version = this.#options.apiVersion?.();
    const path = version === undefined ? endpoint : `/v${version}${endpoint}`;
    const { promise, resolve, reject } = Promise.withResolvers<unknown>();
    const requestSignal = timeoutSignal(responseTimeoutMs, signal);
    const request = http.request(
      { socketPath, path, agent: false, signal: requestSignal },
      (response) => {
        if (response.statusCode === 200) json(response).then(resolve, reject);
        else reject(new Error(`status ${response.statusCode}`));
      },
    );
    request.on("error", reject);
    request.end();
    try {
      return await promise;
    } catch (error) {
      signal.throwIfAborted();
      const message = `The container engine at ${socketPath} is not accepting connections and may be shutting down (${messageOf(error)}).`;
      throw new RuntimeError("engine_unreachable", message, { cause: error });
    }
  }

  #read(): EngineRecord | undefined {
    const { file } = this.#options;
    if (this.#hasRead || file === undefined) return this.#record;
    this.#hasRead = true;
    // Treat a corrupt file as missing. Exits are then judged by their exit codes.
    this.#record = tryReadJson(file, recordSchema);
    return this.#record;
  }

  async #write(record: EngineRecord): Promise<void> {
    const isSame = JSON.stringify(record) === JSON.stringify(this.#record);
    this.#record = record;
    const { file, logger } = this.#options;
    if (isSame || file === undefined) return;
    try {
      createDirectorySync(dirname(file));
      await writeFileAtomic(file, JSON.stringify(record));
    } catch (error) {
      // A full disk must not make listings fail.
      logger.warn(
        { reason: messageOf(error) },
        "cannot save the causes of container exits; check the data directory's disk space and permissions",
      );
    }
  }
}

/** Whether an engine restart or a reboot has terminated the running containers. */
function hasStoppedContainers(before: EngineFacts, now: EngineFacts): boolean {
  if (now.bootId !== before.bootId) return true;
  if (now.bridge === before.bridge) return false;
  // Containers survive only if both engines have live restore. Otherwise the old one stops them at
  // its end, or the new one at its start. If they survive, a new bridge means that all had exited.
  const haveSurvived = before.hasLiveRestore !== false && now.hasLiveRestore === true;
  return !haveSurvived;
}

/** Identifies an exit. A container can exit more than once. */
function exitKey({ id, state }: { readonly id: string; readonly state: ExitedState }): string {
  return `${id} ${state.finishedAtMs}`;
}
