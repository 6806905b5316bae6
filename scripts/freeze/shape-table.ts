// Turns zod schemas into the shapes of `src/lib/outline.ts`.

import type { z } from "zod";
import type { Bounds, Shape, ShapeId } from "../../src/lib/outline.ts";

/** Collects the shapes of schemas. A shape that occurs again gets the id of its first occurrence. */
export class ShapeTable {
  readonly shapes: Shape[] = [];
  readonly #idsByText = new Map<string, ShapeId>();
  readonly #openLazies = new Set<z.core.$ZodLazyDef>();

  /** Continues an existing table. */
  constructor(shapes: readonly Shape[] = []) {
    for (const shape of shapes) this.#store(shape);
  }

  add(schema: z.core.$ZodType): ShapeId {
    const { def } = (schema as z.core.$ZodTypes)._zod;
    switch (def.type) {
      case "optional":
      case "nonoptional":
      case "default":
      case "readonly":
      case "catch":
        return this.add(def.innerType);
      case "lazy":
        return this.#addLazy(def);
      case "pipe":
        return this.add(def.in);
      default:
        return this.#store(this.#toShape(schema));
    }
  }

  /** Below its first level, a recursive schema counts as any value. That is exact for `z.json`. */
  #addLazy(def: z.core.$ZodLazyDef): ShapeId {
    if (this.#openLazies.has(def)) return this.#store({ kind: "any" });
    this.#openLazies.add(def);
    const id = this.add(def.getter());
    this.#openLazies.delete(def);
    return id;
  }

  #toShape(schema: z.core.$ZodType): Shape {
    const { def } = (schema as z.core.$ZodTypes)._zod;
    switch (def.type) {
      case "unknown":
        return { kind: "any" };
      case "string":
      case "number":
        return { kind: def.type, ...boundsOf(schema) };
      case "boolean":
        return { kind: "enum", values: [false, true] };
      case "null":
        return { kind: "enum", values: [null] };
      case "literal":
        return { kind: "enum", values: def.values };
      case "enum":
        return { kind: "enum", values: Object.values(def.entries) };
      case "nullable": {
        const nullId = this.#store({ kind: "enum", values: [null] });
        return { kind: "union", options: [this.add(def.innerType), nullId] };
      }
      case "array":
        return { kind: "array", items: this.add(def.element), ...boundsOf(schema) };
      // The order of the items is not recorded.
      case "tuple": {
        const options = def.items.map((item) => this.add(item));
        const items = this.#store({ kind: "union", options });
        return { kind: "array", items, min: options.length, max: options.length };
      }
      case "record":
        return { kind: "record", keys: this.add(def.keyType), values: this.add(def.valueType) };
      case "object":
        return this.#toObjectShape(def.shape);
      case "union": {
        const tag = "discriminator" in def && { tag: String(def.discriminator) };
        return { kind: "union", ...tag, options: def.options.map((option) => this.add(option)) };
      }
      default:
        throw new Error(
          `Cannot outline a schema of type ${def.type}. Add it to ${import.meta.filename}.`,
        );
    }
  }

  #toObjectShape(fields: z.core.$ZodShape): Shape {
    const required: Record<string, ShapeId> = {};
    const optional: Record<string, ShapeId> = {};
    for (const [name, field] of Object.entries(fields)) {
      const group = field._zod.optin === undefined ? required : optional;
      group[name] = this.add(field);
    }
    return { kind: "object", required, optional };
  }

  #store(shape: Shape): ShapeId {
    const text = JSON.stringify(shape);
    let id = this.#idsByText.get(text);
    if (id === undefined) {
      id = this.shapes.push(shape) - 1;
      this.#idsByText.set(text, id);
    }
    return id;
  }
}

function boundsOf(schema: z.core.$ZodType): Bounds {
  const bounds: Partial<Record<keyof Bounds, number>> = {};
  for (const check of schema._zod.def.checks ?? []) {
    const { def } = (check as z.core.$ZodChecks)._zod;
    if (def.check === "min_length") bounds.min = def.minimum;
    if (def.check === "max_length") bounds.max = def.maximum;
    if (def.check === "length_equals") Object.assign(bounds, { min: def.length, max: def.length });
    if (def.check === "greater_than") bounds[def.inclusive ? "min" : "above"] = Number(def.value);
    if (def.check === "less_than") bounds[def.inclusive ? "max" : "below"] = Number(def.value);
  }
  return bounds;
}
