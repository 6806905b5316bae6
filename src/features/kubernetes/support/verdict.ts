// What Skein does with a field. The verdicts are checked on every write, and generate the support
// page.

export type Verdict = {
  readonly level: "works" | "warns" | "alerts" | "refused";
  /** A limit of a field that works. Otherwise the reason and the remedy, shown after its path. */
  readonly note?: string;
  /** Values that pass silently, besides empty ones. `false` and 0 pass unless this is set. */
  readonly except?: readonly unknown[];
};

/**
 * Verdicts by type and field, such as `Container.image`. The fields inside one that works need
 * verdicts too. A field without a verdict is refused.
 */
export type Verdicts = Readonly<Record<string, Verdict>>;

/** Marks fields of a type as working. `fields` is separated by spaces. */
export function works(type: string, fields: string, note?: string): Verdicts {
  return forFields(type, fields, { level: "works", ...(note && { note }) });
}

/** Marks fields without which the application still works. */
export const warns = markAs("warns");

/** Marks fields that are accepted but will not work. They raise an alert while they are set. */
export const alerts = markAs("alerts");

export const refused = markAs("refused");

function markAs(level: Verdict["level"]) {
  return (type: string, fields: string, note: string, except?: readonly unknown[]): Verdicts =>
    forFields(type, fields, { level, note, ...(except && { except }) });
}

function forFields(type: string, fields: string, verdict: Verdict): Verdicts {
  return Object.fromEntries(fields.split(" ").map((field) => [`${type}.${field}`, verdict]));
}
