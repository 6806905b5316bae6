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
import type { AdmissionDesk } from "../../transport/io/join/admission.ts";
import {
  type Credentials,
  hasAnyNodeName,
  newTlsKey,
  validityOf,
} from "../../transport/io/pki/credentials.ts";

/** Renewed when a third of the time has passed: two thirds are left for another try. */
const renewAfter = 1 / 3;
/** A person is told when there is less than this left. */
const warnBelow = 1 / 3;
/** Clocks of machines differ: what was issued so far in the future is taken for new. */
const clockSkewMs = 3_600_000;
/** A clock that was set by more than this may make new certificates possible. */
const clockSetMs = 60_000;
/** Clocks are set while a daemon runs: that is seen so soon, and costs a comparison. */
const lookMaxMs = 5_000;
const renewAgainMaxMs = 3_600_000;
/** A certificate that only lacks a name is not worth a request while the daemon finds its feet. */
const settleMs = 60_000;
const retryMaxMs = 300_000;
const attemptMs = 30_000;

type CertificateLoopOptions = {
  readonly credentials: Cell<Credentials>;
  readonly desk: Pick<AdmissionDesk, "renew">;
  /** Durable before it returns. */
  readonly save: (credentials: Credentials) => void;
  /** Hands new certificates to the proxy, which keeps its connections. */
  readonly configureProxy: (credentials: Credentials, options: Abortable) => Promise<void>;
  readonly clock: Clock;
  readonly logger: Logger;
};

export type CertificateLoop = AsyncDisposable & {
  /** What a person has to look at. */
  warnings(): readonly NodeWarning[];
};

/** Renews this node's certificates in place, long before they end; the TLS key with them. */
export function startCertificateLoop(options: CertificateLoopOptions): CertificateLoop {
  const { credentials, desk, clock, logger } = options;
  let inProxy = credentials.get();
  let renewed: { readonly atMs: number; readonly clockSetTo: number } | undefined;
  let isNamed = hasAnyNodeName(inProxy);
  const startedAtMs = clock.monotonic();
  const { fromMs, untilMs } = validityOf(credentials.get());
  /** Often enough, however short-lived certificates are. */
  const share = Math.max(1_000, (untilMs - fromMs) / 20);
  const renewAgainMs = Math.min(renewAgainMaxMs, share);

  /**
   * Where the clocks of this machine and of the one that certifies it differ, no certificate is
   * ever in its time: another is asked for when the clock was set, and now and then. So it is
   * where a voter of an earlier version leaves out the name by which Prometheus knows a node.
   */
  function isDue(): boolean {
    const lacksName = !isNamed && clock.monotonic() - startedAtMs >= settleMs;
    if (!lacksName && isInItsTime(validityOf(credentials.get()), clock.now())) return false;
    if (renewed === undefined || clock.monotonic() - renewed.atMs >= renewAgainMs) return true;
    return Math.abs(clockSetTo(clock) - renewed.clockSetTo) > clockSetMs;
  }

  async function reconcile({ signal }: Abortable): Promise<void> {
    if (isDue()) {
      const { privateKeyPem, publicKeyPem } = newTlsKey();
      const inTime = timeoutSignal(attemptMs, signal);
      const issued = await desk.renew(publicKeyPem, { signal: inTime });
      const latest = { ...credentials.get(), ...issued, tlsKeyPem: privateKeyPem };
      options.save(latest);
      credentials.set(latest);
      isNamed = hasAnyNodeName(latest);
      renewed = { atMs: clock.monotonic(), clockSetTo: clockSetTo(clock) };
      const { untilMs } = validityOf(latest);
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
    resyncMs: Math.min(lookMaxMs, share),
    retryMaxMs: Math.min(retryMaxMs, share),
    failureMessage: "certificates not renewed",
    clock,
    logger,
  });
  return {
    warnings: () => warningsOf(credentials, clock.now(), controller.failure),
    [Symbol.asyncDispose]: () => controller[Symbol.asyncDispose](),
  };
}

/** Whether they were issued by a clock that agrees with this one, and lately. */
function isInItsTime({ fromMs, untilMs }: ReturnType<typeof validityOf>, nowMs: number): boolean {
  const dueAtMs = fromMs + (untilMs - fromMs) * renewAfter;
  return fromMs - clockSkewMs <= nowMs && nowMs < dueAtMs;
}

/** The same for as long as nobody sets the wall clock. */
function clockSetTo(clock: Clock): number {
  return clock.now() - clock.monotonic();
}

function warningsOf(
  credentials: ReadableCell<Credentials>,
  nowMs: number,
  problem: string | undefined,
): readonly NodeWarning[] {
  const { fromMs, untilMs } = validityOf(credentials.get());
  if (untilMs - nowMs > (untilMs - fromMs) * warnBelow) return [];
  const when = new Date(untilMs).toISOString();
  const why = problem === undefined ? "" : ` The last attempt failed: ${problem}`;
  const message = (node = "This node") =>
    nowMs < untilMs
      ? `${node}'s certificates end at ${when} and have not been renewed.${why}`
      : `${node}'s certificates ended at ${when}.${why}`;
  return [nodeWarning("node_certificate_expiring", message)];
}
