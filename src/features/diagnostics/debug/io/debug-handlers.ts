// API handlers for log levels and debug bundles.

import { auditEntry, auditedCluster } from "../../../../api/server/audit.ts";
import type { Handlers } from "../../../../api/server/handler.ts";
import type { NodeContext } from "../../../../node/context.ts";
import type { BundleSources } from "./bundle-files.ts";
import type { MachineDesk } from "./machine-desk.ts";

type Deps = Pick<NodeContext, "state"> & {
  readonly desk: () => Promise<MachineDesk>;
  readonly sources: BundleSources;
};

export const debugHandlers: Handlers<"debug", Deps> = {
  listLogLevels: {
    permission: { role: "admin" },
    handle: async ({ query, signal }, { desk }) => (await desk()).levels(query.nodes, { signal }),
  },
  setLogLevel: {
    permission: { role: "admin" },
    audit: ({ query, body }) =>
      auditEntry(
        "log-level",
        auditedCluster,
        body.level ?? "default",
        query.nodes !== "" && query.nodes,
      ),
    handle: async ({ query, body, signal }, { desk }) =>
      (await desk()).levels(query.nodes, { change: body, signal }),
  },
  debugBundle: {
    permission: { role: "admin" },
    handle: async function* (request, { sources, desk, state }) {
      const { bundleFiles } = await import("./bundle-files.ts");
      yield* bundleFiles({ handlers: sources, desk: await desk(), state }, request);
    },
  },
};
