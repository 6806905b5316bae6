// The certificates, ACME challenge responses and session ticket keys that a proxy serves HTTPS
// with.

import { z } from "zod";

/** Key name, HMAC key and cipher key, in OpenSSL's layout. */
const ticketKeysBytes = 48;

const keyPair = z.object({ chainPem: z.string(), keyPem: z.string() });

export const servingKeysSchema = z.object({
  /** Names are lower-case, or `*.` and a suffix. The first certificate for a name wins. */
  certificates: z.array(keyPair.extend({ names: z.array(z.string()).readonly() })).readonly(),
  /** Responses to HTTP-01 (RFC 8555 §8.3) and TLS-ALPN-01 (RFC 8737) challenges. */
  challenges: z.object({
    http: z.array(z.object({ token: z.string(), answer: z.string() })).readonly(),
    alpn: z.array(keyPair.extend({ name: z.string() })).readonly(),
  }),
  /** Shared by all nodes, so that any node can resume a TLS session. */
  ticketKeys: z
    .custom<Uint8Array>((keys) => keys instanceof Uint8Array && keys.length === ticketKeysBytes)
    .optional(),
});

/** Sent separately from the route table, and never stored, logged or read back. */
export type ServingKeys = Readonly<z.infer<typeof servingKeysSchema>>;
