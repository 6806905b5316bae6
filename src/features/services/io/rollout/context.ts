import type { BareClient } from "../../../../api/client/client.ts";
import type { DeployContext } from "../../../../api/client/deploy-context.ts";

export type RolloutContext = Pick<DeployContext, "note" | "now" | "signal"> & {
  readonly client: Pick<BareClient, "call" | "stream">;
};
