import type { ContainerRuntime } from "../../../agent/runtime/index.ts";
import type { Abortable } from "../../../lib/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { EventDraft } from "../../events/index.ts";

/** What the care of volumes needs of the daemon. */
export type VolumeParts = Pick<
  NodeContext,
  | "network"
  | "observations"
  | "isLeader"
  | "isSettled"
  | "content"
  | "submit"
  | "self"
  | "state"
  | "clock"
  | "logger"
> & {
  readonly runtime: Pick<ContainerRuntime, "volumes" | "remove">;
  /** Resolves once this node knows all that is agreed. */
  readonly catchUp: (wanted: Abortable) => Promise<unknown>;
  /** Records an event about a volume, or a directory. */
  readonly tell: (reason: EventDraft["reason"], volume: string, message: string) => void;
  /** Before a volume gets the files of a copy or an import. */
  readonly beforeFilling: (volume: string, wanted: Abortable) => Promise<void>;
  readonly dataDirectory: string;
  /** Aborts when the daemon ends. */
  readonly signal: AbortSignal;
};
