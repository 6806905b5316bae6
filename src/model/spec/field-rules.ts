/** An allow-list over the fields of a document. `confinement.ts` has the one for service specs. */

/** Returns the settings, in manifest terms, that only an admin may use. */
type Check<Value, Parent> = (value: Value, parent: Parent) => string | false | readonly string[];

/**
 * - `allowed`: every value is safe.
 * - `checked`: an admission policy, or the check of a field beside it, judges the value.
 * - `owned`: the value names something that belongs to a namespace. See `resourceUses`.
 */
type FieldClass = "allowed" | "checked" | "owned";

type Item<Value> = Value extends readonly (infer Each)[] ? Each : Value;
type KeyOf<Union> = Union extends unknown ? keyof Union : never;
type ValueOf<Union, Key> = Union extends unknown ? NonNullable<Union[Key & keyof Union]> : never;

/** An object needs a rule for each field. `*` stands for the entries of a map. */
type Rule<Value> = [Value] extends [string | number | boolean]
  ? FieldClass
  : string extends keyof Value
    ? FieldClass | { readonly "*": FieldRules<Value[keyof Value]> }
    : FieldRules<Value>;

export type FieldRules<Fields> = {
  readonly [Key in KeyOf<Fields>]:
    | Rule<Item<ValueOf<Fields, Key>>>
    | Check<ValueOf<Fields, Key>, Fields>;
};

export type AnyRule = FieldClass | Check<never, never> | { readonly [key: string]: AnyRule };

export function allow<const Key extends string>(...keys: Key[]): Record<NoInfer<Key>, "allowed"> {
  return Object.fromEntries(keys.map((key) => [key, "allowed"])) as Record<Key, "allowed">;
}

/** The settings of a document that its rules refuse, including every field without a rule. */
export function findRefused(rules: Readonly<Record<string, AnyRule>>, document: object): string[] {
  if (Array.isArray(document)) return document.flatMap((item) => findRefused(rules, item));
  return Object.entries(document).flatMap(([key, value]) => {
    const rule = Object.hasOwn(rules, key) ? rules[key] : rules["*"];
    if (value === undefined || typeof rule === "string") return [];
    if (rule === undefined) return `the unclassified field \`${key}\``;
    if (typeof rule === "object") return findRefused(rule, value);
    // `FieldRules` ties each check to the type of its field, which this loop cannot see.
    return (rule as Check<unknown, unknown>)(value, document) || [];
  });
}
