import { z } from "zod";

/** A name, a key for the MAC and one for the cipher, as OpenSSL takes them. */
const ticketKeysBytes = 48;

const keyPair = z.object({ chainPem: z.string(), keyPem: z.string() });

export const servingKeysSchema = z.object({
  /** Names are lower-case, or `*.` and a suffix. Of two for one name the first counts. */
  certificates: z.array(keyPair.extend({ names: z.array(z.string()).readonly() })).readonly(),
  /** What an issuer is shown: by HTTP-01 (RFC 8555 §8.3), and by TLS-ALPN-01 (RFC 8737). */
  challenges: z.object({
    http: z.array(z.object({ token: z.string(), answer: z.string() })).readonly(),
    alpn: z.array(keyPair.extend({ name: z.string() })).readonly(),
  }),
  /** The same on all machines, so that each resumes the sessions of the others. */
  ticketKeys: z
    .custom<Uint8Array>((keys) => keys instanceof Uint8Array && keys.length === ticketKeysBytes)
    .optional(),
});

/** What HTTPS is served with. Apart from the routes: it is never stored, logged or read back. */
export type ServingKeys = Readonly<z.infer<typeof servingKeysSchema>>;
