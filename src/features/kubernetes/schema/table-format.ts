// The format of table.json, which scripts/kubernetes/generate-schema.ts writes.

export type FieldRow = {
  /** A scalar type or the id of a type, after `[]` for a list or `{}` for a map. */
  readonly type: string;
  /** The protobuf field number, after those of the messages that JSON inlines. */
  readonly proto?: readonly number[];
  readonly required?: boolean;
  /**
   * Set if an absent value and a zero one (`""`, 0, false, empty) mean the same. Objects then
   * either omit the zero value, or always have the field.
   */
  readonly zero?: "omit" | "fill";
  /** The fields that identify a list item in server-side apply. Empty for a set of scalars. */
  readonly keys?: readonly string[];
  /** Overrides the type's `atomic`. */
  readonly atomic?: boolean;
  /** The strategies of a strategic merge patch, separated by commas. */
  readonly patch?: string;
  /** The field that identifies a list item in a strategic merge patch. */
  readonly mergeKey?: string;
};

export type TypeRow = {
  /** Whether server-side apply replaces and owns it as a whole. */
  readonly atomic?: boolean;
  readonly fields: Readonly<Record<string, FieldRow>>;
};

export type Table = {
  /** Type ids by `apiVersion/kind`. */
  readonly kinds: Readonly<Record<string, string>>;
  readonly types: Readonly<Record<string, TypeRow>>;
};
