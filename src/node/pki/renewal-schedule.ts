// Decides when a node requests new certificates from a root.

import type { Clock } from "../../lib/index.ts";
import { lacksHost } from "../../transport/io/pki/certificate-hosts.ts";
import {
  type Root,
  readCredentialValidity,
  type StoredRoot,
  type Validity,
} from "../../transport/io/pki/credentials.ts";
import type { CertifiedRoot } from "../../transport/io/pki/trust-roots.ts";

/** Renew after a third of the lifetime, which leaves two thirds for retries. */
const renewAfter = 1 / 3;
/** A certificate issued up to this far in the future counts as fresh, to allow for clock skew. */
const clockSkewMs = 3_600_000;
/** A larger clock step triggers another attempt. */
const clockStepMs = 60_000;

export type RenewalInputs = {
  /** The advertised host. Undefined until the replicated state lists this node. */
  readonly host: string | undefined;
};

type Renewal = RenewalInputs & { readonly atMs: number; readonly clockOffsetMs: number };
type Inspection = Validity & { readonly host: string | undefined; readonly isOutdated: boolean };

/**
 * Rate-limits renewals that cannot help: with clock skew against the issuer no certificate is ever
 * fresh. These are retried after a clock step, and periodically.
 */
export class RenewalSchedule {
  readonly #clock: Clock;
  readonly #renewAgainMs: number;
  /** Both by generation. */
  readonly #renewals = new Map<number, Renewal>();
  readonly #inspections = new Map<number, Inspection>();

  constructor(clock: Clock, renewAgainMs: number) {
    this.#clock = clock;
    this.#renewAgainMs = renewAgainMs;
  }

  isDue({ certificates, ...root }: StoredRoot, { host }: RenewalInputs): boolean {
    if (certificates === undefined) return true;
    const inspection = this.#inspect({ ...root, certificates }, host);
    if (!inspection.isOutdated && isFresh(inspection, this.#clock.now())) return false;
    const last = this.#renewals.get(root.generation);
    if (last === undefined || last.host !== host) return true;
    if (this.#clock.monotonic() - last.atMs >= this.#renewAgainMs) return true;
    return Math.abs(wallClockOffsetMs(this.#clock) - last.clockOffsetMs) > clockStepMs;
  }

  recordRenewal({ generation }: Root, inputs: RenewalInputs): void {
    const clockOffsetMs = wallClockOffsetMs(this.#clock);
    this.#renewals.set(generation, { ...inputs, atMs: this.#clock.monotonic(), clockOffsetMs });
    this.#inspections.delete(generation);
  }

  /** Cached, so that an idle node does not parse certificates at every poll. */
  #inspect(root: CertifiedRoot, host: string | undefined): Inspection {
    const { generation, clusterPublicKey, certificates } = root;
    const known = this.#inspections.get(generation);
    if (known !== undefined && known.host === host) return known;
    const validity = readCredentialValidity({ ...certificates, clusterPublicKey });
    // Stored certificates of 0.3 lack it, and also key identifiers and addresses.
    const lacksClientCa = certificates.clientCaPem === undefined;
    const isOutdated =
      host !== undefined && (lacksClientCa || lacksHost(certificates.tlsCertificatePem, host));
    const inspection = { ...validity, host, isOutdated };
    this.#inspections.set(generation, inspection);
    return inspection;
  }
}

/** Whether the certificates were issued recently, by a clock that agrees with this one. */
function isFresh({ fromMs, untilMs }: Validity, nowMs: number): boolean {
  const dueAtMs = fromMs + (untilMs - fromMs) * renewAfter;
  return fromMs - clockSkewMs <= nowMs && nowMs < dueAtMs;
}

/** Constant until the wall clock is set. */
function wallClockOffsetMs(clock: Clock): number {
  return clock.now() - clock.monotonic();
}
