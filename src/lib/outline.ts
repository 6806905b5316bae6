// Compares a value with the outline of a schema: its fields, types, enum values and bounds as plain
// data. Unlike the schema itself, an outline can be kept after the source code has changed.

/** The position of a shape in its table. Equal shapes are stored once. */
export type ShapeId = number;

/** `min` and `max` are inclusive. The bounds of a string or an array apply to its length. */
export type Bounds = Readonly<Partial<Record<"min" | "max" | "above" | "below", number>>>;
type Fields = Readonly<Record<string, ShapeId>>;
type ObjectShape = {
  readonly kind: "object";
  readonly required: Fields;
  readonly optional: Fields;
};
/** With a `tag`, the value of that field selects the option. */
type UnionShape = {
  readonly kind: "union";
  readonly tag?: string;
  readonly options: readonly ShapeId[];
};

export type Shape =
  | { readonly kind: "any" }
  | { readonly kind: "enum"; readonly values: readonly unknown[] }
  | ({ readonly kind: "string" | "number" } & Bounds)
  | ({ readonly kind: "array"; readonly items: ShapeId } & Bounds)
  | { readonly kind: "record"; readonly keys: ShapeId; readonly values: ShapeId }
  | ObjectShape
  | UnionShape;

/** A part of a value that an outline does not allow. */
export type UnknownPart = {
  /** Field names, record keys and array indexes. */
  readonly path: readonly (string | number)[];
  /** Set if the field is known, but not this value of its enum. */
  readonly enumValue?: string;
};

export type Comparison<Value> = {
  /** The value without its unknown parts. Undefined if it cannot do without one of them. */
  readonly known: Value | undefined;
  readonly unknown: readonly UnknownPart[];
};

type Path = UnknownPart["path"];

export class Outline {
  readonly #shapes: readonly Shape[];
  readonly #root: ShapeId;

  constructor(shapes: readonly Shape[], root: ShapeId) {
    this.#shapes = shapes;
    this.#root = root;
  }

  /**
   * Separates what the outline allows from the rest. An unknown value takes the nearest optional
   * field, array item or record entry with it, so that what remains is valid.
   */
  compare<Value>(value: Value): Comparison<Value> {
    const unknown: UnknownPart[] = [];
    const known = this.#keepKnown(value, this.#root, [], unknown) as Value | undefined;
    return { known: unknown.length === 0 ? value : known, unknown };
  }

  #optionsWithTag({ tag, options }: UnionShape, tagValue: unknown): readonly ShapeId[] {
    if (tag === undefined) return [];
    return options.filter((id) => {
      const option = this.#shape(id);
      const field = option.kind === "object" ? fieldOf(option, tag) : undefined;
      return field !== undefined && matchesTopLevel(tagValue, this.#shape(field));
    });
  }

  #shape(id: ShapeId): Shape {
    const shape = this.#shapes[id];
    if (shape === undefined) throw new RangeError(`The outline has no shape ${id}.`);
    return shape;
  }

  /** Returns undefined if the value must be dropped, and adds the reasons to `unknown`. */
  #keepKnown(value: unknown, id: ShapeId, path: Path, unknown: UnknownPart[]): unknown {
    const shape = this.#shape(id);
    if (!matchesTopLevel(value, shape)) {
      const isEnumValue = shape.kind === "enum" && typeof value === "string";
      unknown.push(isEnumValue ? { path, enumValue: value } : { path });
      return undefined;
    }
    switch (shape.kind) {
      case "array":
        return (value as readonly unknown[])
          .map((item, index) => this.#keepKnown(item, shape.items, [...path, index], unknown))
          .filter((item) => item !== undefined);
      case "record": {
        const kept: [string, unknown][] = [];
        for (const [key, item] of definedEntries(value)) {
          if (this.#keepKnown(key, shape.keys, path, unknown) === undefined) continue;
          const known = this.#keepKnown(item, shape.values, [...path, key], unknown);
          if (known !== undefined) kept.push([key, known]);
        }
        return Object.fromEntries(kept);
      }
      case "object":
        return this.#keepKnownFields(value, shape, path, unknown);
      case "union":
        return this.#keepKnownOption(value, shape, path, unknown);
      default:
        return value;
    }
  }

  #keepKnownFields(value: unknown, shape: ObjectShape, path: Path, unknown: UnknownPart[]) {
    const given = new Map(definedEntries(value));
    const kept: Record<string, unknown> = {};
    for (const [name, item] of given) {
      const field = fieldOf(shape, name);
      if (field === undefined) {
        unknown.push({ path: [...path, name] });
        continue;
      }
      const known = this.#keepKnown(item, field, [...path, name], unknown);
      if (known !== undefined) kept[name] = known;
    }
    const missing = Object.keys(shape.required).filter((name) => !Object.hasOwn(kept, name));
    // A field that was never given has become optional since the outline was made.
    for (const name of missing) if (!given.has(name)) unknown.push({ path: [...path, name] });
    return missing.length === 0 ? kept : undefined;
  }

  #keepKnownOption(value: unknown, shape: UnionShape, path: Path, unknown: UnknownPart[]) {
    const { tag } = shape;
    let { options } = shape;
    if (tag !== undefined) {
      const tagValue = (value as Record<string, unknown>)[tag];
      options = this.#optionsWithTag(shape, tagValue);
      if (options.length === 0) {
        unknown.push({ path: [...path, tag], enumValue: String(tagValue) });
        return undefined;
      }
    }
    const attempts = options.map((id) => {
      const parts: UnknownPart[] = [];
      return { known: this.#keepKnown(value, id, path, parts), parts };
    });
    // Prefer an option that keeps the value, and among those the one that drops the least.
    const usable = attempts.filter(({ known }) => known !== undefined);
    const [best] = (usable.length > 0 ? usable : attempts).toSorted(
      (a, b) => a.parts.length - b.parts.length,
    );
    for (const part of best?.parts ?? []) unknown.push(part);
    return best?.known;
  }
}

/** The field names of a part, then its enum value: `template.mounts.kind=image`. */
export function formatPart({ path, enumValue }: UnknownPart): string {
  const names = path.filter((step) => typeof step === "string").join(".");
  return enumValue === undefined ? names : `${names}=${enumValue}`;
}

/** Checks the type and bounds of a value, but not what it contains. */
function matchesTopLevel(value: unknown, shape: Shape): boolean {
  switch (shape.kind) {
    case "any":
      return true;
    case "enum":
      return shape.values.includes(value);
    case "string":
      return typeof value === "string" && isWithin(value.length, shape);
    case "number":
      return typeof value === "number" && isWithin(value, shape);
    case "array":
      return Array.isArray(value) && isWithin(value.length, shape);
    case "union":
      return shape.tag === undefined || isObject(value);
    case "record":
    case "object":
      return isObject(value);
  }
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

function isWithin(size: number, bounds: Bounds): boolean {
  const { min = -Infinity, max = Infinity, above = -Infinity, below = Infinity } = bounds;
  return size >= min && size <= max && size > above && size < below;
}

function fieldOf({ required, optional }: ObjectShape, name: string): ShapeId | undefined {
  if (Object.hasOwn(required, name)) return required[name];
  return Object.hasOwn(optional, name) ? optional[name] : undefined;
}

function definedEntries(value: unknown): [string, unknown][] {
  return Object.entries(value as object).filter(([, item]) => item !== undefined);
}
