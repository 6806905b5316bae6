import { exitCode } from "../../session/exit-code.ts";
import { resolveTaskSelector } from "../../session/find-task.ts";
import type { Session } from "../../session/session.ts";
import { type LogQuery, toObjectFilter } from "./log-sources.ts";

/** Yields the entries for `skein logs --access`, and reports gaps on stderr. */
export async function* readAccessLogs(
  session: Session,
  texts: readonly string[],
  query: LogQuery,
): AsyncIterable<object> {
  const { client, signal, note } = session;
  const found = await Array.fromAsync(texts, (text) => resolveTaskSelector(session, text));
  const object = found.map(({ service, task }) => toObjectFilter(service, task)).join(",");
  let isEmpty = true;
  let isAnyMissing = false;
  for await (const item of client.stream("accessLogs", { query: { ...query, object }, signal })) {
    if (item.kind === "request") {
      const { kind: _, ...entry } = item;
      isEmpty = false;
      yield entry;
    } else if (item.kind === "dropped") {
      const { count, namespace, service, node } = item;
      note(
        `the access log of ${namespace}/${service} on ${node} is full; older entries dropped: ${count}\n`,
      );
    } else {
      isAnyMissing = true;
      note(`access logs are missing from ${item.node}: ${item.message}\n`);
    }
  }
  if (isEmpty && isAnyMissing) session.setExitCode(exitCode.unreachable);
}
