import { Readable } from "node:stream";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { quietSession, statusWith } from "../../cli/views.ts";

/** A CLI session whose daemon answers every request with its status. */
export function sessionOfDaemon(version: string, notes: string[] = []) {
  const body = JSON.stringify({ ...statusWith({ hasQuorum: true }), version });
  const send = async () => ({ status: 200, lines: Readable.from([body]) });
  return quietSession(createApiClient({ send }), { note: (line) => notes.push(line) });
}
