import type { RejectionCode } from "../../../model/state/fsm/command.ts";

export type Finding = {
  readonly message: string;
  /** What nodes reported, one line each. Viewers must not read it. */
  readonly details?: readonly string[];
} & (
  | { readonly kind: "warning" }
  /** What a protected volume is promised. */
  | { readonly kind: "protection" }
  /** Which running services stop before their successors start. */
  | { readonly kind: "stop_first" }
  /** The change cannot work as it is. */
  | {
      readonly kind: "error";
      readonly code: RejectionCode;
      /** The change endangers data, so even a rollback or a Kubernetes object is refused. */
      readonly isFinal?: true;
    }
);

export function toWarnings(messages: readonly string[]): readonly Finding[] {
  return messages.map((message) => ({ kind: "warning", message }));
}
