// Resolves the sources of a container's variables and files.

import { CodedError } from "../../lib/index.ts";
import { withRemedy } from "../../model/reasons/failure.ts";
import type { InputEntry, InputSource, SetReference } from "../../model/spec/pods/input-spec.ts";
import { describeObject } from "../../model/state/objects/stored-object.ts";
import { type PodFacts, readField } from "./pod-facts.ts";

export type InputContext = {
  readonly pod: PodFacts;
  /** Returns undefined if the set does not exist. */
  openSet(set: SetReference): Promise<ReadonlyMap<string, Uint8Array> | undefined>;
  signToken(audience: string | undefined): string;
};

export type Resolved = readonly [name: string, content: string | Uint8Array];

/** The message must not quote a value. */
export function inputError(summary: string, remedy: string): Error {
  return new CodedError("invalid", ...withRemedy(summary, remedy, "config_unavailable"));
}

/** Returns nothing for an optional source that is missing. */
export async function resolveEntry(
  context: InputContext,
  { name, source }: InputEntry,
): Promise<readonly Resolved[]> {
  switch (source.kind) {
    case "text":
      return [[name, source.text]];
    case "field":
      return [[name, readField(context.pod, source.path)]];
    case "capacity":
      return [[name, `${Math.ceil(context.pod.capacity[source.of] / source.divisor)}`]];
    case "token":
      return [[name, context.signToken(source.audience)]];
    case "key":
    case "all":
      return await readSet(context, name, source);
  }
}

async function readSet(
  { pod, openSet }: InputContext,
  name: string,
  source: Extract<InputSource, { set: unknown }>,
): Promise<readonly Resolved[]> {
  const values = await openSet(source.set);
  const missing = (problem: string, remedy: string) => {
    if (source.set.isOptional) return [];
    const object = describeObject({ ...source.set, namespace: pod.namespace });
    throw inputError(`The ${object} ${problem}`, `${remedy}, or make the reference optional`);
  };
  if (values === undefined) return missing("does not exist", "create it");
  if (source.kind === "all") return [...values].map(([key, value]) => [name + key, value]);
  const value = values.get(source.key);
  return value ? [[name, value]] : missing(`has no key "${source.key}"`, "add it");
}
