import { createServer } from "node:http";
import { MemoryHost, MemoryRuntime } from "../../src/agent/runtime/index.ts";
import { systemClock } from "../../src/lib/io/system.ts";
import type { DaemonOptions } from "../../src/node/context.ts";
import { memoryVolumes } from "../agent/runtime/memory-volumes.ts";

let engines = 0;

/** A fake engine with every image. Containers print a line and serve HTTP; jobs exit. */
export function memoryEngine(): NonNullable<DaemonOptions["openRuntime"]> {
  engines += 1;
  const host: MemoryHost = new MemoryHost({
    clock: systemClock,
    firstPort: 10_000 + 400 * engines,
    command: ({ exit }) => exit(0),
    program: ({ containerId, request, print, exit }) => {
      print("stdout", "hello");
      if (/migrate|backup|fetch|pre-start/.test(request.name)) return exit(0);
      for (const { address, port } of host.find(containerId)?.endpoints ?? []) {
        createServer((_, response) => response.end("hello\n")).listen(port, address);
      }
    },
  });
  const volumes = memoryVolumes().store;
  return async (_, { nodeId, clusterId }) => ({
    runtime: Object.assign(new MemoryRuntime({ host, nodeId, clusterId }), { volumes }),
    kind: "docker",
    reason: "It is simulated in memory.",
  });
}
