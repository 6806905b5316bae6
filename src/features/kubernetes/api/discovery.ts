// The documents that describe the API: version, groups, resources and OpenAPI.

import { hashText } from "../../../lib/text-hash.ts";
import { apiVersionOf, type GroupVersionKind, gitVersion } from "../object.ts";
import type { Resource } from "../resource.ts";
import { openApiDocument } from "../schema/openapi.ts";
import { type Endpoint, endpointsOf } from "./endpoints.ts";
import { type ApiRequest, jsonReply, type Reply } from "./request.ts";
import { reviews } from "./reviews.ts";

const aggregatedType = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList";

/**
 * An OpenAPI v2 document in protobuf, with only `swagger: "2.0"`. kubectl needs one to apply a
 * `List`. Finding no schemas in it, it leaves validation to the server.
 */
const emptyOpenApiV2: Reply = {
  contentType: "application/com.github.proto-openapi.spec.v2.v1.0+protobuf",
  body: "\x0a\x032.0",
};

type Listed = Resource & { readonly endpoints: readonly Endpoint[] };

/** The URL path of a group version, without the leading slash. */
export function apiPathOf(type: GroupVersionKind): string {
  return `${type.group === "" ? "api" : "apis"}/${apiVersionOf(type)}`;
}

/** Returns a function that serves the documents, and returns undefined for any other path. */
export function createDiscovery(resources: readonly Resource[]) {
  const listed: readonly Listed[] = [
    ...resources.map((each) => ({ ...each, endpoints: endpointsOf(each) })),
    ...reviews.map(
      (type): Listed => ({
        ...type,
        isNamespaced: false,
        endpoints: [{ path: type.plural, subresource: "", type, verbs: ["create"] }],
      }),
    ),
  ];
  const serveOpenApi = createOpenApi(resources);
  return (request: ApiRequest): Reply | undefined => {
    const path = request.path.join("/");
    if (/^(?:healthz|livez|readyz)$/.test(path)) return { contentType: "text/plain", body: "ok" };
    if (path === "version")
      return jsonReply({
        major: "1",
        minor: "34",
        gitVersion,
        gitCommit: "",
        gitTreeState: "",
        buildDate: "",
        goVersion: "",
        compiler: "",
        platform: "linux",
      });
    if (path === "openapi/v2") return emptyOpenApiV2;
    if (request.path[0] === "openapi") return serveOpenApi(path, request.query.get("hash"));
    if (request.path.length > 3) return undefined;
    const below = listed.filter((each) => `${apiPathOf(each)}/`.startsWith(`${path}/`));
    const [first] = below;
    if (first === undefined) return undefined;
    if (apiPathOf(first) === path) return jsonReply(describeResources(first, below));
    const groups = [...Map.groupBy(below, ({ group }) => group)];
    if (request.path.length === 2) return jsonReply(describeGroup([first.group, below]));
    if (request.header("accept").includes(aggregatedType)) {
      const list = {
        kind: "APIGroupDiscoveryList",
        apiVersion: "apidiscovery.k8s.io/v2",
        metadata: {},
      };
      return {
        ...jsonReply({ ...list, items: groups.map(aggregateGroup) }),
        contentType: aggregatedType,
      };
    }
    return path === "api"
      ? jsonReply({ kind: "APIVersions", versions: ["v1"], serverAddressByClientCIDRs: [] })
      : jsonReply({ kind: "APIGroupList", apiVersion: "v1", groups: groups.map(describeGroup) });
  };
}

function createOpenApi(resources: readonly Resource[]) {
  const members = Map.groupBy(resources, apiPathOf);
  const hashes = new Map<string, string>();
  const render = (path: string) => JSON.stringify(openApiDocument(members.get(path) ?? []));
  const hashOf = (path: string) =>
    hashes.getOrInsertComputed(path, () => hashText(render(path), 16));
  return (url: string, hash: string | null): Reply | undefined => {
    const path = url.replace(/^openapi\/v3\/?/, "");
    if (members.has(path)) return { body: render(path), isImmutable: hash === hashOf(path) };
    if (path !== "") return undefined;
    const links = [...members.keys()].map((each) => [
      each,
      { serverRelativeURL: `/openapi/v3/${each}?hash=${hashOf(each)}` },
    ]);
    return jsonReply({ paths: Object.fromEntries(links) });
  };
}

/** The first version that is registered is the preferred one. */
function describeGroup([group, members]: [string, readonly Listed[]]) {
  const versions = [...new Set(members.map(({ version }) => version))].map((version) => ({
    groupVersion: apiVersionOf({ group, version }),
    version,
  }));
  return {
    kind: "APIGroup",
    apiVersion: "v1",
    name: group,
    versions,
    preferredVersion: versions[0],
  };
}

function aliasesOf({ shortNames, isInAll }: Resource) {
  return { shortNames, ...(isInAll && { categories: ["all"] }) };
}

/** Metrics have none: `pod` must not be ambiguous. */
function singularOf({ kind, group }: Resource): string {
  return group === "metrics.k8s.io" ? "" : kind.toLowerCase();
}

function describeResources(first: Listed, members: readonly Listed[]) {
  const resources = members.flatMap((resource) =>
    resource.endpoints.map(({ path, subresource, type: { group, version, kind }, verbs }) => ({
      name: path,
      singularName: subresource ? "" : singularOf(resource),
      namespaced: resource.isNamespaced,
      ...(group !== resource.group && { group, version }),
      kind,
      verbs,
      ...(subresource === "" && aliasesOf(resource)),
    })),
  );
  return {
    kind: "APIResourceList",
    apiVersion: "v1",
    groupVersion: apiVersionOf(first),
    resources,
  };
}

function aggregateGroup([name, members]: [string, readonly Listed[]]) {
  const versions = [...Map.groupBy(members, ({ version }) => version)].map(([version, each]) => ({
    version,
    resources: each.map(aggregateResource),
    freshness: "Current",
  }));
  return { metadata: { name }, versions };
}

function aggregateResource(resource: Listed) {
  const [own, ...subresources] = resource.endpoints.map(
    ({ subresource, type: { group, version, kind }, verbs }) => ({
      ...(subresource && { subresource }),
      responseKind: { group, version, kind },
      verbs,
    }),
  );
  const scope = resource.isNamespaced ? "Namespaced" : "Cluster";
  return {
    resource: resource.plural,
    singularResource: singularOf(resource),
    scope,
    ...own,
    ...aliasesOf(resource),
    subresources,
  };
}
