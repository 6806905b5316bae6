// A program that imports the client brings its own Node, which may be Debian 12's 18.20. The bundle
// calls these in place of what that lacks, and changes nothing global.

import { createRequire } from "node:module";

export function getBuiltinModule(name: string): unknown {
  return createRequire(process.execPath)(name);
}

export async function fromAsync<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const all: Item[] = [];
  for await (const item of items) all.push(item);
  return all;
}

export function withResolvers<Value>(): PromiseWithResolvers<Value> {
  const resolvers = {} as PromiseWithResolvers<Value>;
  resolvers.promise = new Promise((resolve, reject) =>
    Object.assign(resolvers, { resolve, reject }),
  );
  return resolvers;
}

/** Of either alphabet. */
export function fromBase64(text: string): Uint8Array {
  return Buffer.from(text, "base64");
}
