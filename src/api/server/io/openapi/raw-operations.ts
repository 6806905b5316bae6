import { blobsPath, execPath, execProtocol } from "../../../contract/http.ts";
import type { RawEndpointName } from "../../rbac/checks.ts";

type RawOperation = { readonly method: string; readonly path: string; readonly operation: object };

const bytes = { "application/octet-stream": {} };
const blob = {
  path: `${blobsPath}/{digest}`,
  parameters: [
    {
      name: "digest",
      in: "path",
      required: true,
      schema: { type: "string", pattern: "^sha256:[0-9a-f]{64}$" },
    },
    { name: "size", in: "query", required: true, schema: { type: "integer", minimum: 0 } },
  ],
};

/** OpenAPI operations for the non-JSON endpoints, which have no contract to generate them from. */
export const rawOperations: Readonly<Record<RawEndpointName, RawOperation>> = {
  console: {
    method: "POST",
    path: execPath,
    operation: {
      description: "Opens an exec stream to a container's process, files or port.",
      parameters: [
        { name: "Upgrade", in: "header", required: true, schema: { const: execProtocol } },
      ],
      responses: { 101: { description: "The connection now carries exec frames." } },
    },
  },
  putPiece: {
    method: "PUT",
    path: blob.path,
    operation: {
      description: "Uploads a blob that a service will refer to by digest.",
      parameters: blob.parameters,
      requestBody: { required: true, content: bytes },
      responses: { 200: { description: "The blob is stored." } },
    },
  },
  getPiece: {
    method: "GET",
    path: blob.path,
    operation: {
      parameters: blob.parameters,
      responses: {
        200: { description: "The blob, from any node that has it.", content: bytes },
      },
    },
  },
  metrics: {
    method: "GET",
    path: "/metrics",
    operation: {
      responses: {
        200: {
          description: "This node's metrics in Prometheus format.",
          content: { "text/plain": {} },
        },
      },
    },
  },
};
