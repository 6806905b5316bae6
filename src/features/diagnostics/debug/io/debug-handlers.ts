// API handlers for log levels and debug bundles.

import { auditEntry, auditedCluster } from "../../../../api/server/audit.ts";
import type { Handlers } from "../../../../api/server/handler.ts";
import type { NodeContext } from "../../../../node/context.ts";
import type { BundleSources } from "./bundle-files.ts";
import type { DebugService } from "./debug-service.ts";

type Deps = Pick<NodeContext, "state"> & {
  readonly debugService: () => Promise<DebugService>;
  readonly sources: BundleSources;
};

export const debugHandlers: Handlers<"debug", Deps> = {
  listLogLevels: {
    permission: { role: "admin" },
    handle: async ({ query, signal }, { debugService }) =>
      (await debugService()).levels(query.nodes, { signal }),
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
    handle: async ({ query, body, signal }, { debugService }) =>
      (await debugService()).levels(query.nodes, { change: body, signal }),
  },
  debugBundle: {
    permission: { role: "admin" },
    handle: async function* (request, { sources, debugService, state }) {
      const { collectBundleFiles } = await import("./bundle-files.ts");
      yield* collectBundleFiles(
        { handlers: sources, debugService: await debugService(), state },
        request,
      );
    },
  },
};
