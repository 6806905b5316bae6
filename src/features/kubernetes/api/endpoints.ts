// The subresources and verbs of a resource.

import type { GroupVersionKind } from "../object.ts";
import type { Resource } from "../resource.ts";
import type { Verb } from "./request.ts";

export const allVerbs: readonly Verb[] = [
  "create",
  "delete",
  "deletecollection",
  "get",
  "list",
  "patch",
  "update",
  "watch",
];

export const scaleType = { group: "autoscaling", version: "v1", kind: "Scale" };

export type Endpoint = {
  /** `pods` or `pods/log`. */
  readonly path: string;
  readonly subresource: string;
  readonly type: GroupVersionKind;
  readonly verbs: readonly Verb[];
};

/** The resource itself, then its subresources. */
export function endpointsOf(resource: Resource): readonly Endpoint[] {
  const { plural, kind, isScalable, actions = {} } = resource;
  const endpoint = (
    subresource: string,
    verbs: readonly Verb[],
    type: GroupVersionKind = resource,
  ) => ({
    path: subresource ? `${plural}/${subresource}` : plural,
    subresource,
    type,
    verbs,
  });
  const sessions = ["attach", "exec", "portforward"].map((name) =>
    endpoint(name, ["create", "get"]),
  );
  const proxy = endpoint("proxy", ["create", "delete", "get", "patch", "update"]);
  return [
    endpoint(
      "",
      allVerbs.filter((verb) => supports(resource, verb)),
    ),
    ...(isScalable ? [endpoint("scale", ["get", "patch", "update"], scaleType)] : []),
    ...(kind === "Pod" ? [endpoint("log", ["get"]), ...sessions, proxy] : []),
    ...(kind === "Service" ? [proxy] : []),
    ...Object.entries(actions).map(([name, { body }]) => endpoint(name, ["create"], body)),
  ];
}

function supports({ stored, derived, kind }: Resource, verb: Verb): boolean {
  switch (verb) {
    case "create":
      return stored !== undefined;
    case "deletecollection":
      return stored !== undefined && kind !== "Namespace";
    case "delete":
      return stored !== undefined || derived?.delete !== undefined;
    case "update":
    case "patch":
      return stored !== undefined || derived?.update !== undefined;
    default:
      return true;
  }
}
