// Holds the TLS certificates and ACME challenge responses of ingress hosts, in memory only.

import { constants, hash } from "node:crypto";
import { createSecureContext, type SecureContext } from "node:tls";
import { type Logger, messageOf } from "../../../lib/index.ts";
import { toWildcardName } from "../../http/client-hello.ts";
import type { ServingKeys } from "../../serving-keys.ts";

const challengePath = "/.well-known/acme-challenge/";
const sessionSeconds = 86_400;

/** For TLS 1.2, only the forward-secret ciphers that HTTP/2 allows (RFC 9113 §9.2.2). */
const ciphers = [
  "TLS_AES_128_GCM_SHA256",
  "TLS_AES_256_GCM_SHA384",
  "TLS_CHACHA20_POLY1305_SHA256",
  "ECDHE+AESGCM",
  "ECDHE+CHACHA20",
].join(":");

type Entry = {
  readonly chainPem: string;
  readonly keyPem: string;
  /** Created on first use, since creating a thousand at once would stall traffic. */
  context?: SecureContext | "unusable";
};

export class KeyRing {
  readonly #logger: Logger;
  #certificates = new Map<string, Entry>();
  #alpnChallenges = new Map<string, Entry>();
  #httpChallenges = new Map<string, string>();
  #ticketKeys = Buffer.alloc(0);

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** Whether there is any certificate to present. */
  get hasCertificates(): boolean {
    return this.#certificates.size + this.#alpnChallenges.size > 0;
  }

  /** Takes effect from the next handshake. Open connections are unaffected. */
  replace({ certificates, challenges, ticketKeys = Buffer.alloc(0) }: ServingKeys): void {
    const reusable = this.#ticketKeys.equals(ticketKeys) ? [...this.#certificates.values()] : [];
    const before = new Map(reusable.map((entry) => [entry.chainPem, entry]));
    this.#ticketKeys = Buffer.from(ticketKeys);
    this.#certificates = new Map();
    for (const { names, chainPem, keyPem } of certificates.toReversed()) {
      const known = before.get(chainPem);
      const entry = known?.keyPem === keyPem ? known : { chainPem, keyPem };
      for (const name of names) this.#certificates.set(name, entry);
    }
    this.#alpnChallenges = new Map(challenges.alpn.map(({ name, ...entry }) => [name, entry]));
    this.#httpChallenges = new Map(
      challenges.http.map(({ token, answer }) => [`${challengePath}${token}`, answer]),
    );
  }

  /** An exact name wins over a wildcard. */
  certificateFor(name: string): SecureContext | undefined {
    const all = this.#certificates;
    return this.#getContext(name, all.get(name) ?? all.get(toWildcardName(name)));
  }

  /** Returns the certificate for a TLS-ALPN-01 challenge. */
  findAlpnChallenge(name: string): SecureContext | undefined {
    return this.#getContext(name, this.#alpnChallenges.get(name));
  }

  /**
   * Returns the response to an HTTP-01 challenge. Unknown tokens go to services with their own
   * ACME.
   */
  findHttpChallenge(target: string): string | undefined {
    return this.#httpChallenges.size === 0 ? undefined : this.#httpChallenges.get(target);
  }

  #getContext(name: string, entry: Entry | undefined): SecureContext | undefined {
    if (entry === undefined) return undefined;
    entry.context ??= this.#load(name, entry);
    return entry.context === "unusable" ? undefined : entry.context;
  }

  #load(name: string, { chainPem, keyPem }: Entry): SecureContext | "unusable" {
    try {
      return createSecureContext({
        cert: chainPem,
        key: keyPem,
        // Avoids loading the public CAs, since clients are not verified.
        ca: [],
        minVersion: "TLSv1.2",
        ciphers,
        secureOptions: constants.SSL_OP_NO_RENEGOTIATION | constants.SSL_OP_PRIORITIZE_CHACHA,
        honorCipherOrder: true,
        // A session resumes only under the certificate that it started with.
        sessionIdContext: hash("sha256", chainPem).slice(0, 32),
        sessionTimeout: sessionSeconds,
        ...(this.#ticketKeys.length > 0 && { ticketKeys: this.#ticketKeys }),
      });
    } catch (error) {
      this.#logger.error(
        { host: name, error: messageOf(error) },
        "failed to load certificate; check it with `skein certificate ls`",
      );
      return "unusable";
    }
  }
}
