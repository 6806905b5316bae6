// API contract for the TLS certificates of ingress hosts.

import { z } from "zod";
import { committedSchema } from "../common/changes.ts";
import type { RouteContracts } from "../route-contract.ts";

const text = z.string();

export const certificateViewSchema = z.object({
  host: text,
  state: z.enum(["valid", "pending", "failing", "expired", "off"]),
  /** `local`, `own`, `off` or the URL of an ACME directory. */
  issuer: text,
  endsAt: text.optional(),
  renewsAt: text.optional(),
  problem: z.object({ cause: text, remedy: text, retryAt: text.optional() }).optional(),
});

const authoritySchema = z.object({ rootPem: z.string(), fingerprint: z.string() });

export const routes = {
  listCertificates: {
    method: "GET",
    path: "/v1/certificates",
    summary: "List TLS certificates",
    response: z.array(certificateViewSchema),
  },
  renewCertificate: {
    method: "POST",
    path: "/v1/certificates/renew",
    summary: "Renew a certificate now, skipping any backoff",
    body: z.strictObject({ host: z.string().min(1).max(300) }),
    response: committedSchema,
  },
  localAuthority: {
    method: "POST",
    path: "/v1/certificates/authority",
    summary: "Get the root certificate of the cluster's CA, creating it if necessary",
    body: z.strictObject({}),
    response: authoritySchema,
  },
  rotateLocalAuthority: {
    method: "POST",
    path: "/v1/certificates/authority/rotate",
    summary: "Replace the local CA; hosts keep their certificates until they are renewed",
    body: z.strictObject({}),
    response: authoritySchema,
  },
  rotateAccountKey: {
    method: "POST",
    path: "/v1/certificates/account/rotate",
    summary: "Replace the ACME account key, or wait for the replacement that is in progress",
    body: z.strictObject({}),
    response: z.object({
      /** While `pending`, the leader keeps trying. After `refused`, the old key stays. */
      state: z.enum(["replaced", "pending", "refused"]),
      problem: text.optional(),
    }),
  },
} as const satisfies RouteContracts;
