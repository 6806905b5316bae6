import { codeOf, type Logger, messageOf, type NodeId, nodeId } from "../../src/lib/index.ts";
import { encodeConfiguration, simpleConfiguration } from "../../src/raft/configuration.ts";
import { type Configuration, type Entry, MemoryLogStorage } from "../../src/raft/index.ts";

export const [a, b, c, d] = [nodeId("a"), nodeId("b"), nodeId("c"), nodeId("d")];
/** Options with a signal that never aborts. */
export const noAbort: { readonly signal: AbortSignal } = {
  get signal() {
    return new AbortController().signal;
  },
};

/** Returns one node id per letter. */
export function nodes(names: string): NodeId[] {
  return [...names].map(nodeId);
}

export function makeConfiguration(voters: string, learners = ""): Configuration {
  return simpleConfiguration({ voters: nodes(voters), learners: nodes(learners) });
}

export function entry(index: number, term = 1, data: Uint8Array = new Uint8Array()): Entry {
  return { index, term, kind: "normal", data };
}

export function configurationEntry(index: number, voters: string, learners = ""): Entry {
  const data = encodeConfiguration(makeConfiguration(voters, learners));
  return { index, term: 1, kind: "configuration", data };
}

/** Creates storage with these entries, in the term of the last one. */
export function storageWith(
  entries: readonly Entry[],
  commitIndex = entries.length,
): MemoryLogStorage {
  const storage = new MemoryLogStorage();
  const term = entries.at(-1)?.term ?? 0;
  storage.saveNow({ hardState: { term, vote: undefined, commitIndex }, entries });
  return storage;
}

/** `logged` returns the fields of the lines whose message contains a text. */
export function recordingLogger() {
  const lines: { readonly message: string; readonly fields: Record<string, unknown> }[] = [];
  const log: Logger["info"] = (fields, message) => void lines.push({ message, fields });
  const logger: Logger = { debug: log, info: log, warn: log, error: log, child: () => logger };
  const logged = (text: string) =>
    lines.filter(({ message }) => message.includes(text)).map(({ fields }) => fields);
  return { logger, logged };
}

/** Returns a function that polls a promise for its value, its error code, or `waiting`. */
export function trackOutcome(promise: PromiseLike<unknown>): () => Promise<unknown> {
  let outcome: unknown = "waiting";
  void promise.then(
    (value) => {
      outcome = value;
    },
    (error: unknown) => {
      outcome = codeOf(error) ?? messageOf(error);
    },
  );
  return async () => {
    await new Promise(setImmediate);
    return outcome;
  };
}
