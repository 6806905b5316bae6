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

/** An engine that works answers in milliseconds; one that goes down may hold the connection. */
const answerTimeoutMs = 5_000;

const networksSchema = z.array(z.object({ Name: z.string(), Id: z.string() }));
const infoSchema = z.object({ LiveRestoreEnabled: z.boolean().default(false) });
const notesSchema = z.object({
  bridge: z.string(),
  bootId: z.string(),
  /** Of each container that stands still: whether it was ended with the engine or the machine. */
  ends: z.record(z.string(), z.boolean()),
});

type Notes = z.infer<typeof notesSchema>;
type ExitedState = Extract<Container["state"], { readonly kind: "exited" }>;

export type EngineLifeOptions = {
  readonly socketPath: string;
  /** Where it is noted what ended how, for the next daemon; absent: nowhere. */
  readonly file?: string | undefined;
  readonly logger: Logger;
};

/**
 * Tells what ended by itself from what ended because the engine or the machine did. The exit code
 * does not: programs that take a SIGTERM well exit 0 either way. Nor does the engine.
 *
 * An engine that is stopped takes no more connections first, then ends its containers, and goes on
 * to answer on the connections that it has. When it starts and finds none running, which only
 * `live-restore` changes, it makes its default bridge anew. So an end that was seen is the
 * container's own if a new connection is answered after it, by the engine with the bridge of before.
 */
export class EngineLife {
  readonly #options: EngineLifeOptions;
  #notes: Notes | undefined;
  #hasRead = false;
  /** Counts how often the engine may have become another one, and for which of them it was asked. */
  #doubts = 1;
  #settledDoubts = 0;
  /**
   * What was listed as running when the engine was found new; wall clock, ms. Where systemd holds the
   * socket, the list may be the old engine's and the answer after it the new one's.
   */
  #outlived: { readonly ids: ReadonlySet<string>; readonly atMs: number } | undefined;

  constructor(options: EngineLifeOptions) {
    this.#options = options;
  }

  /** The connection to the engine was lost. */
  doubt(): void {
    this.#doubts += 1;
  }

  /**
   * The containers as listed, with {@link ExitedState.isInterrupted} where that is so.
   * @throws RuntimeError `engine_unreachable` while that cannot be told, as the engine goes down.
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

  /** What an engine says while it goes down is about itself, and not about what it was asked for. */
  async explain(error: unknown, wanted: Abortable): Promise<unknown> {
    if (!(error instanceof RuntimeError) || error.code === "engine_unreachable") return error;
    try {
      const bridge = await this.#bridge(wanted);
      if (this.#notes === undefined || bridge === this.#notes.bridge) return error;
    } catch {
      // It goes down, or is gone by now.
    }
    const message = `The container engine was stopped meanwhile. ${error.message}`;
    return new RuntimeError("engine_unreachable", message, { cause: error });
  }

  /** Whether the containers that ran have ended with the engine, or the machine. */
  async #isNew(
    before: Notes,
    { bridge, bootId }: Pick<Notes, "bridge" | "bootId">,
    wanted: Abortable,
  ): Promise<boolean> {
    if (bootId !== before.bootId) return true;
    if (bridge === before.bridge) return false;
    // With live restore they go on without it; the bridge is new where all have ended by themselves.
    const info = infoSchema.parse(await this.#ask("/info", wanted));
    return !info.LiveRestoreEnabled;
  }

  /** Empty where the engine was told to have none. */
  async #bridge(wanted: Abortable): Promise<string> {
    const filters = encodeURIComponent(JSON.stringify({ name: ["bridge"] }));
    const networks = networksSchema.parse(await this.#ask(`/networks?filters=${filters}`, wanted));
    return networks.find(({ Name }) => Name === "bridge")?.Id ?? "";
  }

  /** On a connection of its own: one from before would be answered until the very end. */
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
      const message = `The container engine at ${socketPath} takes no connection: it may be going down (${messageOf(error)}).`;
      throw new RuntimeError("engine_unreachable", message, { cause: error });
    }
  }

  async #read(): Promise<Notes | undefined> {
    const { file } = this.#options;
    if (this.#hasRead || file === undefined) return this.#notes;
    const text = await readFile(file, "utf8").catch(() => undefined);
    this.#hasRead = true;
    // What nobody can read tells as much as none: exit codes count then.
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
      // A full disk must not keep containers from being seen.
      logger.warn({ reason: messageOf(error) }, "how containers ended cannot be noted");
    }
  }
}

/** One container may end more than once. */
function keyOf({ id, state }: { readonly id: string; readonly state: ExitedState }): string {
  return `${id} ${state.finishedAtMs}`;
}

/** Another one after each start of the machine; empty where the system has none. */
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
