// API handlers for `skein recover`, which restores a lost quorum.

import { auditEntry, auditedCluster } from "../../api/server/audit.ts";
import type { Handlers } from "../../api/server/handler.ts";
import type { QuorumRecovery } from "../../node/consensus/recovery.ts";

export const recoveryHandlers: Handlers<"recovery", QuorumRecovery> = {
  recovery: {
    permission: { role: "admin" },
    handle: ({ signal }, recovery) => recovery.view({ signal }),
  },
  recover: {
    permission: { role: "admin" },
    audit: ({ body }) =>
      auditEntry("recover", auditedCluster, ...body.lost.map((id) => `removes ${id}`)),
    handle: ({ body, signal }, recovery) => recovery.recover(body.lost, { signal }),
  },
};
