// The error for a failed attempt to obtain a TLS certificate.

import { CodedError } from "../../../lib/index.ts";
import type { HostProblem } from "../index.ts";

/** Limits how much external error text goes into the Raft log. */
const maxCauseLength = 500;

/** A host cannot get a certificate at present. The message is the cause. */
export class CertificateError extends CodedError<HostProblem["kind"]> {
  readonly remedy: string;
  /** The retry delay that the issuer asked for. */
  readonly waitMs: number | undefined;
  /** The addresses of the host name that did not respond, and may have caused a refusal. */
  readonly deadAddresses: readonly string[];

  constructor(
    code: HostProblem["kind"],
    details: {
      readonly cause: string;
      readonly remedy: string;
      readonly waitMs?: number | undefined;
      /** The last segment of the ACME error type, such as `unauthorized`. */
      readonly reason?: string | undefined;
      readonly deadAddresses?: readonly string[];
    },
  ) {
    const line = details.cause.slice(0, maxCauseLength).replaceAll(/\s+/g, " ").trim();
    super(code, line.replace(/\.?$/, "."), { reason: details.reason });
    this.remedy = details.remedy;
    this.waitMs = details.waitMs;
    this.deadAddresses = details.deadAddresses ?? [];
  }
}
