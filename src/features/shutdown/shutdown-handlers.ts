import type { Handlers } from "../../api/server/handler.ts";
import { CodedError } from "../../lib/index.ts";
import type { ShutdownRunner } from "./shutdown-runner.ts";

type Deps = { readonly runner: ShutdownRunner; readonly isActive: () => boolean };

export const shutdownHandlers: Handlers<"shutdown", Deps> = {
  prepareShutdown: {
    permission: { role: "admin" },
    // Audit records are committed, and a shutdown must not wait for a quorum. It has its events.
    audit: "none",
    handle: async ({ body, from, signal }, { runner, isActive }) => {
      if (from !== undefined)
        throw new CodedError(
          "forbidden",
          "Only a node's own host can announce its shutdown. Reboot or power off that host instead.",
        );
      if (body.action === "cancel") runner.cancel();
      else if (body.action === "release") await runner.release("absence", { signal });
      else await runner.prepare();
      return { isPrepared: isActive() };
    },
  },
};
