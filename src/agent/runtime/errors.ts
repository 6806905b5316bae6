import { CodedError } from "../../lib/index.ts";
import type { FailureCode, FailureDetails } from "../../model/reasons/schemas.ts";

/**
 * - `image_not_found`: neither present nor pullable.
 * - `port_in_use`: a host port is taken.
 * - `invalid_request`: the engine refuses the container as described.
 * - `not_found`: no such container.
 * - `still_running`: the container has not ended, and was to be left alone then.
 * - `engine_unreachable`: the engine does not answer; nothing is known.
 * - `engine_failed`: the engine answered with a failure of its own.
 */
export type RuntimeErrorCode =
  | "image_not_found"
  | "port_in_use"
  | "invalid_request"
  | "not_found"
  | "still_running"
  | "engine_unreachable"
  | "engine_failed";

export class RuntimeError extends CodedError<RuntimeErrorCode, FailureCode, FailureDetails> {}

export function stillRunning(containerId: string): RuntimeError {
  return new RuntimeError("still_running", `The container ${containerId} has not ended.`);
}
