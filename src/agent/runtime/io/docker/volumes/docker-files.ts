// Copies files into and out of containers through Docker's archive API.

import type { IncomingMessage } from "node:http";
import { posix } from "node:path";
import { Readable } from "node:stream";
import { z } from "zod";
import type { Abortable } from "../../../../../lib/index.ts";
import { longestTimerMs } from "../../../../../lib/io/system.ts";
import { formatSeconds } from "../../../../../lib/units.ts";
import type { ContainerFiles, ContainerPathStat } from "../../../container-files.ts";
import { RuntimeError } from "../../../errors.ts";
import type { OwnedDockerContainers } from "../containers/docker-lifecycle.ts";
import { type DockerEngine, engineStatusOf } from "../docker-engine.ts";
import { emptyArchive, verifyTarComplete } from "./tar-entries.ts";

/** The engine locks a container during a copy, which blocks its health checks and its stop. */
const stallTimeoutMs = 60_000;

const statSchema = z.object({
  mode: z.number(),
  linkTarget: z.string().default(""),
  size: z.number().optional(),
  mtime: z.string().optional(),
});
const mountsSchema = z.object({
  Mounts: z.array(z.object({ Type: z.string(), Destination: z.string() })).nullish(),
  HostConfig: z.object({ Tmpfs: z.record(z.string(), z.string()).nullish() }),
});
const kernelMounts = ["/dev", "/proc", "/sys"];
/** Bits of Go's `FileMode`. `other` covers devices, pipes, sockets and irregular files. */
const modeBits = { folder: 2 ** 31, link: 2 ** 27, other: 2 ** 26 + 2 ** 25 + 2 ** 24 + 2 ** 19 };

export class DockerFiles implements ContainerFiles {
  readonly #engine: DockerEngine;
  readonly #containers: OwnedDockerContainers;

  constructor(engine: DockerEngine, containers: OwnedDockerContainers) {
    this.#engine = engine;
    this.#containers = containers;
  }

  async stat(
    containerId: string,
    path: string,
    options: Abortable,
  ): Promise<ContainerPathStat | undefined> {
    const container = await this.#resolveContainer(containerId, path, options);
    const errorPrefix = `Cannot stat ${path}`;
    const send = (method: "infoArchive" | "getArchive") =>
      this.#engine.stream(
        errorPrefix,
        (abortSignal) => container[method]({ path, abortSignal }),
        options,
      );
    try {
      // The HEAD response has no body to explain an error, so repeat the request as a GET.
      const response = await send("infoArchive").catch((error: unknown) =>
        [undefined, 404].includes(engineStatusOf(error))
          ? Promise.reject(error)
          : send("getArchive"),
      );
      response.destroy();
      return parsePathStat(
        String((response as IncomingMessage).headers["x-docker-container-path-stat"]),
      );
    } catch (error) {
      if (engineStatusOf(error) === 404) return undefined;
      throw error;
    }
  }

  async *read(containerId: string, path: string, options: Abortable): AsyncGenerator<Uint8Array> {
    const container = await this.#resolveContainer(containerId, path, options);
    const errorPrefix = `Cannot read ${path}`;
    using stallGuard = createStallGuard(options);
    const stream = await this.#engine.stream(
      errorPrefix,
      (abortSignal) => container.getArchive({ path, abortSignal }),
      stallGuard,
    );
    try {
      yield* verifyTarComplete(stallGuard.through(stream));
    } catch (cause) {
      stallGuard.signal.throwIfAborted();
      throw new RuntimeError(
        "engine_failed",
        `${errorPrefix}: the engine ended the transfer early. Check its log, then try again.`,
        {
          cause,
        },
      );
    } finally {
      stream.destroy();
    }
  }

  async write(
    containerId: string,
    path: string,
    { archive, signal }: Abortable & { readonly archive: AsyncIterable<Uint8Array> },
  ): Promise<void> {
    const container = await this.#resolveContainer(containerId, path, { signal });
    using stallGuard = createStallGuard({ signal });
    const put = (body: Buffer | Readable) =>
      this.#engine.call(
        `Cannot write to ${path}`,
        (abortSignal) =>
          container.putArchive(body, { path, noOverwriteDirNonDir: true, abortSignal }),
        { signal: stallGuard.signal, timeoutMs: longestTimerMs },
      );
    // Try an empty archive first. On rejection the engine disconnects, and a client still sending
    // loses the error.
    await put(emptyArchive());
    const input = Readable.from(stallGuard.through(archive), { objectMode: false });
    try {
      await put(input);
    } finally {
      input.destroy();
    }
  }

  async #resolveContainer(containerId: string, path: string, options: Abortable) {
    await this.#containers.assertOwned(containerId, options);
    const container = this.#engine.docker.getContainer(containerId);
    const inspected = await this.#engine.call(
      `Cannot stat ${path}`,
      (abortSignal) => container.inspect({ abortSignal }),
      options,
    );
    const mount = findInMemoryMount(path, inspected);
    if (mount === undefined) return container;
    const message = `${mount} is an in-memory filesystem, which the engine cannot copy from or to. Choose another directory, or pipe the file through a command in the container.`;
    throw new RuntimeError("invalid_request", message);
  }
}

/**
 * Finds an in-memory mount that contains the path. The engine would silently use the files hidden
 * beneath it.
 */
function findInMemoryMount(path: string, inspected: unknown): string | undefined {
  const { Mounts, HostConfig } = mountsSchema.parse(inspected);
  const isCopyable = new Map([
    ...[...kernelMounts, ...Object.keys(HostConfig.Tmpfs ?? {})].map((at) => [at, false] as const),
    ...(Mounts ?? []).map(({ Type, Destination }) => [Destination, Type !== "tmpfs"] as const),
  ]);
  const [innermost] = [...isCopyable.keys()]
    .filter((at) => `${path}/`.startsWith(posix.join(at, "/")))
    .sort((a, b) => b.length - a.length);
  return innermost === undefined || isCopyable.get(innermost) ? undefined : innermost;
}

function parsePathStat(header: string): ContainerPathStat {
  const { mode, linkTarget, size, mtime } = statSchema.parse(
    JSON.parse(Buffer.from(header, "base64").toString()),
  );
  const kind =
    (["folder", "link", "other"] as const).find((each) => mode & modeBits[each]) ?? "file";
  return kind === "link" ? { kind, target: linkTarget } : { kind, bytes: size, modifiedAt: mtime };
}

/** Returns a signal that also aborts when no data has passed `through` for too long. */
function createStallGuard({ signal }: Abortable) {
  const stalled = new AbortController();
  const message = `The copy made no progress for ${formatSeconds(stallTimeoutMs)} and was cancelled, because it blocks the container's health checks. Try again with a local file instead of a slow pipe.`;
  const timer = setTimeout(
    () => stalled.abort(new RuntimeError("invalid_request", message)),
    stallTimeoutMs,
  );
  return {
    signal: AbortSignal.any([signal, stalled.signal]),
    async *through(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
      for await (const chunk of chunks) {
        timer.refresh();
        yield chunk;
      }
    },
    [Symbol.dispose]: () => clearTimeout(timer),
  };
}
