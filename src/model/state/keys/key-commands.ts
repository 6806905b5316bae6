// The commands that rotate the cluster key, as stored in the Raft log.

import { z } from "zod";
import { nodeIdSchema } from "../fsm/id-schemas.ts";
import { trustRootSchema } from "./keyring.ts";
import { sealedKinds } from "./sealed-name.ts";

/** The version of the keyring for which the leader has planned the step. */
const basedOn = z.int();
const keyText = z.string().max(256);

const stepSchema = z.discriminatedUnion("kind", [
  /** `first` is the root that the cluster was created with. Only the first rotation needs it. */
  z.object({ kind: z.literal("start"), first: trustRootSchema.optional(), nowMs: z.number() }),
  z.object({ kind: z.literal("consent"), ids: z.array(z.string().max(128)) }),
  /** Replaces a next root that no node has the key of. */
  z.object({ kind: z.literal("add"), basedOn, root: trustRootSchema, holder: nodeIdSchema }),
  z.object({ kind: z.literal("activate"), basedOn }),
  z.object({
    kind: z.literal("reseal"),
    basedOn,
    /** `resealed` is the same data key in base64, sealed to the active root. */
    keys: z.array(
      z.object({ kind: z.enum(sealedKinds), name: z.string(), key: keyText, resealed: keyText }),
    ),
  }),
  z.object({ kind: z.literal("retire"), basedOn }),
]);

export const keyCommandSchemas = [
  z.object({ kind: z.literal("rotate_key"), step: stepSchema }),
  z.object({ kind: z.literal("record_key_holders"), nodes: z.array(nodeIdSchema) }),
] as const;

export type RotationStep = Readonly<z.infer<typeof stepSchema>>;
export type KeyCommand = Readonly<z.infer<(typeof keyCommandSchemas)[number]>>;
