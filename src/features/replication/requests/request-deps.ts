import type { ProtectionFacts } from "../../../api/views/protected-volumes.ts";
import type { Abortable } from "../../../lib/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { UnaryClient } from "../../../transport/index.ts";
import type { Snapshot } from "../pool.ts";

type InGroup = { readonly group: string };

/** The dependencies of the API requests on protected volumes. */
export type RequestDeps = Pick<NodeContext, "submit" | "clock"> & {
  readonly facts: () => ProtectionFacts;
  /** Resolves once this node has applied everything committed so far. */
  readonly catchUp: (options: Abortable) => Promise<unknown>;
  /** The snapshots on any node. */
  readonly snapshots: {
    readonly list: UnaryClient<InGroup, readonly Snapshot[]>;
    readonly take: UnaryClient<InGroup, Snapshot>;
    readonly remove: UnaryClient<InGroup & { readonly name: string }, void>;
  };
};
