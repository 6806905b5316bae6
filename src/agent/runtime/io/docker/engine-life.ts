// Detects engine restarts and host reboots, so that the container exits they cause are not counted
// as failures.

import { readFile } from "node:fs/promises";
import { dirname } from "node:path";
import { json } from "node:stream/consumers";
import { z } from "zod";
import { type Abortable, type Logger, messageOf } from "../../../../lib/index.ts";
import { createDirectorySync, writeFileAtomic } from "../../../../lib/io/atomic-file.ts";
import { http } from "../../../../lib/io/http.ts";
import { systemClock, timeoutSignal } from "../../../../lib/io/system.ts";
import type { Container } from "../../container-runtime.ts";
import { RuntimeError } from "../../errors.ts";

/**
 * A healthy engine responds in milliseconds. One that is shutting down may hold the connection
 * open.
 */
const answerTimeoutMs = 5_000;

const networksSchema = z.array(z.object({ Name: z.string(), Id: z.string() }));
const infoSchema = z.object({ LiveRestoreEnabled: z.boolean().default(false) });
const notesSchema = z.object({
  bridge: z.string(),
  bootId: z.string(),
  /** For each container exit: whether the engine or the host caused it. */
  ends: z.record(z.string(), z.boolean()),
});

type Notes = z.infer<typeof notesSchema>;
type ExitedState = Extract<Container["state"], { readonly kind: "exited" }>;

export type EngineLifeOptions = {
  readonly socketPath: string;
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
export class EngineLife {
  readonly #options: EngineLifeOptions;
  #notes: Notes | undefined;
  #hasRead = false;
  /**
   * Incremented whenever the engine may have restarted. The second field is the last value checked.
   */
  #doubts = 1;
  #settledDoubts = 0;
  /**
   * The containers listed as running when a restart was detected, and the wall-clock time. With
   * systemd socket activation, that listing may have come from the old engine.
   */
  #outlived: { readonly ids: ReadonlySet<string>; readonly atMs: number } | undefined;

  constructor(options: EngineLifeOptions) {
    this.#options = options;
  }

  /** Records that the connection to the engine was lost. */
  doubt(): void {
    this.#doubts += 1;
  }

  /**
   * Returns the containers with {@link ExitedState.isInterrupted} set where it applies.
   * @throws RuntimeError `engine_unreachable` while the engine is shutting down.
   */
  async judge(containers: readonly Container[], wanted: Abortable): Promise<readonly Container[]> {
    const notes = await this.#read();
    const ended = containers.flatMap((each) =>
      each.state.kind === "exited" ? [{ ...each, state: each.state }] : [],
    );
    const isKnown = ended.every((each) => notes?.ends[keyOf(each)] !== undefined);
    const doubts = this.#doubts;
    if (doubts !== this.#settledDoubts || !isKnown) {
      const bridge = await this.#bridge(wanted);
      const bootId = await readBootId();
      const isNew = notes !== undefined && (await this.#isNew(notes, { bridge, bootId }, wanted));
      if (isNew) {
        const running = containers.filter(({ state }) => state.kind !== "exited");
        this.#outlived = { ids: new Set(running.map(({ id }) => id)), atMs: systemClock.now() };
      }
      const { ids, atMs = 0 } = this.#outlived ?? {};
      const ends = ended.map((each) => {
        const wasOver = ids?.has(each.id) === true && each.state.finishedAtMs <= atMs;
        return [keyOf(each), notes?.ends[keyOf(each)] ?? (isNew || wasOver)] as const;
      });
      await this.#write({ bridge, bootId, ends: Object.fromEntries(ends) });
      this.#settledDoubts = doubts;
    }
    return containers.map((each) => {
      if (each.state.kind !== "exited") return each;
      const isInterrupted = this.#notes?.ends[keyOf({ ...each, state: each.state })] === true;
      return isInterrupted ? { ...each, state: { ...each.state, isInterrupted } } : each;
    });
  }

  /**
   * Converts an error to `engine_unreachable` if the engine was shutting down, since the request
   * did not cause it.
   */
  async explain(error: unknown, wanted: Abortable): Promise<unknown> {
    if (!(error instanceof RuntimeError) || error.code === "engine_unreachable") return error;
    try {
      const bridge = await this.#bridge(wanted);
      if (this.#notes === undefined || bridge === this.#notes.bridge) return error;
    } catch {
      // The engine is shutting down or has stopped.
    }
    const message = `The container engine stopped during the request. ${error.message}`;
    return new RuntimeError("engine_unreachable", message, { cause: error });
  }

  /** Whether an engine restart or a reboot has terminated the running containers. */
  async #isNew(
    before: Notes,
    { bridge, bootId }: Pick<Notes, "bridge" | "bootId">,
    wanted: Abortable,
  ): Promise<boolean> {
    if (bootId !== before.bootId) return true;
    if (bridge === before.bridge) return false;
    // With live restore, containers survive the restart. A new bridge then means that all had
    // exited on their own.
    const info = infoSchema.parse(await this.#ask("/info", wanted));
    return !info.LiveRestoreEnabled;
  }

  /** Returns the default bridge's id, or an empty string if it is disabled. */
  async #bridge(wanted: Abortable): Promise<string> {
    const filters = encodeURIComponent(JSON.stringify({ name: ["bridge"] }));
    const networks = networksSchema.parse(await this.#ask(`/networks?filters=${filters}`, wanted));
    return networks.find(({ Name }) => Name === "bridge")?.Id ?? "";
  }

  /** Uses a new connection, because a stopping engine still responds on existing ones. */
  async #ask(path: string, { signal }: Abortable): Promise<unknown> {
    const { socketPath } = this.#options;
    const { promise, resolve, reject } = Promise.withResolvers<unknown>();
    const limited = timeoutSignal(answerTimeoutMs, signal);
    const asking = http.request({ socketPath, path, agent: false, signal: limited }, (response) => {
      if (response.statusCode === 200) json(response).then(resolve, reject);
      else reject(new Error(`status ${response.statusCode}`));
    });
    asking.on("error", reject);
    asking.end();
    try {
      return await promise;
    } catch (error) {
      signal.throwIfAborted();
      const message = `The container engine at ${socketPath} is not accepting connections and may be shutting down (${messageOf(error)}).`;
      throw new RuntimeError("engine_unreachable", message, { cause: error });
    }
  }

  async #read(): Promise<Notes | undefined> {
    const { file } = this.#options;
    if (this.#hasRead || file === undefined) return this.#notes;
    const text = await readFile(file, "utf8").catch(() => undefined);
    this.#hasRead = true;
    // Treat a corrupt file as missing. Exits are then judged by their exit codes.
    this.#notes = text === undefined ? undefined : notesSchema.safeParse(parsed(text)).data;
    return this.#notes;
  }

  async #write(notes: Notes): Promise<void> {
    const isSame = JSON.stringify(notes) === JSON.stringify(this.#notes);
    this.#notes = notes;
    const { file, logger } = this.#options;
    if (isSame || file === undefined) return;
    try {
      createDirectorySync(dirname(file));
      await writeFileAtomic(file, JSON.stringify(notes));
    } catch (error) {
      // A full disk must not make listings fail.
      logger.warn({ reason: messageOf(error) }, "cannot save the causes of container exits");
    }
  }
}

/** Identifies an exit. A container can exit more than once. */
function keyOf({ id, state }: { readonly id: string; readonly state: ExitedState }): string {
  return `${id} ${state.finishedAtMs}`;
}

/** Returns an id that changes with every boot, or an empty string if the system has none. */
async function readBootId(): Promise<string> {
  const text = await readFile("/proc/sys/kernel/random/boot_id", "utf8").catch(() => "");
  return text.trim();
}

function parsed(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
