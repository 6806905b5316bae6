import { z } from "zod";
import { pieceSchema } from "../../../lib/piece.ts";
import type { RouteContracts } from "../route-contract.ts";

/** A claim that is not renewed ends, as that of a command that was killed. */
export const claimMs = 60_000;
/** From the start of a version on trial until it has caught up with the cluster. */
export const startWithinMs = 30_000;
export const watchMaxMs = 3_600_000;

/** The longest trial: the start, the watch, and as long again as the start for the proxy. */
export function trialMs(watchMs: number): number {
  return 2 * startWithinMs + watchMs;
}

/** Also that of a directory. */
const name = z.string().regex(/^\d[\w.+-]{0,52}$/);

export const versionSchema = z.object({
  name,
  /** The newest that it knows. */
  rules: z.int(),
  /** The one that a person put on the machine; else an upgrade has brought it. */
  isInstalled: z.boolean().optional(),
  /** Older than upgrades: it answers no question, and cannot say on a trial how it is. */
  isMute: z.boolean().optional(),
});

const parcelSchema = z.object({
  name,
  package: pieceSchema,
  /** The package of the Node that it pins, for a machine that has another. */
  node: pieceSchema.optional(),
});

/** Tells one run of the command from another. */
const run = z.string().min(1).max(64);
const watchMs = z.number().min(0).max(watchMaxMs);

/** What a machine is asked, over the cluster's connections or through a remote shell. */
export const questionSchema = z.discriminatedUnion("kind", [
  z.object({ kind: z.literal("look") }),
  z.object({ kind: z.literal("claim"), run, by: z.string().max(300) }),
  z.object({ kind: z.literal("release"), run }),
  z.object({ kind: z.literal("stage"), parcel: parcelSchema }),
  z.object({ kind: z.literal("switch"), name, round: z.int(), watchMs }),
  z.object({ kind: z.literal("back"), watchMs }),
]);

/** The answer to each of them. */
export const standingSchema = z.object({
  current: versionSchema,
  /** Absent where there was no upgrade, or it has been taken back. */
  previous: versionSchema.optional(),
  /** The last of the cluster's upgrades, counted from 1, that has changed this machine. */
  round: z.int(),
  onTrial: z.object({ name, watchMs }).optional(),
  /** Why the last trial has failed, if it has. */
  failure: z.string().optional(),
  staged: z.array(z.string()),
  /** The version of Node that `current` pins, and what Node calls the processor. */
  node: z.string(),
  arch: z.string().regex(/^\w+$/),
  /** Known only where the daemon answers. */
  rulesInForce: z.int().optional(),
});

export type Version = z.infer<typeof versionSchema>;
export type Parcel = z.infer<typeof parcelSchema>;
export type Question = z.infer<typeof questionSchema>;
export type Standing = z.infer<typeof standingSchema>;

/** `rules`: the newest that the version knows to which the machine would fall back. */
export const termsSchema = z.object({ watchMs: z.number(), rules: z.int() });

export const wordSchema = z.discriminatedUnion("kind", [
  z.object({ kind: z.literal("started") }),
  z.object({ kind: z.literal("alive") }),
  z.object({ kind: z.literal("well"), rulesInForce: z.int() }),
  z.object({ kind: z.literal("unwell"), reason: z.string() }),
]);

export type Terms = z.infer<typeof termsSchema>;

export type Word = z.infer<typeof wordSchema>;

export type Trial = Terms & { readonly say: (word: Word) => void };

export const routes = {
  askUpgrade: {
    method: "POST",
    path: "/v1/nodes/:node/upgrade",
    summary: "Run one upgrade step on a node; not_found if its daemon predates upgrades",
    params: z.object({ node: z.string().max(63) }),
    body: questionSchema,
    response: standingSchema,
  },
} as const satisfies RouteContracts;
