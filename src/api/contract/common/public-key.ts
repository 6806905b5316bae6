import { z } from "zod";

/** An Ed25519 key, in base64url. */
export const publicKey = z.base64url().length(43);
