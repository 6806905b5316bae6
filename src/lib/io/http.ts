/**
 * `node:http`, loaded without an import. Importing it also loads the unused built-in `fetch` and
 * WebSocket, which adds 50 ms to every start.
 */
export const http = process.getBuiltinModule("node:http");
