// Reads the protobuf descriptors that a Go program embeds as gzip streams.

import { inflateRawSync } from "node:zlib";
import { WireMessage } from "../../src/features/kubernetes/schema/wire.ts";

export type ProtoField = {
  readonly name: string;
  readonly number: number;
  /** Empty for a scalar. */
  readonly messageName: string;
  /** Whether the server tells an absent value from a zero one. */
  readonly isNullable: boolean;
};

const gzipHeader = Buffer.from("1f8b08000000000002ff", "hex");

/** Field numbers of descriptor.proto, and of gogoproto's `nullable` option. */
const tags = {
  name: 1,
  package: 2,
  messages: 4,
  fields: 2,
  number: 3,
  typeName: 6,
  options: 8,
  nullable: 65_001,
};

/** Returns the fields of each message, by a name such as `.k8s.io.api.core.v1.Pod`. */
export function readDescriptors(program: Buffer): Map<string, ProtoField[]> {
  const messages = new Map<string, ProtoField[]>();
  for (let at = program.indexOf(gzipHeader); at >= 0; at = program.indexOf(gzipHeader, at + 1)) {
    const bytes = inflateRawSync(program.subarray(at + gzipHeader.length));
    if (!bytes.subarray(0, 16).includes("k8s.io/api")) continue;
    const file = new WireMessage(bytes);
    for (const message of file.messages(tags.messages)) {
      const fields = message.messages(tags.fields).map((field) => ({
        name: field.text(tags.name),
        number: field.integer(tags.number) ?? 0,
        messageName: field.text(tags.typeName),
        isNullable: field.message(tags.options).integer(tags.nullable) !== 0,
      }));
      messages.set(`.${file.text(tags.package)}.${message.text(tags.name)}`, fields);
    }
  }
  return messages;
}
