// Converts a Kubernetes protobuf request to its JSON form.

import { formatTime } from "../time.ts";
import { checkKey, type JsonObject, parseJson } from "./json.ts";
import type { Shape, Struct } from "./shape.ts";
import { malformed, toBytes, toInteger, toText, WireMessage, type WireValue } from "./wire.ts";

const magic = "k8s\0";
const maxSeconds = 1e12;

/** The envelope holds the type (1) and the encoded object (2). */
export function parseProtobuf(shape: Struct, bytes: Uint8Array): JsonObject {
  if (toText(bytes.subarray(0, magic.length)) !== magic)
    throw malformed('it does not start with "k8s"');
  const envelope = new WireMessage(bytes.subarray(magic.length));
  const type = envelope.message(1);
  return {
    apiVersion: type.text(1),
    kind: type.text(2),
    ...readStruct(shape, envelope.message(2)),
  };
}

function readStruct({ fields }: Struct, message: WireMessage): JsonObject {
  const object: JsonObject = {};
  const inlined = new Map<string, WireMessage>();
  for (const [name, { shape, proto }] of fields) {
    if (!proto) continue;
    const path = proto.slice(0, -1);
    const parent =
      inlined.get(path.join()) ?? path.reduce((outer, number) => outer.message(number), message);
    inlined.set(path.join(), parent);
    const values = parent.all(proto.at(-1) ?? 0);
    if (values.length > 0) object[name] = readField(shape, values, parent);
  }
  return object;
}

function readField(shape: Shape, values: readonly WireValue[], parent: WireMessage): unknown {
  if (shape.kind === "list") return values.map((value) => readField(shape.item, [value], parent));
  if (shape.kind === "map") {
    const entries = values.map((value) => parent.parse(value));
    return Object.fromEntries(
      entries.map((entry) => [checkKey(entry.text(1)), readField(shape.item, entry.all(2), entry)]),
    );
  }
  const value = values.at(-1);
  if (shape.kind === "struct") return readStruct(shape, parent.parse(value));
  switch (shape.type) {
    case "string":
      return toText(value);
    case "bytes":
      return Buffer.from(toBytes(value)).toString("base64");
    case "boolean":
      return toInteger(value) !== 0;
    case "int32":
    case "int64":
      return toInteger(value);
    case "quantity":
      return parent.parse(value).text(1) || "0";
    case "json":
      return parseJson(parent.parse(value).text(1) || "null");
    case "intOrString": {
      const union = parent.parse(value);
      return union.integer(1) ? union.text(3) : (union.integer(2) ?? 0);
    }
    case "time":
      return readTime(parent.parse(value));
    case "microTime":
      return readMicroTime(parent.parse(value));
  }
}

function readTime(timestamp: WireMessage): string | null {
  const seconds = timestamp.integer(1);
  if (seconds === undefined) return null;
  if (Math.abs(seconds) > maxSeconds) throw malformed("a time is out of range");
  return formatTime(seconds * 1_000);
}

function readMicroTime(timestamp: WireMessage): string | null {
  const micros = Math.floor((timestamp.integer(2) ?? 0) / 1_000);
  if (micros < 0 || micros > 999_999) throw malformed("a time is out of range");
  return readTime(timestamp)?.replace("Z", `.${`${micros}`.padStart(6, "0")}Z`) ?? null;
}
