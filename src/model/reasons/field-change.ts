/** One changed field of a spec. Values are shortened for display, and absent if they may be secret. */
export type FieldChange = {
  readonly field: string;
  readonly kind: "added" | "removed" | "changed";
  readonly before?: string | undefined;
  readonly after?: string | undefined;
};

/** Formats a change as `image web:1 -> web:2`. */
export function formatFieldChange({ field, kind, before, after }: FieldChange): string {
  if (before !== undefined && after !== undefined) return `${field} ${before} -> ${after}`;
  if (before !== undefined) return `${field} ${kind} (was ${before})`;
  return after === undefined ? `${field} ${kind}` : `${field} ${kind}: ${after}`;
}

export type ChangeLine = { readonly text: string; readonly change?: FieldChange | undefined };

/** Pairs the lines of a diff with their fields. Only the diff of a spec has fields. */
export function pairChangeLines(
  lines: readonly string[],
  fields: readonly FieldChange[] | undefined,
): readonly ChangeLine[] {
  return lines.map((text, index) => ({ text, change: fields?.[index] }));
}
