// Tells the request limiter which requests are streams, and which are essential: those that delete,
// scale, roll back, restore or heal. It decides before the body is read.

import type { IncomingMessage } from "node:http";
import { loadContract } from "../../contract/io/route-index.ts";
import type { RouteName } from "../../contract/routes.ts";
import type { RequestKind } from "../request-allowance.ts";

/** Besides every `DELETE`. */
const essentialRoutes: ReadonlySet<RouteName> = new Set([
  "removeServices",
  "scaleService",
  "steerService",
  "steerRollout",
  "rollBackService",
  "rollBackProject",
  "failOverVolume",
  "restoreVolume",
  "restoreVolumeBackup",
  "beginRestore",
  "advanceRestore",
  "runRestoreStep",
  "restoreStorage",
  "restoreObjects",
  "recover",
  "setLimits",
]);

/** A client streams an upload, and could not repeat it. */
export const blobTransfer = { isStream: true, isEssential: true, isBlob: true };
export const plainRequest: RequestKind = { isStream: false, isEssential: false };
export const execSession: RequestKind = { isStream: true, isEssential: false };

export async function classifyRoute(name: RouteName): Promise<RequestKind> {
  const { method, stream = false } = await loadContract(name);
  return { isStream: stream, isEssential: method === "DELETE" || essentialRoutes.has(name) };
}

/** `path` has the decoded segments, as `api/v1/namespaces/NAMESPACE/pods/NAME/log`. */
export function classifyKubernetesRequest(
  { method }: IncomingMessage,
  path: readonly string[],
  hasWatchFlag: boolean,
): RequestKind {
  const prefixLength = path[0] === "api" ? 2 : 3;
  const [_namespaces, _namespace, plural, name, subresource = ""] = path.slice(prefixLength);
  const isPodStream = ["log", "exec", "attach", "portforward", "proxy"].includes(subresource);
  if (isPodStream || (method === "GET" && hasWatchFlag))
    return { isStream: true, isEssential: false };
  // A program that cannot renew its lease steps down.
  const isLease = plural === "leases" && name !== undefined;
  const isEssential = method === "DELETE" || isLease || ["scale", "eviction"].includes(subresource);
  return { isStream: false, isEssential };
}
