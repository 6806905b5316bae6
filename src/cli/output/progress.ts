import type { Session } from "../session/session.ts";

const progressIntervalMs = 2_000;

/** Returns a reporter that prints each new step at once and throttles its progress updates. */
export function createProgressReporter({
  note,
  now,
}: Session): (step: string, progress?: string) => void {
  let last = { step: "", progress: "", atMs: 0 };
  return (step, progress = "") => {
    if (
      step === last.step &&
      (progress === last.progress || now() - last.atMs < progressIntervalMs)
    )
      return;
    last = { step, progress, atMs: now() };
    note(`${step}${progress}\n`);
  };
}
