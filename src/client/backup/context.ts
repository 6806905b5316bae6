// Backup and restore reach the cluster only through the API, so they run in the CLI and the daemon.

import type { ApiClient } from "../../api/client/client.ts";
import type { DeployContext } from "../../api/client/deploy-context.ts";

export type BackupContext = Pick<DeployContext, "note" | "signal"> & {
  readonly client: Pick<ApiClient, "call" | "download">;
};

export type RestoreContext = BackupContext &
  DeployContext & {
    readonly output: "table" | "json";
    readonly print: (text: string) => void;
  };
