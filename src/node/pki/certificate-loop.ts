// Renews the node's certificates, and warns if they are about to expire.

import {
  type Abortable,
  type Cell,
  type Clock,
  type Logger,
  type ReadableCell,
  startController,
} from "../../lib/index.ts";
import { timeoutSignal } from "../../lib/io/system.ts";
import type { NodeWarning } from "../../model/reasons/schemas.ts";
import { nodeWarning } from "../../model/reasons/warning.ts";
import type { JoinService } from "../../transport/io/join/join-service.ts";
import {
  type Credentials,
  generateTlsKey,
  hasAnyNodeName,
  readCredentialValidity,
} from "../../transport/io/pki/credentials.ts";

/** Renew after a third of the lifetime, which leaves two thirds for retries. */
const renewAfter = 1 / 3;
/** Warn when less than this fraction of the lifetime is left. */
const warnBelow = 1 / 3;
/** A certificate issued up to this far in the future counts as fresh, to allow for clock skew. */
const clockSkewMs = 3_600_000;
/** A larger clock step triggers another attempt. */
const clockStepMs = 60_000;
/** The polling interval that detects clock steps. Each poll is only a comparison. */
const maxPollMs = 5_000;
const renewAgainMaxMs = 3_600_000;
/** A certificate that only lacks a name is not renewed during startup. */
const startupDelayMs = 60_000;
const retryMaxMs = 300_000;
const attemptTimeoutMs = 30_000;

type CertificateLoopOptions = {
  readonly credentials: Cell<Credentials>;
  readonly joinService: Pick<JoinService, "renew">;
  /** Must be durable before it returns. */
  readonly save: (credentials: Credentials) => void;
  /** Passes new certificates to the proxy, which keeps its connections. */
  readonly configureProxy: (credentials: Credentials, options: Abortable) => Promise<void>;
  readonly clock: Clock;
  readonly logger: Logger;
};

export type CertificateLoop = AsyncDisposable & {
  warnings(): readonly NodeWarning[];
};

/** Renews the certificates without a restart, and rotates the TLS key with them. */
export function startCertificateLoop(options: CertificateLoopOptions): CertificateLoop {
  const { credentials, joinService, clock, logger } = options;
  let inProxy = credentials.get();
  let renewed: { readonly atMs: number; readonly clockOffsetMs: number } | undefined;
  let isNamed = hasAnyNodeName(inProxy);
  const startedAtMs = clock.monotonic();
  const { fromMs, untilMs } = readCredentialValidity(credentials.get());
  /** An interval that scales with the certificate lifetime. */
  const scaledIntervalMs = Math.max(1_000, (untilMs - fromMs) / 20);
  const renewAgainMs = Math.min(renewAgainMaxMs, scaledIntervalMs);

  /**
   * Rate-limits renewals that cannot help: with clock skew against the issuer no certificate is
   * ever fresh, and an older voter omits the name that Prometheus verifies. These are retried after
   * a clock step, and periodically.
   */
  function isDue(): boolean {
    const lacksName = !isNamed && clock.monotonic() - startedAtMs >= startupDelayMs;
    if (!lacksName && isFresh(readCredentialValidity(credentials.get()), clock.now())) return false;
    if (renewed === undefined || clock.monotonic() - renewed.atMs >= renewAgainMs) return true;
    return Math.abs(wallClockOffsetMs(clock) - renewed.clockOffsetMs) > clockStepMs;
  }

  async function reconcile({ signal }: Abortable): Promise<void> {
    if (isDue()) {
      const { privateKeyPem, publicKeyPem } = generateTlsKey();
      const timeout = timeoutSignal(attemptTimeoutMs, signal);
      const issued = await joinService.renew(publicKeyPem, { signal: timeout });
      const latest = { ...credentials.get(), ...issued, tlsKeyPem: privateKeyPem };
      options.save(latest);
      credentials.set(latest);
      isNamed = hasAnyNodeName(latest);
      renewed = { atMs: clock.monotonic(), clockOffsetMs: wallClockOffsetMs(clock) };
      const { untilMs } = readCredentialValidity(latest);
      logger.info({ until: new Date(untilMs).toISOString() }, "certificates renewed");
    }
    if (credentials.get() !== inProxy) {
      const latest = credentials.get();
      await options.configureProxy(latest, { signal });
      inProxy = latest;
    }
  }

  const controller = startController({
    reconcile,
    resyncMs: Math.min(maxPollMs, scaledIntervalMs),
    retryMaxMs: Math.min(retryMaxMs, scaledIntervalMs),
    failureMessage: "cannot renew the node's certificates; will retry",
    clock,
    logger,
  });
  return {
    warnings: () => buildExpiryWarnings(credentials, clock.now(), controller.failure),
    [Symbol.asyncDispose]: () => controller[Symbol.asyncDispose](),
  };
}

/** Whether the certificates were issued recently, by a clock that agrees with this one. */
function isFresh(
  { fromMs, untilMs }: ReturnType<typeof readCredentialValidity>,
  nowMs: number,
): boolean {
  const dueAtMs = fromMs + (untilMs - fromMs) * renewAfter;
  return fromMs - clockSkewMs <= nowMs && nowMs < dueAtMs;
}

/** Constant until the wall clock is set. */
function wallClockOffsetMs(clock: Clock): number {
  return clock.now() - clock.monotonic();
}

function buildExpiryWarnings(
  credentials: ReadableCell<Credentials>,
  nowMs: number,
  problem: string | undefined,
): readonly NodeWarning[] {
  const { fromMs, untilMs } = readCredentialValidity(credentials.get());
  if (untilMs - nowMs > (untilMs - fromMs) * warnBelow) return [];
  const when = new Date(untilMs).toISOString();
  const cause =
    problem === undefined ? "" : `. The last attempt failed: ${problem.replace(/\.$/, "")}`;
  const message = (node = "This node") =>
    nowMs < untilMs
      ? `${node}'s certificates end at ${when} and have not been renewed${cause}`
      : `${node}'s certificates ended at ${when}${cause}`;
  const remedy = "Renewal is retried automatically; check that the node can reach a voter.";
  return [nodeWarning("node_certificate_expiring", message, { remedy })];
}
