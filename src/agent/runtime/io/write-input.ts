import type { Writable } from "node:stream";

/** Writes to the input of a session, and waits until it takes more or has closed. */
export async function writeInput(input: Writable, bytes: Uint8Array): Promise<void> {
  if (!input.writable || input.write(bytes)) return;
  const { promise, resolve } = Promise.withResolvers<unknown>();
  input.once("drain", resolve).once("close", resolve);
  await promise;
  input.off("drain", resolve).off("close", resolve);
}
