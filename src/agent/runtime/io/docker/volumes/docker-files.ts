// Copies files into and out of containers through Docker's archive API.

import type { IncomingMessage } from "node:http";
import { posix } from "node:path";
import { Readable } from "node:stream";
import { z } from "zod";
import type { Abortable } from "../../../../../lib/index.ts";
import { longestTimerMs } from "../../../../../lib/io/system.ts";
import { formatSeconds } from "../../../../../lib/units.ts";
import type { ContainerFiles, PathFacts } from "../../../container-files.ts";
import { RuntimeError } from "../../../errors.ts";
import type { OwnDockerContainers } from "../containers/docker-lifecycle.ts";
import { type DockerEngine, engineStatusOf } from "../docker-engine.ts";
import { emptyArchive, whole } from "./tar-entries.ts";

/** The engine locks a container during a copy, which blocks its health checks and its stop. */
const maxStandstillMs = 60_000;

const statSchema = z.object({ mode: z.number(), linkTarget: z.string().default("") });
const mountsSchema = z.object({
  Mounts: z.array(z.object({ Type: z.string(), Destination: z.string() })).nullish(),
  HostConfig: z.object({ Tmpfs: z.record(z.string(), z.string()).nullish() }),
});
const ofTheKernel = ["/dev", "/proc", "/sys"];
/** Bits of Go's `FileMode`. `other` covers devices, pipes, sockets and irregular files. */
const modeBits = { folder: 2 ** 31, link: 2 ** 27, other: 2 ** 26 + 2 ** 25 + 2 ** 24 + 2 ** 19 };

export class DockerFiles implements ContainerFiles {
  readonly #engine: DockerEngine;
  readonly #containers: OwnDockerContainers;

  constructor(engine: DockerEngine, containers: OwnDockerContainers) {
    this.#engine = engine;
    this.#containers = containers;
  }

  async stat(containerId: string, path: string, wanted: Abortable): Promise<PathFacts | undefined> {
    const container = await this.#own(containerId, path, wanted);
    const what = `Cannot stat ${path}`;
    const ask = (method: "infoArchive" | "getArchive") =>
      this.#engine.stream(what, (abortSignal) => container[method]({ path, abortSignal }), wanted);
    try {
      // The HEAD response has no body to explain an error, so repeat the request as a GET.
      const answer = await ask("infoArchive").catch((error: unknown) =>
        [undefined, 404].includes(engineStatusOf(error))
          ? Promise.reject(error)
          : ask("getArchive"),
      );
      answer.destroy();
      return factsOf(String((answer as IncomingMessage).headers["x-docker-container-path-stat"]));
    } catch (error) {
      if (engineStatusOf(error) === 404) return undefined;
      throw error;
    }
  }

  async *read(containerId: string, path: string, wanted: Abortable): AsyncGenerator<Uint8Array> {
    const container = await this.#own(containerId, path, wanted);
    const what = `Cannot read ${path}`;
    using moving = watchMovement(wanted);
    const stream = await this.#engine.stream(
      what,
      (abortSignal) => container.getArchive({ path, abortSignal }),
      moving,
    );
    try {
      yield* whole(moving.through(stream));
    } catch (cause) {
      moving.signal.throwIfAborted();
      throw new RuntimeError("engine_failed", `${what}: the engine ended the transfer early.`, {
        cause,
      });
    } finally {
      stream.destroy();
    }
  }

  async write(
    containerId: string,
    path: string,
    { archive, signal }: Abortable & { readonly archive: AsyncIterable<Uint8Array> },
  ): Promise<void> {
    const container = await this.#own(containerId, path, { signal });
    using moving = watchMovement({ signal });
    const put = (body: Buffer | Readable) =>
      this.#engine.call(
        `Cannot write to ${path}`,
        (abortSignal) =>
          container.putArchive(body, { path, noOverwriteDirNonDir: true, abortSignal }),
        { signal: moving.signal, timeoutMs: longestTimerMs },
      );
    // Try an empty archive first. On rejection the engine disconnects, and a client still sending
    // loses the error.
    await put(emptyArchive());
    const input = Readable.from(moving.through(archive), { objectMode: false });
    try {
      await put(input);
    } finally {
      input.destroy();
    }
  }

  async #own(containerId: string, path: string, wanted: Abortable) {
    await this.#containers.requireOwn(containerId, wanted);
    const container = this.#engine.docker.getContainer(containerId);
    const inspected = await this.#engine.call(
      `Cannot stat ${path}`,
      (abortSignal) => container.inspect({ abortSignal }),
      wanted,
    );
    const mount = unseenMountOf(path, inspected);
    if (mount === undefined) return container;
    const message = `${mount} is an in-memory filesystem, which the engine cannot copy from or to. Choose another directory, or pipe the file through a command in the container.`;
    throw new RuntimeError("invalid_request", message);
  }
}

/**
 * Finds an in-memory mount that contains the path. The engine would silently use the files hidden
 * beneath it.
 */
function unseenMountOf(path: string, inspected: unknown): string | undefined {
  const { Mounts, HostConfig } = mountsSchema.parse(inspected);
  const isSeen = new Map([
    ...[...ofTheKernel, ...Object.keys(HostConfig.Tmpfs ?? {})].map((at) => [at, false] as const),
    ...(Mounts ?? []).map(({ Type, Destination }) => [Destination, Type !== "tmpfs"] as const),
  ]);
  const [innermost] = [...isSeen.keys()]
    .filter((at) => `${path}/`.startsWith(posix.join(at, "/")))
    .sort((a, b) => b.length - a.length);
  return innermost === undefined || isSeen.get(innermost) ? undefined : innermost;
}

function factsOf(header: string): PathFacts {
  const { mode, linkTarget } = statSchema.parse(
    JSON.parse(Buffer.from(header, "base64").toString()),
  );
  const kind =
    (["folder", "link", "other"] as const).find((each) => mode & modeBits[each]) ?? "file";
  return kind === "link" ? { kind, target: linkTarget } : { kind };
}

/** Returns a signal that also aborts when no data has passed `through` for too long. */
function watchMovement({ signal }: Abortable) {
  const still = new AbortController();
  const message = `The copy made no progress for ${formatSeconds(maxStandstillMs)} and was cancelled, because it blocks the container's health checks.`;
  const timer = setTimeout(
    () => still.abort(new RuntimeError("invalid_request", message)),
    maxStandstillMs,
  );
  return {
    signal: AbortSignal.any([signal, still.signal]),
    async *through(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
      for await (const chunk of chunks) {
        timer.refresh();
        yield chunk;
      }
    },
    [Symbol.dispose]: () => clearTimeout(timer),
  };
}
