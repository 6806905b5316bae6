// The `KillSwitch` implementations that the fencing watchdog uses for the Docker and process
// runtimes.

import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { z } from "zod";
import { taskId } from "../../../lib/index.ts";
import { requestOverSocket } from "../../../lib/io/socket-request.ts";
import { containerLabels } from "../container-labels.ts";
import type { KillSwitch } from "../kill-switch.ts";
import { engineSocketPath } from "./docker/engine-socket.ts";
import { listContainerIds, readProcessRecord } from "./process/process-record.ts";
import { isAlive, readIdentity, signalGroup } from "./process/process-supervisor.ts";

const listingSchema = z.array(
  z.object({ Id: z.string(), Labels: z.object({ [containerLabels.taskId]: z.string() }) }),
);

/**
 * Calls the engine without its client library, which would take 35 MB. It names no API version:
 * both requests are the same in all, and negotiating would delay the kill.
 */
export function dockerKillSwitch(nodeId: string): KillSwitch {
  const socketPath = engineSocketPath(process.env["DOCKER_HOST"]);
  const label = [`${containerLabels.nodeId}=${nodeId}`, containerLabels.taskId];
  const path = `/containers/json?filters=${encodeURIComponent(JSON.stringify({ label }))}`;
  return async ({ signal }) => {
    const listing = await requestOverSocket(socketPath, { method: "GET", path, signal });
    return listingSchema.parse(JSON.parse(listing)).map(({ Id, Labels }) => ({
      taskId: taskId(Labels[containerLabels.taskId]),
      kill: () =>
        requestOverSocket(socketPath, { method: "POST", path: `/containers/${Id}/kill`, signal }),
    }));
  };
}

export function processKillSwitch(dataDir: string): KillSwitch {
  const root = join(dataDir, "containers");
  return async () => {
    const bootId = (await readFile("/proc/sys/kernel/random/boot_id", "utf8")).trim();
    const running = [];
    for (const id of await listContainerIds(root)) {
      const record = await readProcessRecord(join(root, id));
      const program = await readIdentity(join(root, id), "program");
      if (record?.bootId !== bootId || program === undefined || !(await isAlive(program))) continue;
      running.push({ taskId: taskId(record.taskId), kill: () => signalGroup(program, "SIGKILL") });
    }
    return running;
  };
}
