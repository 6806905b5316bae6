import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { MemoryHost, MemoryRuntime } from "../../src/agent/runtime/index.ts";
import type { MemoryHostOptions, MemoryProcess } from "../../src/agent/runtime/memory-host.ts";
import { systemClock } from "../../src/lib/io/system.ts";
import type { DaemonOptions } from "../../src/node/context.ts";
import { memoryVolumes } from "../agent/runtime/memory-volumes.ts";

/** Replaces parts of the containers' default behaviour. */
export type Simulation = Pick<MemoryHostOptions, "program" | "exec" | "command"> & {
  /** Images that cannot be pulled. */
  readonly missingImages?: readonly string[];
  /** Answers an HTTP request to any port of a running container. */
  readonly respond?: (
    container: MemoryProcess,
    request: IncomingMessage,
    response: ServerResponse,
  ) => void;
};

let engines = 0;

/** A fake engine with every image. Containers print a line and serve HTTP; jobs exit. */
export function memoryEngine({
  missingImages = [],
  program = printHello,
  respond = (_container, _request, response) => response.end("hello\n"),
  ...commands
}: Simulation = {}): NonNullable<DaemonOptions["openRuntime"]> {
  engines += 1;
  const host: MemoryHost = new MemoryHost({
    clock: systemClock,
    firstPort: 10_000 + 400 * engines,
    command: ({ exit }) => exit(0),
    ...commands,
    program: (container) => {
      program(container);
      // A container that has exited has no endpoints.
      for (const { address, port } of host.find(container.containerId)?.endpoints ?? []) {
        const server = createServer((request, response) => respond(container, request, response));
        server.listen(port, address);
      }
    },
  });
  for (const image of missingImages) host.missingImages.add(image);
  const volumes = memoryVolumes().store;
  return async (_, { nodeId, clusterId }) => ({
    runtime: Object.assign(new MemoryRuntime({ host, nodeId, clusterId }), { volumes }),
    kind: "docker",
    reason: "It is simulated in memory.",
  });
}

function printHello({ request, print, exit }: MemoryProcess): void {
  print("stdout", "hello");
  if (/migrate|backup|fetch|pre-start/.test(request.name)) exit(0);
}
