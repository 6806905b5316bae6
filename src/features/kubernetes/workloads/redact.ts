// Redacts Pods and workloads as the native API redacts service specs and task messages.

import { maskValues } from "../../../api/server/rbac/mask-spec.ts";
import { hideOtherNamespaces } from "../../../api/server/rbac/redaction.ts";
import { TokenScope } from "../../../api/server/rbac/scope.ts";
import { mask } from "../../../model/reasons/mask.ts";
import type { Grant } from "../../../model/state/index.ts";
import type { KubeObject } from "../object.ts";
import type { View } from "../resource.ts";

const commandLists = new Set(["command", "args"]);
const valueLists = new Set(["env", "httpHeaders"]);
const valueMaps = new Set(["annotations", "options", "volumeAttributes"]);
/** Their keys are the user's, and may be spelled like a field. */
const labelMaps = new Set(["labels", "matchLabels", "selector", "nodeSelector"]);

export function redactWorkload<T extends KubeObject & { status?: unknown }>(
  object: T,
  grant: Grant,
  view: View,
): T {
  const { metadata, ...content } = object;
  const masked = grant.role === "viewer" ? { ...(maskField(content, "") as T), metadata } : object;
  if (masked.status === undefined) return masked;
  return { ...masked, status: hideOtherNamespaces(new TokenScope(grant, view), masked.status) };
}

/** Goes by field names, so that it finds a pod template wherever a kind keeps it. */
function maskField(value: unknown, name: string): unknown {
  if (typeof value !== "object" || value === null || labelMaps.has(name)) return value;
  if (Array.isArray(value))
    return commandLists.has(name) ? [mask] : value.map((item) => maskField(item, name));
  const fields = Object.fromEntries(
    Object.entries(value).map(([key, part]) => [key, maskField(part, key)]),
  );
  if (valueMaps.has(name)) return maskValues(fields as Record<string, string>);
  const { path, message, reason } = fields;
  if (valueLists.has(name) && "value" in fields) return { ...fields, value: mask };
  if (name === "httpGet" && typeof path === "string")
    return { ...fields, path: path.replace(/\?.*/s, `?${mask}`) };
  // The scheduler writes its messages from names and numbers alone.
  return message && reason !== "Unschedulable" ? { ...fields, message: mask } : fields;
}
