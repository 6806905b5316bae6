import { consolePath, consoleProtocol, piecesPath } from "../../../contract/http.ts";
import type { RawEndpointName } from "../../rbac/checks.ts";

type Door = { readonly method: string; readonly path: string; readonly operation: object };

const bytes = { "application/octet-stream": {} };
const piece = {
  path: `${piecesPath}/{digest}`,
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

/** The ways in that carry no JSON, and so have no schemas to be described by. */
export const doorOperations: Readonly<Record<RawEndpointName, Door>> = {
  console: {
    method: "POST",
    path: consolePath,
    operation: {
      description: "A process in a container, its files or one of its ports, as frames.",
      parameters: [
        { name: "Upgrade", in: "header", required: true, schema: { const: consoleProtocol } },
      ],
      responses: { 101: { description: "The connection carries frames from now on." } },
    },
  },
  putPiece: {
    method: "PUT",
    path: piece.path,
    operation: {
      description: "Hands over bytes that a service will name by their digest.",
      parameters: piece.parameters,
      requestBody: { required: true, content: bytes },
      responses: { 200: { description: "They are stored." } },
    },
  },
  getPiece: {
    method: "GET",
    path: piece.path,
    operation: {
      parameters: piece.parameters,
      responses: {
        200: { description: "The bytes, from whichever machine has them.", content: bytes },
      },
    },
  },
  metrics: {
    method: "GET",
    path: "/metrics",
    operation: {
      responses: {
        200: {
          description: "This machine's figures, for Prometheus.",
          content: { "text/plain": {} },
        },
      },
    },
  },
};
