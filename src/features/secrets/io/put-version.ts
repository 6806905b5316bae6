import { hash } from "node:crypto";
import { ApiError, type Change } from "../../../api/contract/index.ts";
import { rejectionError } from "../../../api/contract/problem.ts";
import type { RouteResponse } from "../../../api/contract/routes.ts";
import type { RouteRequest } from "../../../api/server/handler.ts";
import { diffService, withRevision } from "../../../api/views/changes.ts";
import type { Abortable } from "../../../lib/index.ts";
import { formatBytes } from "../../../lib/units.ts";
import {
  isStoredValueName,
  maxValueBytes,
  valueCommands,
  valueNameRule,
} from "../../../model/spec/storage/stored-value-spec.ts";
import {
  type ClusterState,
  type Command,
  findStoredValue,
  findValueVersion,
  lastVersion,
  preview,
  type StoredValueName,
  sameValue,
  storedValueKey,
  type ValueBody,
} from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { ContentService } from "../../../transport/blobs/index.ts";
import type { KeyService } from "./key-service.ts";

/** Rejects if a secret's new value would lock out something that depends on the current one. */
export type CheckSecret = (
  secret: { readonly name: string; readonly plain: Uint8Array },
  options: Abortable,
) => Promise<void>;

export type SecretsDeps = Pick<NodeContext, "state" | "submit"> & {
  readonly keyService: KeyService;
  readonly content: Pick<ContentService, "put" | "storeOnQuorum">;
  readonly now: () => number;
  readonly checkSecret: CheckSecret | undefined;
};

type Request = RouteRequest<"putValue">;
type Draft = { readonly plain: Uint8Array; readonly isTemplate: boolean };

/**
 * Stores a new version of a secret, config or credential unless an equal one exists. Commits
 * nothing if nothing changes.
 */
export async function putStoredValue(
  deps: SecretsDeps,
  request: Request,
): Promise<RouteResponse<"putValue">> {
  const { params: value, body: input, author, from, signal } = request;
  const plain = validateAndDecode(request);
  const isTemplate =
    input.isTemplate ?? findValueVersion(deps.state.get(), value)?.isTemplate ?? false;
  const same = await findEqualVersion(deps, request, { plain, isTemplate });
  // Stored even if the version exists, which repairs a lost blob.
  const isBlob = value.kind === "config" && !input.dryRun;
  const blob = isBlob ? await deps.content.put([plain], { signal }) : undefined;
  const { sameContent, superseded } = await compareWithHistory(deps, request, { plain, same });
  const isNew = same === undefined;
  const history = isNew && value.kind === "secret" ? await loadHistory() : undefined;
  const before = deps.state.get();
  const version = same ?? input.version ?? lastVersion(findStoredValue(before, value)) + 1;
  const result = {
    index: before.index,
    version,
    isNew,
    changes: [],
    ...(superseded && { superseded }),
  };
  if (input.version !== undefined) {
    if (!isNew) return result;
    checkRestoreConflict(before, request);
  }
  const draft = { state: before, keyService: deps.keyService, name: value, plain };
  const fingerprints = history?.createFingerprints(draft, version, sameContent) ?? [];
  const command = buildCommand(request, {
    version,
    ...(fingerprints.length > 0 && { fingerprints }),
    ...(isNew && { body: encodeBody(deps, value, plain) }),
    ...(isTemplate && { isTemplate }),
    nowMs: deps.now(),
  });
  const simulated = preview(before, command);
  if (simulated.outcome.kind === "rejected") throw rejectionError(simulated.outcome);
  const changes = changesBetween(before, simulated.state);
  const isUnchanged = sameValue(
    findStoredValue(before, value),
    findStoredValue(simulated.state, value),
  );
  if (input.dryRun || (isUnchanged && changes.length === 0)) return { ...result, changes };
  const current = findStoredValue(before, value)?.current;
  const isRestore = input.version !== undefined;
  if (value.kind === "secret" && current !== undefined && version !== current && !isRestore)
    await deps.checkSecret?.({ name: value.name, plain }, { signal });
  if (blob !== undefined) await deps.content.storeOnQuorum([blob], { signal });
  const outcome = await deps.submit(command, { author, from, signal });
  if (outcome.kind === "rejected") throw rejectionError(outcome);
  const at = { index: outcome.index, services: deps.state.get().services };
  return { ...result, index: at.index, changes: changes.map((each) => withRevision(each, at)) };
}

type PutValue = Extract<Command, { readonly kind: "put_value" }>;

function buildCommand(
  { params, body }: Request,
  fields: Omit<PutValue, "kind" | "value">,
): PutValue {
  const { labels, isStaged, goesWithUsers } = body;
  return {
    kind: "put_value",
    value: params,
    ...fields,
    ...(labels && { labels }),
    ...(isStaged && { isStaged }),
    ...(goesWithUsers && { goesWithUsers }),
  };
}

function validateAndDecode({ params: { kind, name }, body }: Request): Uint8Array {
  if (!isStoredValueName(kind, name)) {
    throw new ApiError("invalid", `Invalid ${kind} name "${name}": use ${valueNameRule}.`);
  }
  const bytes = Buffer.from(body.data, "base64");
  if (bytes.length <= maxValueBytes[kind]) return bytes;
  const limit = formatBytes(maxValueBytes[kind]);
  throw new ApiError("too_large", `The ${kind} ${name} is larger than ${limit}. Split it.`);
}

/** Returns the current or the last staged version, if it has the same content. */
async function findEqualVersion(
  { state, keyService }: SecretsDeps,
  { params, body: input, signal }: Request,
  { plain, isTemplate }: Draft,
): Promise<number | undefined> {
  const value = findStoredValue(state.get(), params);
  const numbers =
    input.version === undefined ? [value?.current, lastVersion(value)] : [input.version];
  for (const { version, body, isTemplate: wasTemplate = false } of value?.versions ?? []) {
    if (body === undefined || wasTemplate !== isTemplate || !numbers.includes(version)) continue;
    const isSame =
      body.kind === "piece"
        ? body.digest === digestOf(plain)
        : await keyService.matches(params, { envelope: body, plain }, { signal });
    if (isSame) return version;
  }
  return undefined;
}

/** Loaded on demand, since only a changed secret is compared with its history. */
const loadHistory = () => import("./earlier-versions.ts");

/** Finds the versions of a secret that had this content. `same` is the result of `findEqualVersion`. */
async function compareWithHistory(
  { state, keyService }: SecretsDeps,
  { params, body, signal }: Request,
  { plain, same }: { readonly plain: Uint8Array; readonly same: number | undefined },
) {
  const isUnchanged = same !== undefined && same === findStoredValue(state.get(), params)?.current;
  const isRestore = body.version !== undefined;
  if (params.kind !== "secret" || isUnchanged || isRestore) return { sameContent: [] };
  const draft = { state: state.get(), keyService, name: params, plain };
  const { findVersionsWithContent, describeSuperseded } = await loadHistory();
  const sameContent = await findVersionsWithContent(draft, { signal });
  return { sameContent, superseded: describeSuperseded(draft, sameContent) };
}

/** A restore may only create a missing object, or add a missing earlier version to one. */
function checkRestoreConflict(state: ClusterState, { params, body }: Request): void {
  const { isStaged, version } = body;
  const existing = isStaged
    ? findValueVersion(state, { ...params, version })
    : findStoredValue(state, params);
  if (existing === undefined) return;
  const remove =
    params.kind === "login"
      ? `skein registry logout ${params.name}`
      : `skein ${valueCommands[params.kind]} rm ${params.name}`;
  throw new ApiError(
    "conflict",
    `The ${storedValueKey(params)} already exists with different content. Restore the backup into a new cluster, or remove it first: ${remove}`,
  );
}

function encodeBody(
  { keyService }: SecretsDeps,
  value: StoredValueName,
  plain: Uint8Array,
): ValueBody {
  return value.kind === "config"
    ? { kind: "piece", digest: digestOf(plain), size: plain.length }
    : { kind: "sealed", ...keyService.seal(value, plain) };
}

function digestOf(bytes: Uint8Array): string {
  return `sha256:${hash("sha256", bytes)}`;
}

function changesBetween(before: ClusterState, after: ClusterState): Change[] {
  return [...after.services]
    .filter(([key, { version }]) => before.services.get(key)?.version !== version)
    .map(([key, { spec }]) => diffService(before.services.get(key), spec));
}
