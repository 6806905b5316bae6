// Manifests, and a real proxy whose table is planned from the API's state.

import assert, { deepStrictEqual } from "node:assert";
import type { Test } from "tap";
import { encodeDocument } from "../../../../src/features/kubernetes/io/body-codec.ts";
import { Cell, nodeId } from "../../../../src/lib/index.ts";
import { findObject } from "../../../../src/model/state/objects/stored-object.ts";
import type { RouteUsers } from "../../../../src/model/state/routes/users-secrets.ts";
import { nothingPlanned, planRoutes, replanRoutes } from "../../../../src/proxy/route-planner.ts";
import { flattenTable } from "../../../../src/proxy/table/indexed-table.ts";
import { tableSchema } from "../../../../src/proxy/table/table-schema.ts";
import {
  type HttpRequestOptions,
  sendRequest,
  startBackend,
  startProxyHarness,
} from "../../../proxy/fixtures/harness.ts";
import { type Document, KubeHarness, type Response } from "../harness.ts";
import { inspectObjects } from "../inspect.ts";

/** `path` is `NAME` or `NAMESPACE/NAME`. */
export function manifest(
  apiVersion: string,
  kind: string,
  path: string,
  spec: object,
  metadata: object = {},
) {
  const [name = "", namespace = "default"] = path.split("/").reverse();
  return { apiVersion, kind, metadata: { name, namespace, ...metadata }, spec };
}

export function namespace(name: string, labels: object = {}) {
  return { apiVersion: "v1", kind: "Namespace", metadata: { name, labels } };
}

/** A pod with the label `app` and the port `http` (8080), and a Service with the port `web` (80). */
export function application(path: string, podSpec: object = {}) {
  const labels = { app: path.split("/").at(-1) };
  const containers = [
    { name: "main", image: "web:1", ports: [{ name: "http", containerPort: 8080 }] },
  ];
  return [
    manifest("v1", "Pod", path, { containers, ...podSpec }, { labels }),
    manifest("v1", "Service", path, {
      selector: labels,
      ports: [{ name: "web", port: 80, targetPort: "http" }],
    }),
  ];
}

export function backendOf(name: string, port: object = { number: 80 }) {
  return { service: { name, port } };
}

export function rule(host: string, path: string, service: string, pathType = "Prefix") {
  return { host, http: { paths: [{ path, pathType, backend: backendOf(service) }] } };
}

export function ingress(path: string, spec: object, annotations: object = {}) {
  return manifest("networking.k8s.io/v1", "Ingress", path, spec, { annotations });
}

export function refusedFields({ body }: Response): readonly string[] {
  return body.details?.causes?.map(({ field }: { field: string }) => field) ?? [];
}

/** Stores `refused` in place of `valid`, as an earlier release would. Returns its problems. */
export async function storeUnchecked(kube: KubeHarness, valid: Document, refused: Document) {
  await kube.apply(valid);
  const name = { kind: valid.kind, ...valid.metadata };
  const stored = findObject(kube.cluster.state, name);
  assert(stored !== undefined, "the object is stored");
  const { record, version: basedOn } = stored;
  const object = { ...stored, body: encodeDocument(refused) };
  kube.cluster.submit({ kind: "put_object", object, record, basedOn, nowMs: 0 });
  kube.sync();
  await inspectObjects(kube);
  return findObject(kube.cluster.state, name)?.problems?.join();
}

/** Returns a function that plans incrementally, and checks the result against a full pass. */
export function createPlanner({ cluster }: KubeHarness, users?: Cell<RouteUsers | undefined>) {
  let planned = nothingPlanned;
  return () => {
    const { state, observations, now: nowMs } = cluster;
    const inputs = { state, observations, nowMs, self: nodeId("n1"), routeUsers: users?.get() };
    const steps = replanRoutes(planned, inputs);
    let step = steps.next();
    while (!step.done) step = steps.next();
    planned = step.value;
    const table = { ...flattenTable(planned.table), stateIndex: state.index };
    deepStrictEqual(table, planRoutes(inputs));
    return tableSchema.parse({ ...table, version: 1 });
  };
}

/** Starts the applications `a`, `b` and `c`, which answer with their name and the request's target. */
export async function startRoutes(t: Test, prepare?: (kube: KubeHarness) => void) {
  const kube = await KubeHarness.start({ nodes: ["n1"] });
  t.teardown(() => kube[Symbol.asyncDispose]());
  await kube.apply(...["a", "b", "c"].flatMap((name) => application(name)));
  prepare?.(kube);
  kube.run();
  for (const { id, service } of kube.cluster.state.tasks.values()) {
    const { port } = await startBackend(t, service, ({ url, headers }, response) => {
      response.setHeader("X-Seen", JSON.stringify(headers));
      response.end(`${service.split("/")[1]} ${url}`);
    });
    const endpoints = [{ target: 8080, address: "127.0.0.1", port }];
    kube.cluster.setStatus(id, { endpoints, network: { tcp: [8080], udp: [] } });
  }
  const routeUsers = new Cell<RouteUsers | undefined>(undefined);
  const plan = createPlanner(kube, routeUsers);
  const proxy = await startProxyHarness(t);
  const send = async (url: string, options: HttpRequestOptions = {}) => {
    await proxy.route({ hostRoutes: plan().hostRoutes });
    const [host, path] = [url.slice(0, url.indexOf("/")), url.slice(url.indexOf("/"))];
    return await sendRequest(proxy.configuration.httpPort, { host, path, ...options });
  };
  /** The body of a success, or else the status and any location. */
  const get = async (url: string) => {
    const { status, body, headers } = await send(url);
    return status === 200 ? `${body}` : `${status} ${headers["location"] ?? ""}`.trim();
  };
  const expect = async (answers: Readonly<Record<string, string>>) => {
    for (const [url, answer] of Object.entries(answers)) t.equal(await get(url), answer, url);
  };
  return { kube, plan, send, get, expect, routeUsers };
}
