type Release = {
  readonly number: number;
  readonly outcome: string;
  readonly failedService?: string | undefined;
};

/** `release 4 succeeded`, or `release 5 rolled back: web failed`. */
export function formatReleaseOutcome({ number, outcome, failedService }: Release): string {
  const cause = failedService === undefined ? "" : `: ${failedService} failed`;
  return `release ${number} ${outcome.replace("_", " ")}${cause}`;
}

/** Marks a revision that has failed, or that went back because another service of its release did. */
export function formatRevisionFailure({ failedService }: Pick<Release, "failedService">): string {
  return failedService === undefined ? "failed" : `undone (${failedService} failed)`;
}
