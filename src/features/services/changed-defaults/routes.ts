// The changed defaults that decide who may use a route.

import type { IngressRule, ServiceSpec } from "../../../model/spec/index.ts";
import { requiresHttps } from "../../../model/state/certificates/views.ts";
import { describeObject, objectKey } from "../../../model/state/objects/stored-object.ts";
import type { RouteParent } from "../../../model/state/routes/route-record.ts";
import { type ChangedDefault, type PreviousCluster, readObjects } from "./changed-default.ts";
import { hasPasswordOverTls, ingressPasswordDefault } from "./ingress-password.ts";

export const routeDefaults: readonly ChangedDefault[] = [
  {
    when: "upgrade",
    change:
      "These routes no longer keep out the users and networks that were removed from them. Those stay out until the next deploy or commit, which admits everyone that its file lists.",
    remedy: "delete them from every file and Secret that still has them",
    listAffected: listRoutesWithRemovals,
  },
  {
    when: "deploy",
    ...ingressPasswordDefault,
    listAffected: listIngressesWithPassword,
    hasOldDefault: () => false,
  },
  {
    when: "deploy",
    change: "An HTTPRoute that changes is served only if its Gateway exists.",
    remedy: "create the Gateway with an HTTP listener",
    listAffected: listRoutesWithoutGateway,
    hasOldDefault: () => false,
  },
  {
    when: "deploy",
    change: "A route with a password is served only over HTTPS, also with the local CA.",
    remedy: "give the route `https_redirect: false`",
    hasOldDefault: ({ ingress }) => ingress.some(mayAskOverHttp),
    hasNewDefault: asksOnlyOverHttps,
  },
];

async function listRoutesWithRemovals({ client, signal }: PreviousCluster) {
  const { revocations = [] } = await client.call("backup", { signal });
  const names = revocations
    .filter(({ removed }) => removed.length > 0)
    .map(({ namespace, route }) => `${route} in ${namespace}`);
  return [...new Set(names)];
}

async function listIngressesWithPassword(cluster: PreviousCluster) {
  return (await readObjects(cluster))
    .filter(({ record }) => hasPasswordOverTls(record, undefined))
    .map(({ object }) => describeObject(object));
}

async function listRoutesWithoutGateway(cluster: PreviousCluster) {
  const objects = await readObjects(cluster);
  const keys = new Set(objects.map(({ object }) => objectKey(object)));
  const isMissing = (parent: RouteParent) =>
    parent.isOptional && !keys.has(objectKey({ ...parent, kind: "Gateway" }));
  return objects
    .filter(({ record }) => record?.type === "route" && record.parents?.some(isMissing))
    .map(({ object }) => describeObject(object));
}

function asksOnlyOverHttps({ ingress }: ServiceSpec): boolean {
  return ingress.some(requiresHttps);
}

function mayAskOverHttp({ options, https }: IngressRule): boolean {
  return options?.users !== undefined && https?.mode !== "off" && https?.redirects === undefined;
}

export function withoutPasswordRedirects(spec: ServiceSpec): ServiceSpec {
  const ingress = spec.ingress.map((rule) => {
    if (!requiresHttps(rule)) return rule;
    const { redirects: _redirects, ...https } = rule.https ?? {};
    return { ...rule, https };
  });
  return { ...spec, ingress };
}
