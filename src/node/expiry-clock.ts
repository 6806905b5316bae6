// Runs the node's clock for deletions by age: keeps its doubts across restarts, and compares clocks.

import { readFile } from "node:fs/promises";
import { z } from "zod";
import { type ClockAgreement, ClockGuard } from "../lib/expiry-clock.ts";
import { messageOf, startController } from "../lib/index.ts";
import { writeFileAtomic } from "../lib/io/atomic-file.ts";
import { memberStatus, type Observations } from "../model/state/index.ts";
import type { LocalContext } from "./context.ts";
import { clockSkewWarningMs } from "./report/clock-warning.ts";

const saveIntervalMs = 3_600_000;

const recordSchema = z.object({
  wallMs: z.number(),
  trustedMs: z.number(),
  stepHoldMs: z.number(),
  disagreementHoldMs: z.number(),
});

type Deps = Pick<LocalContext, "paths" | "clock" | "logger" | "resources">;

export async function openExpiryClock({ paths, clock, logger, resources }: Deps) {
  // A new node has no record, and a damaged one is replaced.
  const earlier = await readFile(paths.clock, "utf8")
    .then((text) => recordSchema.parse(JSON.parse(text)))
    .catch(() => undefined);
  const guard = new ClockGuard(clock, earlier);
  const save = async () => {
    const doubt = guard.findDoubt();
    if (doubt !== undefined) logger.warn({ doubt }, "nothing is deleted by its age");
    await writeFileAtomic(paths.clock, JSON.stringify(guard.record())).catch((error: unknown) =>
      logger.warn({ error: messageOf(error) }, "cannot save the time"),
    );
  };
  resources.use(
    startController({
      reconcile: save,
      resyncMs: saveIntervalMs,
      retryMaxMs: saveIntervalMs,
      failureMessage: "cannot save the time",
      clock,
      logger,
    }),
  );
  return guard;
}

/** `offsetsMs` has the differences between this node's clock and those of some peers. */
export function judgeClocks(
  offsetsMs: readonly number[],
  observations: Observations,
): ClockAgreement {
  const differing = offsetsMs.filter((offsetMs) => Math.abs(offsetMs) >= clockSkewWarningMs);
  if (differing.length > 0)
    return differing.length === offsetsMs.length ? "own_differs" : "other_differs";
  // A node that was stepped reports that within seconds. Its peers measure only once a minute.
  for (const [id, { warnings = [] }] of observations.reports) {
    const isWrong = warnings.some(({ reason }) => reason === "clock_wrong");
    if (isWrong && memberStatus(observations, id) === "alive") return "other_differs";
  }
  return "agreed";
}
