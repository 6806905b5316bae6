// Backup and restore reach the cluster only through the API, so they run in the CLI and the daemon.

import type { ApiClient } from "../../api/client/client.ts";
import type { DeployContext } from "../../api/client/deploy-context.ts";

export type BackupContext = Pick<DeployContext, "note" | "signal"> & {
  readonly client: Pick<ApiClient, "call" | "download">;
  /** Called for each part that a backup lacks although it was wanted. */
  readonly onOmission?: () => void;
};

export function warnOfOmission({ note, onOmission }: BackupContext, text: string): void {
  note(`warning: ${text}\n`);
  onOmission?.();
}

export type RestoreContext = BackupContext &
  DeployContext & {
    readonly output: "table" | "json";
    readonly print: (text: string) => void;
  };
