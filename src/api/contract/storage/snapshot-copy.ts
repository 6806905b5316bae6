// API contract for copying a snapshot into a new volume.

import { z } from "zod";
import type { RouteContracts } from "../route-contract.ts";
import { snapshotParams } from "./replication.ts";
import { volumeName, volumeStepSchema } from "./volumes.ts";

export const routes = {
  copySnapshot: {
    method: "POST",
    path: "/v1/volumes/:volume/snapshots/:snapshot/copy",
    summary: "Copy a snapshot into a new plain volume, on a node that has the snapshot",
    params: snapshotParams,
    body: z.strictObject({ volume: volumeName, node: z.string().min(1).max(256) }),
    response: volumeStepSchema,
    stream: true,
  },
} as const satisfies RouteContracts;
