// A program that imports the client brings its own Node, which may be as old as 20.16. The bundle
// calls these in place of what that lacks, and changes nothing global.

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
