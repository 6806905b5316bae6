import { CodedError } from "../../../lib/index.ts";
import type { HostProblem } from "../index.ts";

/** Of what other programs say no more goes into the log. */
const maxCauseLength = 500;

/** Why a name gets no certificate now. The message is the cause. */
export class CertificateError extends CodedError<HostProblem["kind"]> {
  readonly remedy: string;
  /** How long the issuer wants to be left alone. */
  readonly waitMs: number | undefined;

  constructor(
    code: HostProblem["kind"],
    told: { readonly cause: string; readonly remedy: string; readonly waitMs?: number | undefined },
  ) {
    const line = told.cause.slice(0, maxCauseLength).replaceAll(/\s+/g, " ").trim();
    super(code, line.replace(/\.?$/, "."));
    this.remedy = told.remedy;
    this.waitMs = told.waitMs;
  }
}
