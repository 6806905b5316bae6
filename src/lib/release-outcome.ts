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

const exceptionTexts = {
  database: "is a database and stayed",
  failure_action: "stayed by its failure_action",
  store: "stayed with its store",
  changed: "was rolled back alone",
  taken: "gave way to another service",
};

type ListedRelease = Release & {
  readonly isRestorable: boolean;
  readonly hasData?: boolean | undefined;
  readonly unsaved?: readonly string[] | undefined;
  readonly isDataReturned?: true | undefined;
  readonly dataRemedy?: string | undefined;
  readonly services: readonly {
    readonly name: string;
    readonly exception?: keyof typeof exceptionTexts | undefined;
  }[];
};

/** For a list of releases: `rolled back: web failed, db is a database and stayed`. */
export function describeReleaseOutcome({
  outcome,
  failedService,
  services,
  isRestorable,
  hasData,
  unsaved,
  isDataReturned,
  dataRemedy,
}: ListedRelease): string {
  const notes = failedService === undefined ? [] : [`${failedService} failed`];
  for (const { name, exception } of services) {
    if (exception !== undefined) notes.push(`${name} ${exceptionTexts[exception]}`);
  }
  if (outcome === "succeeded" && !isRestorable) notes.push("too old to restore");
  if (isRestorable && hasData !== undefined)
    notes.push(hasData ? "can return with its data" : "its data is not kept");
  if (isDataReturned) notes.push("the data went back");
  if (dataRemedy !== undefined) notes.push("it has run on the data");
  if (unsaved !== undefined) notes.push(`no restore point of ${unsaved.join(", ")}`);
  const text = outcome.replace("_", " ");
  return notes.length === 0 ? text : `${text}: ${notes.join(", ")}`;
}
