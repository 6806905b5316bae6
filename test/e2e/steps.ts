import type { Test } from "tap";

type Step = (name: string, run: (t: Test) => Promise<void>) => Promise<void>;

/**
 * Returns a function that runs subtests which build on each other, and skips those after a failure.
 * tap's `bail` would end the process at once, without the teardown that stops the daemons.
 */
export function dependentSteps(t: Test, options: { readonly timeout?: number } = {}): Step {
  return async (name, run) => {
    const skip = t.passing() ? false : "an earlier step failed";
    await t.test(name, { ...options, skip }, run);
  };
}
