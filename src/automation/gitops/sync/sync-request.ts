// The input and result of syncing one commit.

import type { SourceAuthority } from "../../../model/state/authority.ts";
import type { Inventory } from "../../../model/state/automation/source-inventory.ts";
import type { Rendered, RenderedChart } from "../render/rendered.ts";

export type SyncRequest = {
  /** Writes fail once the generation or the term has changed. */
  readonly source: Omit<SourceAuthority, "commit">;
  /** For a Compose project, and for the objects that name none. */
  readonly namespace: string;
  readonly rendered: Rendered;
  readonly inventory: Inventory | undefined;
  /** Commits the inventory, before the first write and between writes. Rejecting ends the sync. */
  readonly saveInventory: (inventory: Inventory) => Promise<void>;
  /** Whether a newer commit has arrived, which ends the wait for a wave. */
  readonly isSuperseded?: () => boolean;
  readonly prunes: boolean;
  /** The drift to correct. `all` includes deletions and rollbacks, and is for a user's request. */
  readonly corrects: "none" | "modified" | "all";
  readonly isDryRun: boolean;
};

/** A chart's objects are applied once Helm has rendered them. */
export type ApplyRequest = Omit<SyncRequest, "rendered"> & {
  readonly rendered: Exclude<Rendered, RenderedChart>;
};

export type SyncChange = {
  readonly resource: string;
  readonly action: "create" | "update" | "replace" | "prune";
  /** The changed fields, without the values of secrets, variables and commands. */
  readonly details: string[];
};

export type SyncResult = {
  /** For the caller to save, except after a dry run. */
  readonly inventory: Inventory;
  readonly changes: SyncChange[];
  readonly warnings: string[];
};
