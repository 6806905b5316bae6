// API contract for finding and replicating content-addressed blobs.

import { z } from "zod";
import { blobRefSchema, digestSchema } from "../../../lib/blob-ref.ts";
import type { RouteContracts } from "../route-contract.ts";

export const routes = {
  missingContent: {
    method: "POST",
    path: "/v1/content/missing",
    summary: "List which of the given blobs this node lacks",
    body: z.strictObject({ digests: z.array(digestSchema) }),
    response: z.array(z.string()),
  },
  spreadContent: {
    method: "POST",
    path: "/v1/content/spread",
    summary: "Replicate blobs to a quorum, so that changes can refer to them",
    body: z.strictObject({ pieces: z.array(blobRefSchema) }),
    response: z.object({}),
  },
} as const satisfies RouteContracts;
