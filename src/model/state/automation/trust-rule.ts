// A trust rule: the ID tokens of an OpenID Connect issuer that can be exchanged for an API token.
// See docs/design/security.md#openid-connect.

import { z } from "zod";

export const maxExchangedTtlMs = 12 * 3_600_000;

const text = z.string().min(1).max(300);

const spec = z.strictObject({
  /** Must equal the claim `iss`. */
  issuer: text,
  /** The client through which people sign in. Absent in a rule for CI jobs. */
  clientId: text.optional(),
  /** Google requires one even of an installed program. It is not confidential: any client gets it. */
  clientSecret: text.optional(),
  /** All must match. A claim that is a list must contain the value. */
  claims: z.array(z.strictObject({ name: text, value: text })).max(20),
  role: z.enum(["viewer", "deploy", "admin"]),
  /** As in a token. Absent means all. */
  namespaces: z.array(z.string().max(128)).min(1).max(100).optional(),
  /** The lifetime of its tokens. */
  ttlMs: z.int().min(1_000).max(maxExchangedTtlMs),
});

export const trustRuleSchemas = { spec, status: z.object({}) };

export type TrustRuleSpec = z.infer<typeof spec>;
