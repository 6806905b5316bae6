import { z } from "zod";
import { loginSchema } from "../../model/spec/images/login-schema.ts";
import { valueKinds } from "../../model/spec/storage/value-spec.ts";

const nothing = z.object({});
const kind = z.enum(valueKinds);
const named = z.object({ kind, name: z.string().min(1).max(400) });
const flag = z.boolean().optional();
const maxLabelsLength = 8_192;

/** The routes about configs, secrets and logins. None answers with what is sealed in the clear. */
export const valueRoutes = {
  listValues: { params: nothing, query: z.object({ kind: kind.optional() }), body: undefined },
  getValue: { params: named, query: nothing, body: undefined },
  /** Other bytes than before make a version; users that have another one get a new revision. */
  putValue: {
    params: named,
    query: nothing,
    body: z.strictObject({
      data: z.base64(),
      /** Absent, like `isTemplate`: as before. */
      labels: z
        .record(z.string().min(1), z.string())
        .refine(
          (labels) => JSON.stringify(labels).length <= maxLabelsLength,
          `must have at most ${maxLabelsLength} characters together`,
        )
        .optional(),
      isTemplate: flag,
      /** Nobody gets it until a service that names this version is submitted. */
      isStaged: flag,
      /** Of a new one: it is removed with its last user. */
      goesWithUsers: flag,
      /** Of what is restored: the number that it had. Nothing that is there is changed then. */
      version: z
        .int()
        .positive()
        .max(2 ** 32)
        .optional(),
      dryRun: flag,
    }),
  },
  removeValue: { params: named, query: nothing, body: undefined },
  /** Has this machine's engine try a login at its registry; nothing is stored. */
  checkLogin: {
    params: nothing,
    query: nothing,
    body: z.strictObject({ registry: z.string().min(1).max(300), login: loginSchema }),
  },
  /** One version, sealed for the key of a backup (Ed25519, base64url). Only a voter can. */
  backupValue: {
    params: named,
    query: nothing,
    body: z.strictObject({ version: z.int().positive(), publicKey: z.base64url().length(43) }),
  },
} as const;
