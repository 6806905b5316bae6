// Redacts responses and errors for viewers and for namespace-scoped tokens.

import { mask } from "../../../model/reasons/mask.ts";
import type { Audience } from "../../../model/reasons/redact.ts";
import { ApiError } from "../../contract/problem.ts";
import type { AnyHandler } from "../handler.ts";
import type { TokenScope } from "./scope.ts";

/** Fields that hold user data. A route's `filter` passes them on unchanged or not at all. */
const verbatim = new Set(["spec", "template", "mount", "keys", "text", "data", "labels"]);

const messageFields = new Set(["message", "output", "stopReason", "pending"]);

/** Matches `shop/web` or `shop/web.2`, except inside a path or an image name. */
const serviceKeys = /(?<![\w./:@-])([a-z0-9][\w-]*)\/[\w.-]*\w(?![\w/@-]|:\w)/g;

/**
 * The clause of a placement that adds up the tasks of all namespaces. It is matched as text, because
 * tasks and events store it so, including those of earlier releases.
 */
const nodeTotals = /, \d+ tasks? in total, \S+ CPUs? and \S+ \w+ unreserved/g;

/** Applies the route's `redact`. A route that declares none has all its messages hidden. */
export function redactResponse(
  { permission }: Pick<AnyHandler, "permission">,
  response: unknown,
  audience: Audience,
): unknown {
  if (permission.redact !== undefined) return permission.redact(response, audience);
  return mapValues(response, (value, key) => {
    if (key === "failure" || key === "pendingReasons") return undefined;
    // They name the users of routes.
    if (key === "regainedAccess" || key === "cautions") return undefined;
    return messageFields.has(key) && typeof value === "string" && value !== "" ? mask : value;
  });
}

/**
 * Removes the services of other namespaces, and totals that include them, from every text that has a
 * space. Names and ids have none. A service that `quoted` names is kept.
 */
export function hideOtherNamespaces<Value>(scope: TokenScope, response: Value, quoted = ""): Value {
  if (scope.isWholeCluster) return response;
  const hide = (key: string, namespace: string) =>
    scope.has(namespace) || !scope.knownNamespaces.has(namespace) || quoted.includes(key)
      ? key
      : "(another namespace)";
  const hideIn = (text: string) => text.replace(serviceKeys, hide).replace(nodeTotals, "");
  return mapValues(response, (value) =>
    typeof value === "string" && value.includes(" ") ? hideIn(value) : value,
  ) as Value;
}

/**
 * An error may say that a port is taken, but not by which service of another namespace. A name from
 * the request that was not found is kept, since hiding it would reveal that its namespace exists.
 */
export function redactError(scope: TokenScope, error: ApiError, request: object = {}): ApiError {
  const { params, query, body } = request as Partial<Record<string, unknown>>;
  const quoted = error.code === "not_found" ? JSON.stringify([params, query, body]) : "";
  const { service, owner, summary, remedy } = error.details ?? {};
  const own = (key: string | undefined) =>
    key !== undefined && scope.hasKey(key) ? key : undefined;
  const details =
    error.details &&
    hideOtherNamespaces(
      scope,
      { service: own(service), owner: own(owner), summary, remedy },
      quoted,
    );
  return new ApiError(error.code, hideOtherNamespaces(scope, error.message, quoted), {
    cause: error,
    reason: error.reason,
    details,
  });
}

/** Maps every value of a document outside user data, parents before their children. */
function mapValues(document: unknown, map: (value: unknown, key: string) => unknown): unknown {
  const walk = (original: unknown, key: string): unknown => {
    if (verbatim.has(key)) return original;
    const value = map(original, key);
    if (Array.isArray(value)) return value.map((item) => walk(item, key));
    // With `template` it is a stored service spec, as in an export.
    if (typeof value !== "object" || value === null || "template" in value) return value;
    return Object.fromEntries(
      Object.entries(value).map(([name, part]) => [name, walk(part, name)]),
    );
  };
  return walk(document, "");
}
