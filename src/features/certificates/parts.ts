import type { Abortable, ReadableCell } from "../../lib/index.ts";
import type { Envelope, HttpsCommand, Outcome } from "../../model/state/index.ts";
import type { NodeContext } from "../../node/context.ts";
import type { SealedName } from "../secrets/index.ts";

export const ways = ["http-01", "tls-alpn-01", "dns-01"] as const;
/** How the issuer is shown that a name is ours. */
export type Way = (typeof ways)[number];

export type Challenge = {
  readonly host: string;
  readonly way: Way;
  readonly token: string;
  readonly answer: string;
};

export type OfferedChallenge = Challenge & { readonly url: string; readonly isStarted: boolean };

export type OrderStatus =
  | { readonly kind: "pending"; readonly challenges: readonly OfferedChallenge[] }
  | { readonly kind: "ready" | "processing" }
  | { readonly kind: "valid"; readonly chainPem: string };

/** After so long a call of {@link Issuer} has arrived, or is given up. */
export const issuerCallMs = 20_000;

/** An account at an ACME issuer, for one name. All throw `CertificateError`. */
export interface Issuer {
  /** The URL of a new order. */
  order(): Promise<string>;
  /** The URL of an open one, where the issuer lists them. */
  findOrder(): Promise<string | undefined>;
  /** One that has failed is `refused`. */
  status(url: string): Promise<OrderStatus>;
  start(challenge: OfferedChallenge): Promise<void>;
  finalize(url: string, keyPem: string): Promise<void>;
}

export type KeyPair = {
  readonly chainPem: string;
  readonly keyPem: string;
  readonly untilMs: number;
};
export type Authority = { readonly rootPem: string; readonly keyPem: string };

/** Keys and X.509. */
export interface Mint {
  newKey(): string;
  newTicketKey(): string;
  newAuthority(clusterId: string): Promise<Authority>;
  sign(authority: Authority, host: string, nowMs: number): Promise<KeyPair>;
  /** The chain and the key in a text, or why they cannot serve that name now. */
  read(pem: string, host: string, nowMs: number): KeyPair | string;
}

/** What the leader needs to get certificates. */
export type IssuingParts = Pick<NodeContext, "state" | "clock" | "logger" | "isLeader"> & {
  /** What the machines' settings come to. */
  readonly issuer: ReadableCell<string>;
  /** Resolves once `state` shows it. */
  readonly submit: (command: HttpsCommand, wanted: Abortable) => Promise<Outcome>;
  readonly seal: (name: SealedName, text: string) => Envelope;
  readonly open: (name: SealedName, envelope: Envelope) => string;
  readonly mint: Mint;
  readonly connect: (
    to: { readonly directory: string; readonly accountKeyPem: string; readonly host: string },
    wanted: Abortable,
  ) => Promise<Issuer>;
  /** The best first. @throws CertificateError where the name does not lead to this cluster. */
  readonly waysTo: (host: string, wanted: Abortable) => Promise<readonly Way[]>;
  /** Resolves when the answer can be had; it is taken back by disposing. */
  readonly present: (challenge: Challenge, wanted: Abortable) => Promise<AsyncDisposable>;
};
