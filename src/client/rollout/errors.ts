import { CodedError } from "../../lib/index.ts";

/**
 * Why the wait for a rollout failed.
 * - `failed`: the rollout was halted, or its tasks keep failing.
 * - `not_placeable`: tasks wait for capacity or for a dependency.
 * - `timed_out`: the progress deadline has passed.
 * - `conflict`: another client changed or removed the service.
 * - `no_quorum`, `unreachable`: the outcome is unknown.
 */
export class RolloutError extends CodedError<
  "failed" | "not_placeable" | "timed_out" | "conflict" | "no_quorum" | "unreachable"
> {}

/** The failure of one service. The wait for the others continues. */
export class ServiceError extends RolloutError {
  readonly service: string;

  constructor(service: string, code: RolloutError["code"], message: string) {
    super(code, message);
    this.service = service;
  }
}

/** The failure of any other work that a client drives or follows. */
export class ClientError extends CodedError<RolloutError["code"] | "interrupted"> {}
