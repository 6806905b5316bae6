/** Synchronous work that pauses at each `yield`, so that its caller can let other work run. */
export type Steps<Result> = Generator<undefined, Result, undefined>;

/** Runs all remaining steps without a pause. */
export function finishSteps<Result>(steps: Steps<Result>): Result {
  let step = steps.next();
  while (!step.done) step = steps.next();
  return step.value;
}
