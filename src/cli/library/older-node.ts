// Ponyfills for the client library, whose users may run a Node as old as Debian 12's 18.20. The
// bundle calls these instead of the missing built-ins, and changes no globals.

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

/** Accepts base64 and base64url. */
export function fromBase64(text: string): Uint8Array {
  return Buffer.from(text, "base64");
}
