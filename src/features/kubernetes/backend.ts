import type { RecordAudit } from "../../api/server/audit.ts";
import type { Abortable } from "../../lib/index.ts";
import type { NodeContext } from "../../node/context.ts";
import type { KubeObject } from "./object.ts";
import type { View } from "./resource.ts";

/** What the generic API code needs from its node. */
export type Backend = Pick<
  NodeContext,
  "state" | "observations" | "submit" | "clock" | "random" | "logger" | "signal"
> & {
  readonly deployGate: NodeContext["deployGate"];
  readonly policyGate?: NodeContext["policyGate"];
  view(): View;
  /** Resolves once this node has applied every entry that was committed before the call. */
  barrier(options: Abortable): Promise<unknown>;
  encode(document: KubeObject): string;
  /** Receives the state that a command of a dry run would lead to. */
  onDryRun?(state: View["state"]): void;
  newUid(): string;
  readonly recordAudit: RecordAudit;
};
