// Pulls missing images and classifies pull errors.

import { z } from "zod";
import { type Abortable, type Clock, messageOf, raceAbort } from "../../../../../lib/index.ts";
import type { FailureDetails } from "../../../../../model/reasons/schemas.ts";
import { registryOf } from "../../../../../model/spec/images/registry-login.ts";
import { isPinned, isPinTag, withoutPin } from "../../../../../model/spec/index.ts";
import type { PullOptions } from "../../../container-runtime.ts";
import { RationedPullError, RuntimeError } from "../../../errors.ts";
import { pauseImage } from "../../../sandbox.ts";
import { type DockerEngine, extractEngineMessage, ignoreStatus } from "../docker-engine.ts";
import { readLines } from "../streams/docker-lines.ts";
import { buildAuthConfig, isAuthError, isRateLimitError } from "./docker-login.ts";
import { inspectImage } from "./incomplete-images.ts";
import { findProgressError } from "./progress-line.ts";
import { type PullLine, PullMeter, pullLineSchema } from "./pull-meter.ts";
import { type DownloadQueue, PullWatchdog, pullStallMs } from "./pull-watchdog.ts";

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

type ImageSettings = z.infer<typeof imageSchema>["Config"];

type CachedImage = {
  readonly atMs: number;
  readonly volumes: readonly string[];
  /** Only for a name that cannot move to another image. */
  readonly settings?: ImageSettings;
};

/** Caches which images are present, and what pinned ones declare, to save each start inspections. */
export class DockerImages {
  readonly #engine: DockerEngine;
  readonly #clock: Clock;
  readonly #cache = new Map<string, CachedImage>();
  readonly #queue: DownloadQueue = { advancedAtMs: Number.NEGATIVE_INFINITY };
  #pauseImport: Promise<void> | undefined;

  constructor(engine: DockerEngine, clock: Clock) {
    this.#engine = engine;
    this.#clock = clock;
  }

  /** Pulls an image if needed, and returns the volume paths that it declares. */
  async ensure(image: string, options: PullOptions): Promise<readonly string[]> {
    const cached = this.#findCached(image);
    if (cached !== undefined) return cached.volumes;
    if (image === pauseImage) {
      this.#pauseImport ??= ensurePauseImage(this.#engine).finally(() => {
        this.#pauseImport = undefined;
      });
      await raceAbort(this.#pauseImport, options.signal);
    }
    const parts = { engine: this.#engine, clock: this.#clock, queue: this.#queue };
    const volumes = image === pauseImage ? [] : await ensureDockerImage(parts, image, options);
    this.#store(image, { volumes });
    return volumes;
  }

  /**
   * Learns from an inspection that was made elsewhere, as before each start of a pinned image.
   * Undefined means that the engine does not have the image.
   */
  recordInspection(image: string, inspection: unknown): void {
    if (inspection === undefined) this.evict(image);
    const isImmutable = isPinned(image) || isPinTag(image);
    const settings = isImmutable ? imageSchema.safeParse(inspection).data?.Config : undefined;
    if (settings) this.#store(image, { volumes: Object.keys(settings.Volumes ?? {}), settings });
  }

  /** Returns the image's `USER`, or an empty string. */
  async readUser(image: string, options: Abortable): Promise<string> {
    return (await this.#readSettings(image, options))?.User ?? "";
  }

  async readCommand(image: string, options: Abortable) {
    const settings = await this.#readSettings(image, options);
    // `ENTRYPOINT [""]` clears that of the base image.
    return {
      entrypoint: settings?.Entrypoint?.[0] ? settings.Entrypoint : [],
      command: settings?.Cmd ?? [],
    };
  }

  /** Evicts an image from the cache, and returns whether it was cached. */
  evict(image: string): boolean {
    return this.#cache.delete(image);
  }

  async #readSettings(image: string, options: Abortable): Promise<ImageSettings> {
    const cached = this.#findCached(image)?.settings;
    if (cached !== undefined) return cached;
    return imageSchema.parse(await inspectImage(this.#engine, image, options)).Config;
  }

  #findCached(image: string): CachedImage | undefined {
    const cached = this.#cache.get(image);
    if (cached === undefined) return undefined;
    return this.#clock.monotonic() - cached.atMs < cacheTtlMs ? cached : undefined;
  }

  #store(image: string, found: Omit<CachedImage, "atMs">): void {
    if (this.#cache.size >= maxCached) this.#cache.clear();
    this.#cache.set(image, { ...found, atMs: this.#clock.monotonic() });
  }
}

async function ensurePauseImage(engine: DockerEngine): Promise<void> {
  if (await inspectVolumes(engine, pauseImage, { signal: engine.closedSignal })) return;
  const { importPauseImage } = await import("../sandbox/pause-image.ts");
  await importPauseImage(engine);
}

type PullParts = {
  readonly engine: DockerEngine;
  readonly clock: Clock;
  readonly queue: DownloadQueue;
};

/** Prefers the local image, so that a registry outage does not prevent starts. */
async function ensureDockerImage(
  { engine, clock, queue }: PullParts,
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
  const cancel = new AbortController();
  const combined = AbortSignal.any([signal, cancel.signal]);
  const watchdog = new PullWatchdog(clock, queue);
  watchdog.untilStalled({ signal: combined }).then(
    () => cancel.abort(),
    () => undefined,
  );
  const meter = new PullMeter();
  let hasManifest = false;
  const onLine = (line: PullLine) => {
    // Docker reports on a tag or a layer only once it has the manifest.
    hasManifest ||= line.id !== undefined;
    const progress = meter.read(line);
    watchdog.read(line, { isDownloaded: progress.step === "unpacking" });
    onProgress?.(progress);
  };
  try {
    return await pull(engine, image, { login, signal: combined, onLine });
  } catch (error) {
    signal.throwIfAborted();
    if (combined.aborted) {
      const reason = "the registry did not respond in time";
      throw imageNotFoundError(image, reason, error, { imageProblem: "timeout", hasManifest });
    }
    if (error instanceof RuntimeError && error.code === "engine_unreachable") throw error;
    const reason = extractEngineMessage(error);
    // Podman may fail on a layer before it has reported any.
    hasManifest ||= /\b(?:blobs?|layers?) |\/blobs\//i.test(reason);
    throw imageNotFoundError(image, reason, error, { hasManifest });
  } finally {
    cancel.abort();
  }
}

/** Returns the image's declared volume paths, or undefined if it is not present. */
async function inspectVolumes(
  engine: DockerEngine,
  image: string,
  { signal }: Abortable,
): Promise<readonly string[] | undefined> {
  const found = await inspectImage(engine, image, { signal }).catch(ignoreStatus(404));
  if (found === undefined) return undefined;
  return Object.keys(imageSchema.safeParse(found).data?.Config?.Volumes ?? {});
}

async function pull(
  engine: DockerEngine,
  image: string,
  { login, signal, onLine }: PullOptions & { readonly onLine: (line: PullLine) => void },
): Promise<readonly string[]> {
  const stream = await engine.stream(
    `The image ${image} cannot be pulled`,
    (abortSignal) => engine.docker.pull(image, { ...buildAuthConfig(image, login), abortSignal }),
    { signal, timeoutMs: pullStallMs },
  );
  for await (const text of readLines(stream)) {
    const line = parsePullLine(text);
    const failure = findProgressError(line);
    if (failure !== undefined) throw new Error(failure);
    onLine(line);
  }
  signal.throwIfAborted();
  const volumes = await inspectVolumes(engine, image, { signal });
  if (volumes === undefined)
    throw new Error("the pull finished, but the engine does not have the image");
  return volumes;
}

function parsePullLine(text: string): PullLine {
  try {
    return pullLineSchema.parse(JSON.parse(text));
  } catch (error) {
    return { error: `cannot parse the engine's response (${messageOf(error)})` };
  }
}

/** Classifies the engine's error message for a failed pull. */
function classifyPull(engineText: string): FailureDetails["imageProblem"] {
  if (isRateLimitError(engineText)) return "rate_limited";
  if (isAuthError(engineText)) return "denied";
  if (/timeout|timed out/i.test(engineText)) return "timeout";
  return engineText.includes("dial tcp") ? "unreachable" : undefined;
}

type PullFailure = {
  readonly imageProblem?: FailureDetails["imageProblem"];
  /** Whether the registry had served the manifest before the pull failed. */
  readonly hasManifest?: boolean;
};

export function imageNotFoundError(
  image: string,
  reason: string,
  cause: unknown,
  { imageProblem = classifyPull(reason), hasManifest = false }: PullFailure = {},
): RuntimeError {
  const registry = registryOf(image);
  const isLimited = imageProblem === "rate_limited";
  const problem = isLimited ? `the rate limit of ${registry} is reached (${reason})` : reason;
  const details: FailureDetails = {
    image: withoutPin(image),
    summary: `The image ${withoutPin(image)} cannot be pulled: ${problem}`,
    ...(imageProblem && { imageProblem }),
    ...((isLimited || imageProblem === "denied") && { registry }),
  };
  const login = `skein registry login ${registry}`;
  let advice = "";
  if (isLimited) {
    advice = ` To raise the limit, give the cluster credentials: ${login}`;
  } else if (imageProblem === "denied") {
    advice = ` If it is private, give the cluster credentials for its registry: ${login}`;
  }
  const remedy = hasManifest && imageProblem === undefined ? layerRemedy : undefined;
  const isRationed = isLimited ? concernsAllowance(registry, reason, hasManifest) : hasManifest;
  const PullError = isRationed ? RationedPullError : RuntimeError;
  return new PullError(
    "image_not_found",
    `The image ${image} is not on this machine and cannot be pulled: ${problem}.${advice}`,
    { cause, reason: "image_unavailable", details: { ...details, ...(remedy && { remedy }) } },
  );
}

/** Docker Hub's allowance lasts for hours. Any other refusal with status 429 ends within seconds. */
function concernsAllowance(registry: string, reason: string, hasManifest: boolean): boolean {
  // A mirror relays Docker Hub's message.
  if (/pull rate limit/i.test(reason)) return true;
  // The containerd store may report only the status.
  return registry === "docker.io" && (hasManifest || /unexpected status/i.test(reason));
}

const layerRemedy =
  "check that the registry serves the image's layers, and that the node has disk space for them. The node tries again by itself, or when you restart the service";
