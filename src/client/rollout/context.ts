import type { ApiClient } from "../../api/client/client.ts";
import type { DeployContext } from "../../api/client/deploy-context.ts";

/** The dependencies of a client that waits for a rollout. */
export type RolloutContext = Pick<DeployContext, "note" | "now" | "signal"> & {
  readonly client: Pick<ApiClient, "call" | "stream">;
};
