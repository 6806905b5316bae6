// Keeps the node's roots in line with the keyring, renews its certificates from each, and warns if
// they are about to expire.

import {
  type Abortable,
  Cell,
  type Clock,
  type Logger,
  type NodeId,
  type ReadableCell,
  selectChanges,
  startController,
} from "../../lib/index.ts";
import { timeoutSignal } from "../../lib/io/system.ts";
import type { NodeWarning } from "../../model/reasons/schemas.ts";
import { nodeWarning } from "../../model/reasons/warning.ts";
import type { ClusterState } from "../../model/state/index.ts";
import { type Keyring, trustedRoots } from "../../model/state/keys/keyring.ts";
import type { JoinService } from "../../transport/io/join/join-service.ts";
import { splitPeerAddress } from "../../transport/io/peer-address.ts";
import { selectCertifiableHosts } from "../../transport/io/pki/certificate-hosts.ts";
import {
  type Credentials,
  generateTlsKey,
  type Root,
  readCredentialValidity,
} from "../../transport/io/pki/credentials.ts";
import {
  listCertifiedRoots,
  listRoots,
  withCertificates,
  withRoots,
} from "../../transport/io/pki/trust-roots.ts";
import { type RenewalInputs, RenewalSchedule } from "./renewal-schedule.ts";

/** Warn when less than this fraction of the lifetime is left. */
const warnBelow = 1 / 3;
/** The polling interval that detects clock steps. Each poll is only a comparison. */
const maxPollMs = 5_000;
const renewAgainMaxMs = 3_600_000;
const retryMaxMs = 300_000;
const attemptTimeoutMs = 30_000;

type CertificateLoopOptions = {
  readonly self: NodeId;
  readonly state: ReadableCell<ClusterState>;
  readonly credentials: Cell<Credentials>;
  readonly joinService: Pick<JoinService, "renew">;
  /** For the certificates, besides the advertised host. */
  readonly listHosts: () => readonly string[];
  /** Must be durable before it returns. */
  readonly save: (credentials: Credentials) => void;
  /** Passes new certificates to the proxy, which keeps its connections. */
  readonly configureProxy: (credentials: Credentials, options: Abortable) => Promise<void>;
  /** Called once neither the daemon nor the proxy accepts a root that they trusted before. */
  readonly onRootRetired: () => void;
  readonly clock: Clock;
  readonly logger: Logger;
};

export type CertificateLoop = AsyncDisposable & {
  readonly rootsRevision: ReadableCell<number>;
  warnings(): readonly NodeWarning[];
};

/** Renews the certificates without a restart, and rotates the TLS key with them. */
export function startCertificateLoop(options: CertificateLoopOptions): CertificateLoop {
  const { state, credentials, clock, logger } = options;
  const rootsRevision = new Cell(0);
  let inProxy = credentials.get();
  const { fromMs, untilMs } = readCredentialValidity(credentials.get());
  /** An interval that scales with the certificate lifetime. */
  const scaledIntervalMs = Math.max(1_000, (untilMs - fromMs) / 20);
  const schedule = new RenewalSchedule(clock, Math.min(renewAgainMaxMs, scaledIntervalMs));

  async function updateProxy({ signal }: Abortable): Promise<void> {
    const latest = credentials.get();
    if (latest === inProxy) return;
    await options.configureProxy(latest, { signal });
    const hasRetired = listRoots(inProxy).some((root) => !includesRoot(listRoots(latest), root));
    inProxy = latest;
    if (hasRetired) options.onRootRetired();
  }

  async function reconcile({ signal }: Abortable): Promise<void> {
    store(options, credentials.get());
    // A root whose key no voter has must not hold up the others.
    const failures: unknown[] = [];
    for (const root of listRoots(credentials.get()).toReversed()) {
      const inputs = readRenewalInputs(options);
      const isTrusted = includesRoot(listRoots(credentials.get()), root);
      if (!isTrusted || !schedule.isDue(root, inputs)) continue;
      try {
        await renew(options, root, { ...inputs, signal });
        schedule.recordRenewal(root, inputs);
      } catch (error) {
        failures.push(error);
      }
    }
    await updateProxy({ signal });
    const { keyring } = state.get();
    if (keyring !== undefined && hasAdopted(inProxy, keyring)) rootsRevision.set(keyring.version);
    if (failures.length > 0) throw failures[0];
  }

  const changes = selectChanges(state, (current) => [
    current.keyring?.version,
    current.nodes.get(options.self)?.address,
  ]);
  const controller = startController({
    watch: [changes],
    reconcile,
    resyncMs: Math.min(maxPollMs, scaledIntervalMs),
    retryMaxMs: Math.min(retryMaxMs, scaledIntervalMs),
    failureMessage: "cannot renew the node's certificates; will retry",
    clock,
    logger,
  });
  const unsubscribe = changes.subscribe(() => controller.retryNow());
  return {
    rootsRevision,
    warnings: () => buildExpiryWarnings(credentials, clock.now(), controller.failure),
    [Symbol.asyncDispose]: () => {
      unsubscribe();
      return controller[Symbol.asyncDispose]();
    },
  };
}

function readRenewalInputs({ self, state }: CertificateLoopOptions): RenewalInputs {
  const address = state.get().nodes.get(self)?.address;
  return {
    host: address === undefined ? undefined : splitPeerAddress(address).host,
  };
}

async function renew(
  options: CertificateLoopOptions,
  { generation, clusterPublicKey }: Root,
  { host, signal }: RenewalInputs & Abortable,
): Promise<void> {
  const { credentials, joinService, listHosts, logger } = options;
  const { privateKeyPem, publicKeyPem } = generateTlsKey();
  const hosts = selectCertifiableHosts(host === undefined ? listHosts() : [host, ...listHosts()]);
  const issued = await joinService.renew(
    { publicKeyPem, hosts, clusterPublicKey },
    { signal: timeoutSignal(attemptTimeoutMs, signal) },
  );
  // Throws if another key has signed them.
  const { untilMs } = readCredentialValidity({ ...issued, clusterPublicKey });
  const certificates = { ...issued, tlsKeyPem: privateKeyPem };
  store(options, withCertificates(credentials.get(), generation, certificates));
  logger.info({ generation, until: new Date(untilMs).toISOString() }, "certificates renewed");
}

/** Applies the keyring to the credentials, and saves them if they have changed. */
function store({ state, credentials, save }: CertificateLoopOptions, given: Credentials): void {
  const { keyring } = state.get();
  const desired = keyring && {
    version: keyring.version,
    roots: trustedRoots(keyring),
    activeGeneration: keyring.active.generation,
  };
  const latest = desired === undefined ? given : withRoots(given, desired);
  if (latest === credentials.get()) return;
  save(latest);
  credentials.set(latest);
}

/** Whether the node presents certificates from the active root, and could switch to the next. */
function hasAdopted(credentials: Credentials, { version, active, next }: Keyring): boolean {
  const { keyringVersion, generation = 0 } = credentials;
  if (keyringVersion !== version || generation !== active.generation) return false;
  return next === undefined || includesRoot(listCertifiedRoots(credentials), next);
}

function includesRoot(roots: readonly Root[], { generation }: Root): boolean {
  return roots.some((root) => root.generation === generation);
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
