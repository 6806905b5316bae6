// JSON Patch (RFC 6902) and JSON Merge Patch (RFC 7386).

import { sameValue } from "../../../model/state/same-value.ts";
import {
  asObject,
  checkKey,
  getOwn,
  isObject,
  type JsonObject,
  SizeBudget,
} from "../schema/json.ts";
import { StatusError } from "../status.ts";

const maxOperations = 10_000;

/** The result shares values with both arguments. */
export function applyMergePatch(target: unknown, patch: unknown): unknown {
  if (!isObject(patch)) return patch;
  const result = { ...asObject(target) };
  for (const [key, value] of Object.entries(patch)) {
    if (value === null) delete result[key];
    else result[key] = applyMergePatch(getOwn(result, key), value);
  }
  return result;
}

/**
 * As in Kubernetes, a negative index counts from the end, and a missing member of an object can be
 * replaced, or tested against null.
 */
export function applyJsonPatch(target: unknown, patch: unknown): unknown {
  if (!Array.isArray(patch) || !patch.every(isObject))
    throw new StatusError("BadRequest", "a JSON patch must be a list of operations");
  if (patch.length > maxOperations) {
    const message = `the patch has ${patch.length} operations: send at most ${maxOperations}`;
    throw new StatusError("RequestEntityTooLarge", message);
  }
  // Unlike structuredClone, this separates values that occur twice. The empty pointer names "".
  const root = { "": JSON.parse(JSON.stringify(target)) };
  const copies = new SizeBudget();
  for (const [i, operation] of patch.entries()) {
    const problem = applyOperation(root, operation, copies);
    if (problem)
      throw new StatusError("Invalid", `operation ${i + 1} of the JSON patch failed: ${problem}`);
  }
  new SizeBudget().charge(root[""]);
  return root[""];
}

/** Returns the problem, if there is one. */
function applyOperation(
  root: JsonObject,
  operation: JsonObject,
  copies: SizeBudget,
): string | undefined {
  const { op, path, from = "" } = operation;
  if (typeof path !== "string" || typeof from !== "string")
    return '"path" and "from" must be strings';
  let value: unknown = operation["value"] ?? null;
  if (op === "move" || op === "copy") {
    const source = locate(root, from);
    if (source?.value === undefined) return `"${from}" does not exist`;
    copies.charge(source.value);
    value = structuredClone(source.value);
    if (op === "move") source.remove();
  }
  const isInsertion = op === "add" || op === "move" || op === "copy";
  const location = locate(root, path, isInsertion);
  if (!location || (op === "remove" && location.value === undefined))
    return `"${path}" does not exist`;
  if (op === "test")
    return sameValue(value, location.value ?? null) ? undefined : `"${path}" has another value`;
  if (op === "remove") location.remove();
  else if (isInsertion || op === "replace") location.set(value);
  else return '"op" must be add, remove, replace, move, copy or test';
  return undefined;
}

type Location = { readonly value: unknown; set(value: unknown): void; remove(): void };

function locate(root: JsonObject, pointer: string, isInsertion = false): Location | undefined {
  const tokens = pointer.split("/");
  if (tokens[0] !== "") return undefined;
  let location: Location | undefined;
  for (const [i, token] of tokens.entries()) {
    const key = checkKey(token.replaceAll("~1", "/").replaceAll("~0", "~"));
    location = locateChild(
      location ? location.value : root,
      key,
      isInsertion && i === tokens.length - 1,
    );
    if (!location) break;
  }
  return location;
}

function locateChild(parent: unknown, key: string, isInsertion: boolean): Location | undefined {
  if (isObject(parent)) {
    return {
      value: getOwn(parent, key),
      set: (value) => Reflect.set(parent, key, value),
      remove: () => delete parent[key],
    };
  }
  if (!Array.isArray(parent) || !/^(-|-?\d+)$/.test(key)) return undefined;
  const length = parent.length + (isInsertion ? 1 : 0);
  const given = key === "-" ? parent.length : Number(key);
  const index = given < 0 ? given + length : given;
  if (index < 0 || index >= length) return undefined;
  return {
    value: parent[index],
    set: (value) => parent.splice(index, isInsertion ? 0 : 1, value),
    remove: () => parent.splice(index, 1),
  };
}
