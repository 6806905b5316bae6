import type { ApiClient } from "../../../../api/client/client.ts";
import type { DeployContext } from "../../../../api/client/deploy-context.ts";

export type RolloutContext = Pick<DeployContext, "note" | "now" | "signal"> & {
  readonly client: Pick<ApiClient, "call" | "stream">;
};
