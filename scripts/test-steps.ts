// The messages with which the runner follows the cases of a test process, on descriptor 3.

/** Set if the runner limits the time of each case. Holds the ids of the cases to skip, as JSON. */
export const skippedStepsVariable = "SKEIN_TEST_SKIPPED_STEPS";

/**
 * The diagnostics channel on which a stuck process asks its helpers what they wait for. The message
 * is an array, to which each adds a text or its promise.
 */
export const waitsChannel = "skein:test-waits";

/** What has a time limit of its own: a case, or the loading or teardown of a file. */
export type Step = {
  /** The same in every process that runs the file. */
  readonly id: string;
  readonly file: string;
  readonly name: string;
  /** The file and line of a case. Undefined for other steps. */
  readonly at?: string;
};

export type StepMessage =
  /** The steps that run now. A case does not count while one of its subtests runs. */
  | { readonly running: readonly Step[] }
  /** The answer to the runner, which sends a step's id when its time is up. */
  | { readonly pending: readonly string[] };
