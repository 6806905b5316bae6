// Generates the OpenAPI document from the route contracts.

import type { z } from "zod";
import { errorCodes } from "../../../../model/reasons/codes.ts";
import { failureSchema, pendingReasonSchema } from "../../../../model/reasons/schemas.ts";
import { serviceSpecSchema, taskTemplateSchema } from "../../../../model/spec/service-spec.ts";
import { statusViewSchema } from "../../../contract/cluster/cluster.ts";
import { nodeDetailSchema, nodeViewSchema } from "../../../contract/cluster/nodes.ts";
import { appliedSchema, decidedSchema } from "../../../contract/common/changes.ts";
import { endpoints, loadContract, routeNames } from "../../../contract/io/route-index.ts";
import { certificateViewSchema } from "../../../contract/network/certificates.ts";
import { attentionSchema } from "../../../contract/observability/alerts.ts";
import { eventViewSchema } from "../../../contract/observability/events.ts";
import { logEntrySchema } from "../../../contract/observability/logs.ts";
import { watchDocumentSchema } from "../../../contract/observability/watch.ts";
import { problemStatus } from "../../../contract/problem.ts";
import type { ResourceName, RouteName } from "../../../contract/routes.ts";
import { namespaceViewSchema } from "../../../contract/workloads/namespaces.ts";
import { serviceViewSchema } from "../../../contract/workloads/services.ts";
import { taskViewSchema } from "../../../contract/workloads/tasks.ts";
import type { Handlers } from "../../handler.ts";
import type { RawEndpointName } from "../../rbac/checks.ts";
import { rawEndpoints } from "../../rbac/checks.ts";
import { Components, jsonSchemaOf, pascalCase, refTo, type Schema } from "./components.ts";
import { doorOperations } from "./doors.ts";

/** Components with fixed public names. Other shared schemas are named after their first use. */
const named: Readonly<Record<string, z.ZodType>> = {
  ServiceSpec: serviceSpecSchema,
  TaskTemplate: taskTemplateSchema,
  Service: serviceViewSchema,
  Task: taskViewSchema,
  TaskFailure: failureSchema,
  PendingReason: pendingReasonSchema,
  Node: nodeViewSchema,
  NodeDetail: nodeDetailSchema,
  Status: statusViewSchema,
  Attention: attentionSchema,
  ClusterEvent: eventViewSchema,
  LogEntry: logEntrySchema,
  WatchDocument: watchDocumentSchema,
  Applied: appliedSchema,
  Decided: decidedSchema,
  // The library exports these as type names, so they must not depend on the order of routes.
  ListNamespacesAnswer: namespaceViewSchema,
  ListRoutesAnswerCertificate: certificateViewSchema,
};

const problemSchema: Schema = {
  description: "An RFC 9457 problem. Match on `code`; `detail` is for display.",
  type: "object",
  properties: {
    type: { type: "string" },
    title: { type: "string" },
    status: { type: "integer" },
    detail: { type: "string" },
    code: { type: "string", examples: Object.keys(problemStatus) },
    reason: { type: "string", examples: Object.keys(errorCodes) },
    details: { type: "object", additionalProperties: { type: "string" } },
  },
  required: ["type", "title", "status", "detail", "code"],
};

/** One route in JSON Schema. */
export type RouteShape = {
  readonly name: RouteName;
  readonly summary: string;
  readonly params: Schema;
  readonly query: Schema;
  readonly body: Schema | undefined;
  readonly answer: Schema;
  readonly isStream: boolean;
};

/** Describes all routes, and the components that they refer to. */
export async function describeRoutes(): Promise<{
  readonly shapes: readonly RouteShape[];
  readonly schemas: Readonly<Record<string, Schema>>;
}> {
  const whole = await Promise.all(routeNames.map(shapeOf));
  const components = new Components(
    whole.flatMap(({ body, answer }) => [body ?? {}, answer]),
    Object.fromEntries(Object.entries(named).map(([name, each]) => [name, jsonSchemaOf(each)])),
  );
  const shapes = whole.map(({ body, answer, ...shape }) => ({
    ...shape,
    body: body && components.shared(body, `${pascalCase(shape.name)}Body`),
    answer: components.shared(answer, `${pascalCase(shape.name)}Answer`),
  }));
  return { shapes, schemas: components.schemas };
}

async function shapeOf(name: RouteName): Promise<RouteShape> {
  const route = await loadContract(name);
  return {
    name,
    summary: route.summary,
    params: route.params ? jsonSchemaOf(route.params) : {},
    query: route.query ? jsonSchemaOf(route.query) : {},
    body: route.body && jsonSchemaOf(route.body),
    answer: jsonSchemaOf(route.response),
    isStream: route.stream === true,
  };
}

/** Builds the OpenAPI 3.1 document from the schemas that the daemon and client validate with. */
export async function openApiDocument(version: string, handlers: Handlers<ResourceName, never>) {
  const { shapes, schemas } = await describeRoutes();
  const paths: Record<string, Record<string, object>> = {};
  const add = (method: string, path: string, { responses, ...operation }: Operation) => {
    paths[path] ??= {};
    paths[path][method.toLowerCase()] = {
      tags: [path.replace(/^\/(?:v1\/)?(\w+).*/, "$1")],
      ...operation,
      responses: { ...responses, default: { $ref: "#/components/responses/Problem" } },
    };
  };
  for (const shape of shapes) {
    const { method, path } = endpoints[shape.name];
    add(
      method,
      path.replace(/:(\w+)/g, "{$1}"),
      operationOf(shape, handlers[shape.name].permission.role),
    );
  }
  for (const [name, { method, path, operation }] of Object.entries(doorOperations)) {
    add(method, path, {
      operationId: name,
      "x-role": rawEndpoints[name as RawEndpointName].role,
      ...operation,
    });
  }
  const problem = (description: string) => ({
    description,
    content: { "application/problem+json": { schema: refTo("Problem") } },
  });
  return {
    openapi: "3.1.0",
    info: {
      title: "Skein",
      version,
      description:
        "Every daemon serves the whole cluster. `x-role` is the lowest role that a token needs; the local socket needs no token. Clients must ignore unknown fields.",
      license: { name: "Apache-2.0", identifier: "Apache-2.0" },
    },
    security: [{ token: [] }, {}],
    paths,
    components: {
      securitySchemes: { token: { type: "http", scheme: "bearer" } },
      responses: {
        Problem: problem("The request failed."),
        Queued: problem("There is no quorum: the node has queued the change."),
      },
      schemas: { ...schemas, Problem: problemSchema },
    },
  };
}

type Operation = { readonly responses?: object; readonly [key: string]: unknown };

function operationOf(
  { name, summary, params, query, body, answer, isStream }: RouteShape,
  role: string,
): Operation {
  const parameters = [...parametersOf(params, "path"), ...parametersOf(query, "query")];
  const answered = isStream
    ? {
        description: "One document per line.",
        content: { "application/x-ndjson": { schema: answer } },
      }
    : { description: "Success.", content: { "application/json": { schema: answer } } };
  const mayQueue = query.properties?.["queue"] !== undefined;
  return {
    operationId: name,
    summary,
    "x-role": role,
    ...(parameters.length > 0 && { parameters }),
    ...(body && {
      requestBody: { required: true, content: { "application/json": { schema: body } } },
    }),
    responses: {
      200: answered,
      ...(mayQueue && { [problemStatus.queued]: { $ref: "#/components/responses/Queued" } }),
    },
  };
}

function parametersOf({ properties = {}, required = [] }: Schema, place: "path" | "query") {
  return Object.entries(properties).map(([name, schema]) => ({
    name,
    in: place,
    ...(required.includes(name) && { required: true }),
    schema,
  }));
}
