import { ApiError, type Handlers, type ValueView } from "../../../api/contract/index.ts";
import { rejectionError } from "../../../api/contract/problem.ts";
import { timeText } from "../../../lib/time-text.ts";
import {
  compareText,
  findValue,
  findVersion,
  missingValueText,
  type StoredValue,
  type ValueVersion,
  valueKey,
  valueUsers,
} from "../../../model/state/index.ts";
import { storeValue, type ValueParts } from "./store-value.ts";

type Names = "listValues" | "getValue" | "putValue" | "removeValue" | "backupValue";

export function valueHandlers(parts: ValueParts): Pick<Handlers, Names> {
  const { state, submit, desk } = parts;
  return {
    listValues: async ({ query }) => {
      const users = valueUsers(state.get());
      return [...(state.get().values?.values() ?? [])]
        .filter(({ kind }) => kind === (query.kind ?? kind))
        .sort((a, b) => compareText(valueKey(a), valueKey(b)))
        .map((value) => valueView(value, users));
    },
    getValue: async ({ params }) => {
      const value = findValue(state.get(), params);
      if (value === undefined) throw new ApiError("not_found", missingValueText(params));
      return valueView(value, valueUsers(state.get()));
    },
    putValue: async (request) => {
      const known = findValue(state.get(), request.params);
      const before = known && valueView(known, valueUsers(state.get()));
      return { ...(await storeValue(parts, request)), ...(before && { before }) };
    },
    removeValue: async ({ params, author, from, signal }) => {
      const outcome = await submit(
        { kind: "remove_value", value: params },
        { author, from, signal },
      );
      if (outcome.kind === "rejected") throw rejectionError(outcome);
      return { index: outcome.index };
    },
    backupValue: async ({ params, body: { version, publicKey } }) => {
      const body = findVersion(state.get(), { ...params, version })?.body;
      if (body?.kind !== "sealed") {
        throw new ApiError(
          "not_found",
          `The ${valueKey(params)} has no sealed version ${version}.`,
        );
      }
      return desk.sealFor(Buffer.from(publicKey, "base64url"), params, body);
    },
  };
}

function valueView(value: StoredValue, all: ReturnType<typeof valueUsers>): ValueView {
  const { kind, name, labels, current, goesWithUsers = false } = value;
  const users = all.get(valueKey(value)) ?? [];
  const namesOf = (some: typeof users) => [...new Set(some.map(({ service }) => service))];
  const versions = value.versions.map((each) => {
    const { version, atMs, isTemplate = false, body } = each;
    return {
      version,
      createdAt: timeText(atMs),
      state: stateOf(each, current),
      isTemplate,
      usedBy: namesOf(users.filter((user) => (user.version ?? current) === version)),
      ...(body?.kind === "piece" && { piece: { digest: body.digest, size: body.size } }),
    };
  });
  return { kind, name, labels, version: current, goesWithUsers, usedBy: namesOf(users), versions };
}

function stateOf(
  { version, body }: ValueVersion,
  current: number,
): ValueView["versions"][number]["state"] {
  if (body === undefined) return "erased";
  if (version === current) return "current";
  return version > current ? "staged" : "kept";
}
