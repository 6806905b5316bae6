// Pulls missing images and classifies pull errors.

import { z } from "zod";
import { type Abortable, type Clock, messageOf, raceAbort } from "../../../../../lib/index.ts";
import { timeoutSignal } from "../../../../../lib/io/system.ts";
import type { FailureDetails } from "../../../../../model/reasons/schemas.ts";
import { registryOf } from "../../../../../model/spec/images/registry-login.ts";
import { isPinTag, withoutPin } from "../../../../../model/spec/index.ts";
import type { PullOptions } from "../../../container-runtime.ts";
import { RuntimeError } from "../../../errors.ts";
import { pauseImage } from "../../../sandbox.ts";
import { type DockerEngine, engineStatusOf, extractEngineMessage } from "../docker-engine.ts";
import { readLines } from "../streams/docker-lines.ts";
import { buildAuthConfig, isAuthError } from "./docker-login.ts";
import { inspectImage } from "./incomplete-images.ts";
import { findProgressError } from "./progress-line.ts";
import { PullMeter, pullLineSchema } from "./pull-meter.ts";

const pullTimeoutMs = 15 * 60_000;
/** A pull with no progress for this long is cancelled. */
const pullStallMs = 90_000;

const imageReference = /^[a-z0-9][a-z0-9._/:@-]{0,511}$/i;

const imageSchema = z.object({
  Config: z
    .object({
      User: z.string().nullish(),
      Entrypoint: z.array(z.string()).nullish(),
      Cmd: z.array(z.string()).nullish(),
      Volumes: z.record(z.string(), z.unknown()).nullish(),
    })
    .nullish(),
});

/** Short, so that a removed image is noticed even before a start fails. */
const cacheTtlMs = 60_000;
const maxCached = 1_000;

type CachedImage = { readonly atMs: number; readonly volumes: readonly string[] };

/** Caches which images are present, so that ten replicas cost one inspection. */
export class DockerImages {
  readonly #engine: DockerEngine;
  readonly #clock: Clock;
  readonly #cache = new Map<string, CachedImage>();
  #pauseImport: Promise<void> | undefined;

  constructor(engine: DockerEngine, clock: Clock) {
    this.#engine = engine;
    this.#clock = clock;
  }

  /** Pulls an image if needed, and returns the volume paths that it declares. */
  async ensure(image: string, options: PullOptions): Promise<readonly string[]> {
    const cached = this.#cache.get(image);
    if (cached !== undefined && this.#clock.monotonic() - cached.atMs < cacheTtlMs)
      return cached.volumes;
    if (image === pauseImage) {
      this.#pauseImport ??= ensurePauseImage(this.#engine).finally(() => {
        this.#pauseImport = undefined;
      });
      await raceAbort(this.#pauseImport, options.signal);
    }
    const volumes =
      image === pauseImage ? [] : await ensureDockerImage(this.#engine, image, options);
    if (this.#cache.size >= maxCached) this.#cache.clear();
    this.#cache.set(image, { atMs: this.#clock.monotonic(), volumes });
    return volumes;
  }

  /** Returns the image's `USER`, or an empty string. */
  async readUser(image: string, options: Abortable): Promise<string> {
    return imageSchema.parse(await inspectImage(this.#engine, image, options)).Config?.User ?? "";
  }

  async readCommand(image: string, options: Abortable) {
    const { Config } = imageSchema.parse(await inspectImage(this.#engine, image, options));
    // `ENTRYPOINT [""]` clears that of the base image.
    return {
      entrypoint: Config?.Entrypoint?.[0] ? Config.Entrypoint : [],
      command: Config?.Cmd ?? [],
    };
  }

  /** Evicts an image from the cache, and returns whether it was cached. */
  evict(image: string): boolean {
    return this.#cache.delete(image);
  }
}

async function ensurePauseImage(engine: DockerEngine): Promise<void> {
  if (await inspectVolumes(engine, pauseImage, { signal: engine.closedSignal })) return;
  const { importPauseImage } = await import("../sandbox/pause-image.ts");
  await importPauseImage(engine);
}

/** Prefers the local image, so that a registry outage does not prevent starts. */
async function ensureDockerImage(
  engine: DockerEngine,
  image: string,
  { login, signal, onProgress }: PullOptions,
): Promise<readonly string[]> {
  // Validated because it becomes part of a request path.
  if (!imageReference.test(image) || image.includes("..")) {
    throw imageNotFoundError(image, "it is not a valid image reference", undefined);
  }
  const present = await inspectVolumes(engine, image, { signal });
  if (present !== undefined) return present;
  if (isPinTag(image))
    throw imageNotFoundError(image, "it was removed, and no registry has it", undefined);
  const timeout = timeoutSignal(pullTimeoutMs);
  const stall = new AbortController();
  const timer = setTimeout(() => stall.abort(), pullStallMs);
  const combined = AbortSignal.any([signal, timeout, stall.signal]);
  try {
    return await pull(engine, image, {
      login,
      signal: combined,
      onProgress: (progress) => {
        timer.refresh();
        onProgress?.(progress);
      },
    });
  } catch (error) {
    signal.throwIfAborted();
    if (stall.signal.aborted || timeout.aborted) {
      throw imageNotFoundError(image, "the registry did not respond in time", error, "timeout");
    }
    if (error instanceof RuntimeError && error.code === "engine_unreachable") throw error;
    throw imageNotFoundError(image, extractEngineMessage(error), error);
  } finally {
    clearTimeout(timer);
  }
}

/** Returns the image's declared volume paths, or undefined if it is not present. */
async function inspectVolumes(
  engine: DockerEngine,
  image: string,
  { signal }: Abortable,
): Promise<readonly string[] | undefined> {
  try {
    const found = await inspectImage(engine, image, { signal });
    return Object.keys(imageSchema.safeParse(found).data?.Config?.Volumes ?? {});
  } catch (error) {
    if (engineStatusOf(error) === 404) return undefined;
    throw error;
  }
}

async function pull(
  engine: DockerEngine,
  image: string,
  { login, signal, onProgress }: PullOptions,
): Promise<readonly string[]> {
  const stream = await engine.stream(
    `The image ${image} cannot be pulled`,
    (abortSignal) => engine.docker.pull(image, { ...buildAuthConfig(image, login), abortSignal }),
    { signal, timeoutMs: pullStallMs },
  );
  const meter = new PullMeter();
  for await (const text of readLines(stream)) {
    const line = parsePullLine(text);
    const failure = findProgressError(line);
    if (failure !== undefined) throw new Error(failure);
    onProgress?.(meter.read(line));
  }
  signal.throwIfAborted();
  const volumes = await inspectVolumes(engine, image, { signal });
  if (volumes === undefined)
    throw new Error("the pull finished, but the engine does not have the image");
  return volumes;
}

function parsePullLine(text: string): z.infer<typeof pullLineSchema> {
  try {
    return pullLineSchema.parse(JSON.parse(text));
  } catch (error) {
    return { error: `cannot parse the engine's response (${messageOf(error)})` };
  }
}

/** Classifies the engine's error message for a failed pull. */
function classifyPull(engineText: string): FailureDetails["imageProblem"] {
  if (isAuthError(engineText)) return "denied";
  if (/timeout|timed out/i.test(engineText)) return "timeout";
  return engineText.includes("dial tcp") ? "unreachable" : undefined;
}

export function imageNotFoundError(
  image: string,
  reason: string,
  cause: unknown,
  imageProblem = classifyPull(reason),
): RuntimeError {
  const details = {
    image: withoutPin(image),
    summary: `The image ${withoutPin(image)} cannot be pulled: ${reason}`,
    ...(imageProblem && { imageProblem }),
    ...(imageProblem === "denied" && { registry: registryOf(image) }),
  };
  const remedy =
    imageProblem === "denied"
      ? ` If it is private, give the cluster credentials for its registry: skein registry login ${registryOf(image)}`
      : "";
  return new RuntimeError(
    "image_not_found",
    `The image ${image} is not on this machine and cannot be pulled: ${reason}.${remedy}`,
    { cause, reason: "image_unavailable", details },
  );
}
