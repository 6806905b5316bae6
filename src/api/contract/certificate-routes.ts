import { z } from "zod";
import { httpsContentSchema } from "./saved-https.ts";

const plain = { params: z.object({}), query: z.object({}) };

/** The routes about certificates of host names. None answers with a key in the clear. */
export const certificateRoutes = {
  listCertificates: { ...plain, body: undefined },
  /** Has the leader get one now, also where a failure would be tried again only later. */
  renewCertificate: { ...plain, body: z.strictObject({ host: z.string().min(1).max(300) }) },
  /** Its root; it is made where the cluster has none yet. */
  localAuthority: { ...plain, body: z.strictObject({}) },
  /** With the key of a backup (Ed25519, base64url) the private keys too, which only a voter can. */
  backupHttps: {
    ...plain,
    body: z.strictObject({ publicKey: z.base64url().length(43).optional() }),
  },
  /** Keys are PEM. Nothing that the cluster has is replaced. */
  restoreHttps: { ...plain, body: httpsContentSchema(z.string().max(16_384)) },
} as const;
