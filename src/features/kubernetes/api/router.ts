// Maps a request to a resource and a verb, authorizes it, and calls the code for that verb.

import { codeOf, messageOf } from "../../../lib/index.ts";
import type { Backend } from "../backend.ts";
import { Projection } from "../projection/projection.ts";
import type { DeleteOptions, Resource } from "../resource.ts";
import { decodeBody } from "../schema/decode.ts";
import { objectError, StatusError } from "../status.ts";
import { readVerbs, requireAccess, resolveCaller } from "./authorize.ts";
import { deleteCollection, deleteObject } from "./delete.ts";
import { apiPathOf, createDiscovery } from "./discovery.ts";
import { endpointsOf } from "./endpoints.ts";
import { requirePlainJson } from "./format.ts";
import { catchUp, getObject, listObjects, requireEntry } from "./read.ts";
import {
  type ApiRequest,
  jsonReply,
  mediaTypeOf,
  type Operation,
  type PodStream,
  type Reply,
  readFlag,
  type Target,
  type Verb,
} from "./request.ts";
import { reviews } from "./reviews.ts";
import { readOnlyError } from "./save.ts";
import { getScale, updateScale } from "./scale.ts";
import { checkPreconditions, retryStale, Transaction } from "./transaction.ts";
import { watchObjects } from "./watch.ts";
import { createObject, updateObject } from "./write.ts";

const handlers: Readonly<Record<Verb, (operation: Operation) => Promise<Reply>>> = {
  get: getObject,
  list: listObjects,
  watch: watchObjects,
  create: createObject,
  update: updateObject,
  patch: updateObject,
  delete: deleteObject,
  deletecollection: deleteCollection,
};

/** Returns no reply for a connection that was upgraded. @throws StatusError, or a native error */
export type Router = (request: ApiRequest) => Promise<Reply | undefined>;

export type Proceed = (operation: Operation) => Promise<Reply>;
/** Gets each authorized operation on whole objects, and may change it or answer in its place. */
export type Interceptor = (operation: Operation, proceed: Proceed) => Promise<Reply>;

const runVerb: Proceed = (operation) => handlers[operation.verb](operation);

export function createRouter(
  backend: Backend,
  resources: readonly Resource[],
  streams: ReadonlyMap<string, PodStream>,
  intercept: Interceptor = runVerb,
): Router {
  const projection = new Projection(backend);
  const discover = createDiscovery(resources);
  const byPath = new Map(resources.map((each) => [`${apiPathOf(each)}/${each.plural}`, each]));
  return async (request) => {
    // Ignoring it would run the request with more rights than the client means to use.
    if (request.header("impersonate-user"))
      throw new StatusError(
        "Forbidden",
        "Skein does not support --as. Use a token with the role that you want to try.",
      );
    const reply =
      request.method === "GET" ? discover(request) : await review(request, resources, backend);
    if (reply !== undefined) return reply;
    const target = withSelectedName(parseTarget(request, byPath), request);
    const caller = resolveCaller(request.caller, target);
    const operation = { ...request, ...target, caller, backend, projection };
    const { subresource, verb } = operation;
    requireAccess(caller, operation, backend.view().state);
    checkServed(operation);
    const stream = streams.get(subresource);
    if (stream || readVerbs.includes(verb)) await catchUp(operation);
    else await requireQuorum(operation);
    // This node may only now have learned that a role was taken away.
    if (caller.pod) requireAccess(caller, operation, backend.view().state);
    if (stream) return await stream(operation);
    if (subresource === "scale") return await (verb === "get" ? getScale : updateScale)(operation);
    return (await runAction(operation)) ?? (await intercept(operation, runVerb));
  };
}

async function review(request: ApiRequest, resources: readonly Resource[], backend: Backend) {
  const type = reviews.find(
    (each) => `${apiPathOf(each)}/${each.plural}` === request.path.join("/"),
  );
  if (type === undefined || request.method !== "POST") return undefined;
  requirePlainJson(request);
  const body = decodeBody(type, mediaTypeOf(request), await request.body());
  const status = type.status(body, request.caller, resources, backend.view().state);
  return jsonReply({ ...body, status }, 201);
}

function parseTarget(request: ApiRequest, byPath: ReadonlyMap<string, Resource>): Target {
  const { path, method } = request;
  const prefixLength = path[0] === "api" ? 2 : 3;
  const rest = path.slice(prefixLength);
  const isNested = rest[0] === "namespaces" && !["status", undefined].includes(rest[2]);
  const [namespace = "", plural = "", name = "", subresource = "", ...extra] = isNested
    ? rest.slice(1)
    : ["", ...rest];
  const resource = byPath.get([...path.slice(0, prefixLength), plural].join("/"));
  const isListOfAll = method === "GET" && name === "";
  const isScopeValid = resource?.isNamespaced ? isNested || isListOfAll : !isNested;
  if (resource === undefined || !isScopeValid || extra.length > 0) throw unknownPathError(request);
  return { verb: verbOf(request, name, subresource), resource, namespace, name, subresource };
}

/** A role that names objects lets a pod list and watch one of them by a field selector. */
function withSelectedName(target: Target, { caller, query }: ApiRequest): Target {
  const name = /^metadata\.name==?([\w.:-]+)$/.exec(query.get("fieldSelector") ?? "")?.[1];
  const isListing = readVerbs.includes(target.verb) && !target.name;
  return caller.pod && name && isListing ? { ...target, name } : target;
}

function verbOf(request: ApiRequest, name: string, subresource: string): Verb {
  const { method } = request;
  if (method === "GET" && !subresource && readFlag(request, "watch")) return "watch";
  if (method === "GET") return name ? "get" : "list";
  if (subresource === "proxy" && ["HEAD", "OPTIONS"].includes(method)) return "get";
  if (method === "DELETE") return name ? "delete" : "deletecollection";
  if (method === "POST" && (subresource || !name)) return "create";
  if (method === "PUT" && name) return "update";
  if (method === "PATCH" && name) return "patch";
  throw methodError(request);
}

function checkServed(operation: Operation): void {
  const { resource, subresource, verb, name, findings } = operation;
  if (subresource === "status") {
    if (verb === "get") return;
    throw objectError(
      "Forbidden",
      resource,
      name,
      "is forbidden: Skein derives its status. Change its spec instead",
    );
  }
  if (subresource === "token")
    throw objectError(
      "Forbidden",
      resource,
      name,
      "is forbidden: only its pods get its tokens. For access from outside, run: skein kubeconfig",
    );
  if (subresource === "ephemeralcontainers") {
    findings.forbidden(
      "spec.ephemeralContainers",
      "Skein cannot add a container to a running pod. Use kubectl exec, or kubectl debug --copy-to",
    );
    findings.throwIfInvalid(resource, name);
  }
  const endpoint = endpointsOf(resource).find((each) => each.subresource === subresource);
  if (endpoint === undefined) throw unknownPathError(operation);
  if (!endpoint.verbs.includes(verb))
    throw subresource || resource.stored ? methodError(operation) : readOnlyError(operation);
}

/** Nothing has been written yet, so the client may safely retry, as it does during an election. */
async function requireQuorum({ backend, caller }: Operation): Promise<void> {
  await backend.barrier(caller).catch((error: unknown) => {
    if (codeOf(error) !== "no_quorum") throw error;
    throw new StatusError("ServiceUnavailable", messageOf(error), { retryAfterSeconds: 1 });
  });
}

async function runAction(operation: Operation): Promise<Reply | undefined> {
  const action = operation.resource.actions?.[operation.subresource];
  if (action === undefined) return undefined;
  const body = decodeBody(action.body, mediaTypeOf(operation), await operation.body());
  const { deleteOptions } = body as { readonly deleteOptions?: DeleteOptions };
  await retryStale(operation, async () => {
    const entry = await requireEntry(operation);
    checkPreconditions(operation, entry, deleteOptions?.preconditions);
    await action.run(
      entry.object,
      body,
      new Transaction(operation, operation.backend.view(), deleteOptions?.dryRun),
    );
  });
  return jsonReply(
    { kind: "Status", apiVersion: "v1", metadata: {}, status: "Success", code: 201 },
    201,
  );
}

function unknownPathError({ path }: ApiRequest): StatusError {
  return new StatusError(
    "NotFound",
    `Skein does not serve /${path.join("/")}. To list what it serves: kubectl api-resources`,
  );
}

function methodError({ method, path }: ApiRequest): StatusError {
  return new StatusError("MethodNotAllowed", `/${path.join("/")} does not take ${method}.`);
}
