import { Readable } from "node:stream";
import t from "tap";
import { auditEntry, auditedCluster, withAuditLog } from "../../../src/api/server/audit.ts";
import type { AnyHandler, Handlers } from "../../../src/api/server/handler.ts";

const request = { author: "local", signal: new AbortController().signal };
const permission = { role: "admin" } as const;
const respond = async () => ({ index: 1 });

// The type checker verifies these.
[
  { permission, audit: "raft-log", handle: respond },
  // @ts-expect-error Every route needs a permission.
  { audit: "raft-log", handle: respond },
  // @ts-expect-error A route other than GET needs `audit`.
  { permission, handle: respond },
  // @ts-expect-error A role below admin needs `authorize` and `filter`.
  { permission: { role: "deploy" }, audit: "raft-log", handle: respond },
] satisfies Handlers["nameCluster"][];

function runAudited(handle: AnyHandler["handle"]) {
  const records: string[] = [];
  const audit: AnyHandler["audit"] = (_, response) =>
    response !== "dry run" && auditEntry("up", auditedCluster, String(response));
  const handler = withAuditLog({ permission, audit, handle }, ({ details }, { author }) =>
    records.push(`${details.join()} by ${author}`),
  );
  return { records, result: handler.handle(request) };
}

t.test("a successful request is audited unless its audit function returns false", async (t) => {
  for (const [response, expected] of [
    ["prune", ["prune by local"]],
    ["dry run", []],
  ]) {
    const { records, result } = runAudited(async () => response);
    t.equal(await result, response);
    t.strictSame(records, expected);
  }
});

t.test("a failed request is not audited", async (t) => {
  const { records, result } = runAudited(() => Promise.reject(new Error("refused")));
  await t.rejects(Promise.resolve(result), /refused/);
  t.strictSame(records, []);
});

t.test("a stream is audited once, at its first document", async (t) => {
  const { records, result } = runAudited(() => Readable.from(["copy", "done"]));
  t.strictSame(await Array.fromAsync(result as AsyncIterable<unknown>), ["copy", "done"]);
  t.strictSame(records, ["copy by local"]);
});
