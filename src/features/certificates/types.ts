// The interfaces that certificate issuance depends on: ACME client, challenges and X.509.

import type { Abortable, ReadableCell } from "../../lib/index.ts";
import type { Envelope, HostCertificate, HttpsCommand, Outcome } from "../../model/state/index.ts";
import type { NodeContext } from "../../node/context.ts";
import type { SealedName } from "../secrets/index.ts";
import type { ValueSets } from "../secrets/value-sets.ts";

export const acmeChallengeTypes = ["http-01", "tls-alpn-01", "dns-01"] as const;
/** An ACME method of proving control of a host name. */
export type ChallengeType = (typeof acmeChallengeTypes)[number];

/** How a host name can be validated, according to the leader's own check. */
export type ValidationPlan = {
  /** The usable challenge types, best first. */
  readonly types: readonly ChallengeType[];
  /** The name's addresses that do not respond, although another one does. */
  readonly deadAddresses: readonly string[];
};

export type Challenge = {
  readonly host: string;
  readonly type: ChallengeType;
  readonly token: string;
  /** The key authorization. */
  readonly answer: string;
};

export type OfferedChallenge = Challenge & { readonly url: string; readonly isStarted: boolean };

export type OrderStatus =
  | { readonly kind: "pending"; readonly challenges: readonly OfferedChallenge[] }
  | { readonly kind: "ready" | "processing" }
  | { readonly kind: "valid"; readonly chainPem: string };

/** Timeout of an {@link Issuer} call. After it the request has either arrived or been abandoned. */
export const issuerTimeoutMs = 20_000;

/** The code of a job's abort reason if no leader will resume its order. */
export const orderAbandoned = "order_abandoned";

export type AccountKeys = {
  readonly directory: string;
  readonly accountKeyPem: string;
  /** The key that is replacing `accountKeyPem`. The issuer knows the account by one of the two. */
  readonly nextKeyPem?: string | undefined;
};

/** An ACME account, bound to one host name. All methods throw `CertificateError`. */
export interface Issuer {
  /** Creates an order and returns its URL. A renewal passes the chain that it replaces. */
  order(replacedPem?: string): Promise<string>;
  /** Returns the URL of an open order, if the issuer lists orders. */
  findOrder(): Promise<string | undefined>;
  /** Throws `refused` if the order has failed. */
  status(url: string): Promise<OrderStatus>;
  start(challenge: OfferedChallenge): Promise<void>;
  finalize(url: string, keyPem: string): Promise<void>;
}

/** The window in which the issuer wants a certificate renewed, and when to poll again. */
export type RenewalInfo = {
  readonly startMs: number;
  readonly endMs: number;
  readonly retryAfterMs?: number | undefined;
  readonly explanationUrl?: string | undefined;
};

export type KeyPair = {
  readonly chainPem: string;
  readonly keyPem: string;
  readonly untilMs: number;
};
export type LocalCa = { readonly rootPem: string; readonly keyPem: string };

/** Generates keys, and signs and parses X.509 certificates. */
export interface CertificateCrypto {
  newKey(): string;
  newTicketKey(): string;
  newAuthority(clusterId: string): Promise<LocalCa>;
  sign(authority: LocalCa, host: string, nowMs: number): Promise<KeyPair>;
  /** Parses a chain and key from PEM, or returns why they are not valid for the host now. */
  read(pem: string, host: string, nowMs: number): KeyPair | string;
}

/** The leader's dependencies for obtaining certificates. */
export type IssuingDeps = Pick<
  NodeContext,
  "state" | "clock" | "random" | "logger" | "isLeader"
> & {
  /** The issuer selected from the settings of all nodes. */
  readonly issuer: ReadableCell<string>;
  /** The `--issuer-profile` that applies to this node. It may change at any time. */
  readonly profile?: string | undefined;
  /** Resolves once `state` reflects the command. */
  readonly submit: (command: HttpsCommand, options: Abortable) => Promise<Outcome>;
  readonly seal: (name: SealedName, text: string) => Envelope;
  readonly open: (name: SealedName, envelope: Envelope) => string;
  readonly valueSets: Pick<ValueSets, "open">;
  readonly crypto: CertificateCrypto;
  readonly connect: (
    account: AccountKeys & { readonly host: string },
    options: Abortable,
  ) => Promise<Issuer>;
  /**
   * Resolves once the old key opens no account. @throws CertificateError, with the code `refused`
   * only if the account keeps the old key.
   */
  readonly changeAccountKey: (
    keys: AccountKeys & { readonly nextKeyPem: string },
    options: Abortable,
  ) => Promise<void>;
  /** Resolves with undefined if the issuer offers none. @throws CertificateError */
  readonly fetchRenewalInfo: (
    certificate: Pick<HostCertificate, "source" | "chainPem">,
    options: Abortable,
  ) => Promise<RenewalInfo | undefined>;
  /** @throws CertificateError if the host name does not point to this cluster. */
  readonly planValidation: (host: string, options: Abortable) => Promise<ValidationPlan>;
  /** Resolves once the challenge response is served. Disposing the result withdraws it. */
  readonly present: (challenge: Challenge, options: Abortable) => Promise<AsyncDisposable>;
};
