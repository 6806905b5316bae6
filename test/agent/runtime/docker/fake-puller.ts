import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import { join } from "node:path";
import type { Test } from "tap";
import { DockerEngine } from "../../../../src/agent/runtime/io/docker/docker-engine.ts";
import { DockerImages } from "../../../../src/agent/runtime/io/docker/images/docker-images.ts";
import { shortDirectory } from "../../../e2e/directory.ts";
import { VirtualClock } from "../../virtual-clock.ts";
import type { PullUnderTest } from "../image-pull.contract.ts";

/** How an engine reports a pull. */
export type PullDialect = {
  /** Whether it repeats the last line while nothing happens. */
  readonly repeatsProgress: boolean;
  readonly rateLimitMessage: string;
  readonly missingLayerMessage: string;
};

export const classicStore: PullDialect = {
  repeatsProgress: false,
  rateLimitMessage: "toomanyrequests: Limit reached. You may increase it with authentication",
  missingLayerMessage: "unknown blob",
};

/** Docker 29 uses the containerd store by default. */
export const docker29: PullDialect = {
  repeatsProgress: true,
  rateLimitMessage: "unexpected status from GET request: 429 Too Many Requests",
  missingLayerMessage: "failed to copy: httpReadSeeker: failed open: content not found",
};

/** Starts a pull through the real client, from an engine that the test drives line by line. */
export async function startFakePull(t: Test, dialect: PullDialect): Promise<PullUnderTest> {
  const socketPath = join(shortDirectory(t), "engine.sock");
  const requested = Promise.withResolvers<ServerResponse>();
  let isPresent = false;
  const server = createServer((request, response) => {
    request.resume();
    if (request.url?.includes("/images/create")) requested.resolve(response);
    else if (isPresent) response.end(JSON.stringify({ Architecture: "amd64" }));
    else response.writeHead(404).end(JSON.stringify({ message: "not found" }));
  }).listen(socketPath);
  await once(server, "listening");
  const engine = await DockerEngine.open(socketPath);
  t.teardown(() => {
    engine[Symbol.dispose]();
    server.closeAllConnections();
    server.close();
  });
  const clock = new VirtualClock();
  let lineRead = Promise.withResolvers<void>();
  const outcome = new DockerImages(engine, clock)
    .ensure("a.test/web:1", { signal: engine.closedSignal, onProgress: () => lineRead.resolve() })
    .then(
      () => undefined,
      (error: unknown) => error,
    );
  const response = await requested.promise;
  let last: object | undefined;
  const send = async (line: object) => {
    last = line;
    lineRead = Promise.withResolvers();
    response.write(`${JSON.stringify(line)}\n`);
    await Promise.race([lineRead.promise, outcome]);
  };
  const stepMs = 10_000;
  return {
    outcome,
    download: (current) =>
      send({ id: "a", status: "Downloading", progressDetail: { current, total: 100 } }),
    unpack: async () => {
      await send({ id: "a", status: "Download complete" });
      await send({ id: "a", status: "Extracting" });
    },
    idle: async (ms) => {
      for (let passedMs = 0; passedMs < ms; passedMs += stepMs) {
        await clock.advance(stepMs);
        if (dialect.repeatsProgress && last !== undefined) await send(last);
      }
    },
    finish: () => {
      isPresent = true;
      response.end();
    },
    refuseManifest: (why) => {
      const message = why === "limit" ? dialect.rateLimitMessage : "manifest unknown";
      response.writeHead(500).end(JSON.stringify({ message }));
    },
    refuseLayer: async () => {
      await send({ id: "1", status: "Pulling from web" });
      response.end(
        `${JSON.stringify({ errorDetail: { message: dialect.missingLayerMessage } })}\n`,
      );
    },
  };
}
