import { apiVersionOf, type KubeObject } from "../object.ts";
import type { Resource } from "../resource.ts";
import { gatewayClasses, gateways } from "./gateway.ts";
import { httpRoutes } from "./http-route.ts";
import { ingressClasses, ingresses } from "./ingress.ts";

const gatewayKinds: readonly Resource[] = [gatewayClasses, gateways, httpRoutes];

export const routeResources: readonly Resource[] = [
  ingresses,
  ingressClasses,
  ...["v1", "v1beta1"].flatMap((version) => gatewayKinds.map((each) => inVersion(each, version))),
];

/** The versions of the Gateway API have the same fields, so an object is readable in each. */
function inVersion(resource: Resource, version: string): Resource {
  const { group, stored, derived } = resource;
  const convert = (object: KubeObject) => ({
    ...object,
    apiVersion: apiVersionOf({ group, version }),
  });
  return {
    ...resource,
    version,
    stored: {
      ...stored,
      present: (document, ...rest) => convert(stored?.present?.(document, ...rest) ?? document),
    },
    ...(derived && {
      derived: {
        ...derived,
        groups: (view) =>
          [...derived.groups(view)].map((each) => ({
            ...each,
            build: () => each.build().map(convert),
          })),
      },
    }),
  };
}
