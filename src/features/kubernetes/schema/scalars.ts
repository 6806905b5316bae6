import { canonicalizeQuantity } from "../quantity.ts";
import { formatTime, parseTime } from "../time.ts";
import type { ScalarType } from "./shape.ts";

type Scalar = {
  /** Completes "must be". */
  readonly description: string;
  readonly openApi: object;
  /** What null means in a list or map. */
  readonly zero: unknown;
  /** Returns the canonical value, or undefined for one of another type. */
  read(value: unknown): unknown;
};

const readString = (value: unknown) => (typeof value === "string" ? value : undefined);
const readInt32 = (value: unknown) =>
  typeof value === "number" && (value | 0) === value ? value | 0 : undefined;

function readTime(value: unknown): string | undefined {
  const [text = "", fraction = ""] =
    /^\d{4}-\d\d-\d\dT[\d:]{8}(\.\d{1,9})?(?:Z|[+-][\d:]{5})$/.exec(readString(value) ?? "") ?? [];
  const ms = parseTime(text);
  return Number.isNaN(ms) ? undefined : formatTime(ms).replace("Z", `${fraction}Z`);
}

export const scalars: Readonly<Record<ScalarType, Scalar>> = {
  string: {
    description: "a string, in quotes",
    openApi: { type: "string" },
    zero: "",
    read: readString,
  },
  boolean: {
    description: "true or false, without quotes",
    openApi: { type: "boolean" },
    zero: false,
    read: (value) => (typeof value === "boolean" ? value : undefined),
  },
  int32: {
    description: "a 32-bit integer, without quotes",
    openApi: { type: "integer", format: "int32" },
    zero: 0,
    read: readInt32,
  },
  int64: {
    description: "an integer below 2^53, without quotes",
    openApi: { type: "integer", format: "int64" },
    zero: 0,
    read: (value) => (Number.isSafeInteger(value) ? value || 0 : undefined),
  },
  intOrString: {
    description: "an integer or a string",
    openApi: { format: "int-or-string", oneOf: [{ type: "integer" }, { type: "string" }] },
    zero: 0,
    read: (value) => readString(value) ?? readInt32(value),
  },
  quantity: {
    description: "a quantity such as 2, 250m or 64Mi",
    openApi: { oneOf: [{ type: "string" }, { type: "number" }] },
    zero: "0",
    read: (value) =>
      typeof value === "object" ? undefined : canonicalizeQuantity(`${value}`.trim()),
  },
  bytes: {
    description: "base64 text",
    openApi: { type: "string", format: "byte" },
    zero: "",
    read(value) {
      const text = readString(value)?.replaceAll(/[\r\n]/g, "");
      return text !== undefined && text.length % 4 === 0 && /^[A-Za-z0-9+/]*={0,2}$/.test(text)
        ? text
        : undefined;
    },
  },
  time: {
    description: "a time such as 2030-01-31T12:00:00Z",
    openApi: { type: "string", format: "date-time" },
    zero: null,
    read: readTime,
  },
  microTime: {
    description: "a time such as 2030-01-31T12:00:00.000000Z",
    openApi: { type: "string", format: "date-time" },
    zero: null,
    // Go clients cannot read any other number of digits.
    read: (value) => (/\.\d{6}\D/.test(readString(value) ?? "") ? readTime(value) : undefined),
  },
  json: {
    description: "JSON",
    openApi: { type: "object" },
    zero: null,
    read: (value) => structuredClone(value),
  },
};
